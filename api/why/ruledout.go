package why

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/api"
	"quorate/node"
)

const (
	stall       = "a stall"
	lostAdverts = "lost adverts"
)

// suspects are what an operator thinks of when an address has moved, and what the journals have of
// each if it was so.
var suspects = []struct {
	name string
	is   func(node.Entry) bool
}{
	{"a push", func(e node.Entry) bool { return e.Event == node.EventConfigApplied && !e.First }},
	{"a link failure", func(e node.Entry) bool {
		down := e.Event == node.EventLinkDown || e.Event == node.EventLinkDelayed || e.Reason == "interface-down"
		// The evidence of an automatic failover can be older than a minute, or not say where packets are lost.
		gray := e.Event == node.EventPathFinding || e.Event == node.EventLinkLoss || e.Facts.Override == node.OverrideHealing
		blocked := e.Event == node.EventVRRPIsolated || e.Reason == "isolated"
		return down && !e.First || gray || blocked
	}},
	{stall, func(e node.Entry) bool {
		return e.Reason == "stall" || e.Event == node.EventWorkerDied || e.Event == node.EventVRRPLapse ||
			e.Reason == "master-down" && e.Facts.Lasted > 0
	}},
	{lostAdverts, func(e node.Entry) bool {
		return e.To == "MASTER" && e.Reason == "master-down" || e.Reason == "mute" ||
			e.Event == node.EventVRRPFiltered || e.Event == node.EventVRRPMute ||
			e.Event == node.EventVRRPDeaf
	}},
}

// exclude says what the move did not come of, and what could not be seen. An event counts as a
// suspect for a minute, and a finding for as long as it lasts. Only the journals of the two owners tell, if they answer and reach back.
// t is the transition, or the second owner's takeover if the VIP stayed.
func (s *Story) exclude(ev *api.Events, t node.Entry) {
	began, whole := t.Time.Add(-causeSpan), true
	owners := []string{t.Node}
	if other := cmp.Or(s.Stayed, s.From); other != "" && other != t.Node {
		owners = append(owners, other)
	} else if len(ev.Silent) > 0 && (t.To == "MASTER" || GaveWay(t)) {
		whole = false // the other owner may be a director whose journal is missing
	}
	for _, name := range owners {
		at := slices.IndexFunc(ev.Entries, func(e node.Entry) bool { return e.Node == name })
		_, silent := ev.Silent[name]
		switch _, err := netip.ParseAddr(name); {
		case err == nil:
			s.Unseen = append(s.Unseen, "events on "+name+" (not a cluster member; see that host's own log)")
		case silent:
		case at < 0:
			s.Unseen = append(s.Unseen, "events on "+name+", whose journal is empty")
		case ev.Entries[at].Time.After(began) && !ev.Entries[at].First && ev.Entries[at].From != "INIT":
			s.Unseen = append(s.Unseen, fmt.Sprintf("events on %s before %s (the start of its journal)", name,
				ev.Entries[at].Time.UTC().Format("2006-01-02 15:04:05 UTC")))
		default:
			continue
		}
		whole = false
	}
	if !whole {
		return
	}
	lasting := openFindings(ev.Entries, began)
	for _, x := range suspects {
		if slices.ContainsFunc(lasting, func(e node.Entry) bool { return slices.Contains(owners, e.Node) && x.is(e) }) {
			continue
		}
		if s.Root != nil && x.is(*s.Root) || x.name == stall && s.mayHaveStalled(ev, owners, began) {
			continue
		}
		if x.name == lostAdverts && s.Stayed != "" {
			continue // a second owner may have missed the adverts of the first
		}
		if !slices.ContainsFunc(ev.Entries, func(e node.Entry) bool {
			return slices.Contains(owners, e.Node) && !e.Time.Before(began) &&
				!e.Time.After(t.Time.Add(time.Second)) &&
				x.is(e)
		}) {
			s.RuledOut = append(s.RuledOut, x.name)
		}
	}
}

// mayHaveStalled reports whether a director took over from a silent owner whose journal does not
// show it running at that time. A stalled worker reports its stall only when it wakes, if ever.
func (s *Story) mayHaveStalled(ev *api.Events, owners []string, began time.Time) bool {
	return slices.ContainsFunc(ev.Entries, func(took node.Entry) bool {
		if took.To != "MASTER" || took.Reason != "master-down" || !slices.Contains(owners, took.Node) ||
			took.Time.Before(began) || took.Time.After(s.Transition.Time) {
			return false
		}
		heard := heardOwner(took)
		former := cmp.Or(ev.Addresses[heard], s.From, heard)
		return former != "" && former != took.Node && !slices.ContainsFunc(ev.Entries, func(e node.Entry) bool {
			return e.Node == former && e.Node != took.Node && e.Instance == took.Instance && e.To != "" &&
				e.Time.Before(took.Time) && took.Time.Sub(e.Time) <= api.MoveSpan && e.From == "MASTER"
		})
	})
}
