package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/released"
	"quorate/node"
	"quorate/vrrp"
)

// Story is why a virtual address moved last, from what all directors remember.
type Story struct {
	Transition node.Entry `json:"transition"` // the takeover, or the loss if nobody has taken over
	// the name that the instance had then, if a push has renamed it since
	Called string `json:"called,omitempty"`
	// the owner before; the same director if no director had the address meanwhile
	From string `json:"from,omitempty"`
	// the owner all the while, if the transition only ended a second one beside it
	Stayed string `json:"stayed,omitempty"`
	// when a service had its quorum again, or its real server
	Ended   *node.Entry `json:"ended,omitempty"`
	Root    *node.Entry `json:"root,omitempty"` // the event that began it, wherever that was
	Because string      `json:"because"`        // the same in words
	// Cause is the same for programs.
	Cause health.Cause `json:"cause,omitzero"`
	// what it did not come of, by the journals of both owners
	RuledOut []string `json:"ruled_out,omitempty"`
	// Now says that the VIP has no owner at present, which no journal may have recorded yet.
	Now string `json:"now,omitempty"`
	// LastOwner is set if the last move is only in the journal of this director, which does not answer. Transition
	// then has nothing but the instance. See [ExplainSilentOwner].
	LastOwner string   `json:"last_owner,omitempty"`
	Unseen    []string `json:"unseen,omitempty"` // what could not be looked at
	Silent    int      `json:"silent,omitempty"` // so many directors have not answered
	// Standalone says that the director belongs to no cluster, so its journal was the only one.
	Standalone bool `json:"standalone,omitempty"`
	// Undone is the move before, if this one has only brought the address back.
	Undone *Story       `json:"undone,omitempty"`
	Before []node.Entry `json:"before"` // what else was news shortly before
	// all that followed from the transition's own cause, the transition included
	Same []node.Entry `json:"same"`
	// Route and Changes are set for a VIP that is announced by BGP, see [ExplainRoute].
	Route   *health.RouteLine `json:"route,omitempty"`
	Changes []node.Entry      `json:"route_changes,omitempty"`

	mayHaveStayed string // like Stayed, if the journals do not show that this director is still running
}

// DuringStall reports whether the second owner held the VIP while Stayed was stalled.
func (s *Story) DuringStall() bool {
	return s.Root != nil && s.Root.Event == node.EventVRRPLapse && s.Root.Node == s.Stayed
}

// causeSpan is how far apart entries with one cause may be: after a reboot numbers come again.
const causeSpan = time.Minute

// isState says whether an entry is a change of state of an instance or sync group.
func isState(e node.Entry) bool { return e.From != "" && e.Event.Subject() == "vrrp" }

// Explain explains the last move of an instance or sync group, or the last loss of a service. before is
// how much of what went before the move to show. Without a name it is the last move of all.
func Explain(ev *api.Events, name string, before time.Duration) (*Story, error) {
	return explain(withFacts(ev), name, before, nil)
}

// withFacts returns a copy of ev in which the entries of earlier releases have typed facts too.
func withFacts(ev *api.Events) *api.Events {
	ev = withoutWitnesses(ev)
	out := *ev
	out.Entries = make([]node.Entry, len(ev.Entries))
	for k, e := range ev.Entries {
		if out.Entries[k] = released.Entry(e); e.Event.Subject() == "notify" {
			out.Entries[k].To = "" // the script's state would be taken for a transition
		}
	}
	return &out
}

// maxAnnotated limits the work of Annotate to the instances that moved last.
const maxAnnotated = 100

// Annotate adds the cause of the last move to each VIP of a status, so that all views show the one of Explain.
func Annotate(st *health.Status, ev *api.Events) {
	ev = withFacts(ev)
	ev.Entries = slices.DeleteFunc(ev.Entries, func(e node.Entry) bool {
		return e.Event.IsNoise() && e.Event != node.EventVRRPLowerPriority && e.Event != node.EventPathFinding
	})
	stories := map[string]*Story{}
	for _, e := range slices.Backward(ev.Entries) {
		if _, seen := stories[e.Instance]; !seen && isState(e) && len(stories) < maxAnnotated {
			stories[e.Instance], _ = explain(ev, e.Instance, 0, nil)
		}
	}
	for k := range st.VIPs {
		l := &st.VIPs[k]
		if s := ExplainSilentOwner(ev, *l); s != nil {
			l.Cause, l.Because, l.From = s.Cause, s.Because, s.From
			continue
		}
		s := stories[l.Instance]
		if s == nil || l.Reason == "added" || len(l.Owners) > 1 || missedTakeover(ev, s.Transition) {
			continue
		}
		// A journal may lag behind the status, or have lost the move.
		stayed := s.Stayed == l.Owner || l.Owner != "" && s.mayHaveStayed == l.Owner
		t := s.Transition
		ownerTookOver := t.To == "MASTER" && t.Node == l.Owner
		secondOwnerLeft := t.From == "MASTER" && (stayed || GaveWay(t))
		if ownerTookOver || secondOwnerLeft {
			l.Cause, l.Because, l.From = s.Cause, s.Because, s.From
		}
	}
}

// explain implements Explain. For an earlier move, ev leaves out the later transitions, and whole has them.
func explain(ev *api.Events, name string, before time.Duration, whole *api.Events) (*Story, error) {
	ev, name = renamed(ev, name)
	es := ev.Entries
	if name == "" {
		for _, e := range es {
			if isState(e) && e.To == "MASTER" && !isAdoption(e) {
				name = e.Instance
			}
		}
		if name == "" {
			return nil, notFound(ev, "no VIP has moved: try a longer --since")
		}
	}
	var states []node.Entry
	for _, e := range es {
		if isState(e) && e.Instance == name {
			states = append(states, e)
		}
	}
	if t := lastLoss(es, name); t != nil && len(states) == 0 {
		s := whyService(es, t, before)
		s.Unseen = ev.Unseen()
		return s, nil
	}
	if len(states) == 0 {
		hint := "try a longer --since"
		var names []string
		for _, e := range es {
			if isState(e) && !slices.Contains(names, e.Instance) {
				names = append(names, e.Instance)
			}
		}
		if len(names) > 0 {
			hint = "these instances changed state: " + strings.Join(names, ", ")
		}
		if slices.ContainsFunc(es, func(e node.Entry) bool {
			return e.Instance == name && slices.Contains([]string{"script", "process", "file"}, e.Event.Subject())
		}) {
			return nil, api.Errorf(api.CodeNotFound,
				"%s is a tracked script, process or file, not a vrrp_instance, so it has no VIP", name).
				WithHint("for its history: clusterctl events %s; for its definition: clusterctl get", shellescape.Quote(name))
		}
		return nil, notFound(ev, fmt.Sprintf("no state change found for %q; %s", name, hint))
	}
	p := past{Events: ev, whole: cmp.Or(whole, ev).Entries}
	p.states, p.passing = withoutPassing(withoutAdoptions(states), es)
	states = p.states
	t, left, old := p.lastMove()
	timedOut := t.Reason == "master-down" && t.Facts.Case != vrrp.CaseNoPing
	explains := left != nil && (outranked(*left) ||
		slices.Contains([]string{"stall", "no-lease", "mute", "sync-group", "isolated"}, left.Reason))
	if explains && left.Reason == "mute" && p.sender(*left) != "" { // it may have yielded to a later takeover
		explains = p.sender(*left) == t.Node
	}
	if left != nil && timedOut && !explains && beginning(es, *left).Time.After(t.Time) {
		left = nil // its adverts had been missing for seconds by then
	}
	start := t // the takeover to explain
	if first := p.overtaken(t); first != nil && left == nil {
		start = *first
		old, _ = p.ownerBefore(start)
	}
	unknown := p.unknownBefore(start, old)
	if unknown {
		left, old = nil, ""
	}
	s := &Story{Transition: t, Called: calledAt(es, t), From: old, Unseen: ev.Unseen(), Silent: len(ev.Silent), Before: []node.Entry{},
		Same: []node.Entry{}, Undone: undone(ev, t, old)}
	s.Root = p.rootOf(start, left, old)
	if unknown && s.Root != nil && s.Root.Event == node.EventConfigApplied && t.Time.Sub(s.Root.Time) > 2*noticeSpan {
		s.Root = nil // too long ago for a first election
	}
	if s.Root == nil || left == nil && old == "" {
		s.Root = cmp.Or(promotion(es, t), s.Root)
	}
	former := old // the owner before start
	if k, began := stillOwner(states, t.Node), lastTakeover(states, t.Node); t.From == "MASTER" && k >= 0 {
		other, took := states[k].Node, states[max(began, k)]
		switch master, running := p.stillMaster(other, took.Time); {
		case GaveWay(t) || running:
			s.Stayed, start, former, left = other, took, other, nil
			s.Root = cmp.Or(p.silenced(took, other), beginning(es, took))
		case master:
			s.mayHaveStayed = other
			s.Unseen = append(s.Unseen, "whether "+other+" still holds the VIP (its last logged state "+
				"is MASTER); check with clusterctl status")
		}
	}
	p.conclude(s, start, left, former, unknown)
	if s.Stayed != "" && start.Node == t.Node && start.Reason == "order" { // the cause reads "moved to"
		s.Because = fmt.Sprintf("%s kept the VIP, and this move did not last: %s", s.Stayed, s.Because)
	}
	p.passesAgain(s)
	if t.To == "MASTER" && left != nil && !GaveWay(*left) && p.foundNoOwner(t) &&
		(old == t.Node || len(ev.Silent) == 0 && t.Time.Sub(left.Time) > api.MoveSpan) {
		what := "the VIP had no owner for"
		if left.Event == node.EventVRRPStop && stoppedBy(es, *left) != nil {
			what = "the instance had no owner for" // another instance or BGP may have served the VIP
		}
		s.Because += fmt.Sprintf("; %s %v", what, t.Time.Sub(left.Time).Round(100*time.Millisecond))
	}
	for _, e := range p.passing {
		if t.To == "MASTER" && e.Node != t.Node && e.Time.Sub(t.Time).Abs() < passingSpan {
			s.Because += "; " + e.Node + " was briefly MASTER during the move"
		}
	}
	if unknown {
		s.Because += "; the previous owner is unknown, because events from " + missing(ev, "") + " are missing"
	}
	if whole == nil {
		p.addLaterEvents(s)
		if n := p.movesUntil(t.Time); n > flapMoves {
			s.Because += fmt.Sprintf("; the VIP is flapping (at least %d moves in %.0f minutes)", n,
				flapSpan.Minutes())
		}
	}
	if m := memberStory(ev, t, whole); m != nil {
		s.Root, s.Cause, s.Because = m.Root, m.Cause, m.Because
	}
	for _, e := range es {
		switch {
		case e == t, sameCause(e, t):
			s.Same = append(s.Same, e)
		case e.Time.Before(t.Time) && t.Time.Sub(e.Time) <= before && mayMove(e):
			s.Before = append(s.Before, e)
		}
	}
	if !isAdoption(t) { // of which nobody knows how it began
		s.exclude(ev, start)
	}
	return s, nil
}

// memberStory explains the transition t of a sync group by that of its first instance, because priorities and
// overrides are logged for instances only. It returns nil for any other transition.
func memberStory(ev *api.Events, t node.Entry, whole *api.Events) *Story {
	if t.Event != node.EventVRRPGroup {
		return nil
	}
	first := find(ev.Entries, func(e node.Entry) bool { return isState(e) && e.Event != t.Event && sameCause(e, t) })
	if first == nil {
		return nil
	}
	if s, err := explain(ev, first.Instance, 0, whole); err == nil && sameCause(s.Transition, t) {
		return s
	}
	return nil
}

// undoneSpan is how long ago the move may be that another one has undone.
const undoneSpan = 10 * time.Minute

// undone is the move before t if that has brought the address back from old: somebody who asks why
// it moved wants to know how it left.
func undone(ev *api.Events, t node.Entry, old string) *Story {
	if t.To != "MASTER" || old == "" || old == t.Node {
		return nil
	}
	var at time.Time // old became owner
	for _, e := range ev.Entries {
		if e.Node == old && e.Instance == t.Instance && e.To == "MASTER" && e.Time.Before(t.Time) {
			at = e.Time
		}
	}
	if at.IsZero() || t.Time.Sub(at) > undoneSpan {
		return nil
	}
	s, err := explainAt(ev, t.Instance, old, at, t.Time)
	if err != nil || s.From != t.Node || s.Transition.Node != old {
		return nil
	}
	s.Undone, s.Before, s.Same = nil, []node.Entry{}, []node.Entry{}
	return s
}

// explainAt explains how a director became owner at a given time. Transitions from end on are left out.
func explainAt(ev *api.Events, instance, owner string, at, end time.Time) (*Story, error) {
	owns := map[string]bool{} // the owner, and those that took over from it at once
	for _, e := range ev.Entries {
		switch {
		case !isState(e) || e.Instance != instance || e.Time.Before(at) || !e.Time.Before(end):
		case e.To == "MASTER":
			owns[e.Node] = true
		case e.From == "MASTER" && owns[e.Node] && !GaveWay(e):
			end = e.Time // the next move begins
		}
	}
	was := *ev
	was.Entries = slices.DeleteFunc(slices.Clone(ev.Entries), func(e node.Entry) bool {
		// Other later events tell whether the previous owner kept running.
		return isState(e) && e.Instance == instance && (e.Time.After(at.Add(api.MoveSpan)) || !e.Time.Before(end) ||
			e.Time.After(at) && (e.Node == owner && e.From == "MASTER" || e.To == "MASTER" && e.Time.Sub(at) >= passingSpan))
	})
	return explain(&was, instance, 0, ev)
}

// Takeover explains an earlier move, given the entry in which its new owner became MASTER.
func Takeover(ev *api.Events, took node.Entry) (*Story, error) {
	return explainAt(withFacts(ev), took.Instance, took.Node, took.Time, took.Time.Add(api.MoveSpan))
}

// mayMove says whether an event can have to do with the move of an address: real servers, scripts
// that are told of moves, and mail cannot. Nor can the first news of what is tracked, if it is
// good.
func mayMove(e node.Entry) bool {
	switch e.Event.Subject() {
	case "quorum", "server", "panic":
		return false
	case "config":
		return e.Facts.Case != node.CaseChecker
	}
	return !e.Event.IsNoise() && (!e.First || e.Event != node.EventScriptUp && e.Event != node.EventProcessUp)
}

// GaveWay says whether an owner stepped down because it heard another one, which goes on.
func GaveWay(e node.Entry) bool {
	return e.From == "MASTER" && e.To == "BACKUP" &&
		slices.Contains([]string{"higher-priority", "higher-address", "sync-group", "order"}, e.Reason)
}

// sameCause says whether two entries followed from one event of one worker.
func sameCause(a, b node.Entry) bool {
	return a.Node == b.Node && a.Cause != 0 && a.Cause == b.Cause && a.Time.Sub(b.Time).Abs() < causeSpan &&
		(a.Event.Subject() == "check") == (b.Event.Subject() == "check")
}
