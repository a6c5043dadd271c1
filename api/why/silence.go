package why

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"quorate/cluster/holder"
	"quorate/internal/rules/fitness"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/vrrp"
)

// An upgrade is logged when the new vrrp worker starts. It can cause a move that is this much earlier or later,
// plus the length of an extended lease.
const (
	upgradeTakes   = 20 * time.Second
	upgradeLingers = 7 * time.Second
)

// upgradeAt returns the upgrade in place that cost old the VIP at the move t, or nil.
func (p *past) upgradeAt(t node.Entry, left *node.Entry, old string) (found *node.Entry) {
	expired, lingers := left != nil && left.Facts.Case == node.CaseUnrenewed, upgradeLingers
	if expired {
		lingers += holder.UpgradeTTL
	}
	if !expired && (t.Reason != "master-down" || left != nil && !outranked(*left)) {
		return nil
	}
	for k, e := range p.Entries {
		switch {
		case e.Node != old || e.Time.After(t.Time.Add(upgradeTakes)) || t.Time.Sub(e.Time) > lingers:
		case e.Event == node.EventHostUpgraded:
			found = &p.Entries[k]
		case !expired && e.Instance == t.Instance && isAdoption(e) && e.Time.Before(t.Time):
			found = nil // it resumed its adverts in time
		}
	}
	return found
}

// noticeSpan is how long a director takes to log that it has lost cluster quorum, or how it last stopped.
const noticeSpan = 6 * time.Second

// absence returns what old itself logged about the silence that ended in the takeover t, however much later.
// Only the first account counts, because further ones are about later faults.
func (p *past) absence(t node.Entry, old string) *node.Entry {
	silent, end := t.Time.Add(-max(t.Gap, noticeSpan)-time.Second), time.Time{}
	for k, e := range p.Entries {
		if e.Node != old || e.Time.Before(silent) || e.To == "over" {
			continue
		}
		if !end.IsZero() && e.Time.After(end) {
			break
		}
		switch {
		case e.Event == node.EventVRRPLapse && covers(e, t.Time, t.Gap),
			e.Reason == "stall" && e.Time.After(t.Time) && (e.Facts.Lasted == 0 || covers(e, t.Time, t.Gap)),
			e.Event == node.EventWorkerDied && e.Instance == "vrrp", e.Event == node.EventHostUncleanStop:
			return &p.Entries[k]
		case e.Event == node.EventClusterNoQuorum && e.Time.Sub(t.Time) < noticeSpan && !p.restarted(old, silent, e.Time) &&
			p.stallAt(old, t.Time) == nil && !p.linkLost(old, silent, e.Time) && old != t.Node &&
			(heardOwner(t) == "" || p.sender(t) == old) && !p.outlasted(e, t):
			return cmp.Or(p.filteredDuring(e, t), &p.Entries[k])
		case end.IsZero() && e.Time.After(t.Time) && (e.Event.Subject() == "vrrp" || isStart(e)):
			end = e.Time.Add(noticeSpan) // it is running again
		}
	}
	return nil
}

// outlasted reports whether an owner kept its VIP and was still heard after it lost cluster quorum. The takeover t
// then has a later cause.
func (p *past) outlasted(lost, t node.Entry) bool {
	return t.Reason == "master-down" && t.Gap > 0 && heardOwner(t) != "" && t.Time.Add(-t.Gap).After(lost.Time) &&
		p.between(lost.Node, lost.Time, t.Time, func(e node.Entry) bool { return e.Reason == "no-lease" }) == nil
}

// filteredDuring returns a director's report that its firewall drops adverts, while it had lost cluster quorum.
func (p *past) filteredDuring(lost, t node.Entry) *node.Entry {
	return p.between(lost.Node, lost.Time.Add(-noticeSpan), t.Time.Add(causeSpan), func(e node.Entry) bool {
		return e.Event == node.EventVRRPFiltered && e.To != "over" && !over(p.Entries[slices.Index(p.Entries, lost):], lost, e.Time)
	})
}

const twoAdverts = 2500 * time.Millisecond

// stoppedListening reports whether the new owner left the election so soon after the fast takeover t that it
// cannot know whether the old owner's adverts still arrived.
func (p *past) stoppedListening(t node.Entry) bool {
	return t.Facts.Case == vrrp.CaseNoPing && slices.ContainsFunc(p.whole, func(e node.Entry) bool {
		left := e.Event == node.EventVRRPFault || e.Event == node.EventVRRPStop
		soon := e.Time.After(t.Time) && e.Time.Sub(t.Time) < twoAdverts
		return left && soon && e.Node == t.Node && e.Instance == t.Instance
	})
}

// onlyClaimed reports whether old had just asked for the lease before the takeover t. It did not become
// MASTER, so no further adverts could show whether traffic still passed in one direction.
func (p *past) onlyClaimed(t node.Entry, old string) (only bool) {
	master := false
	for _, e := range p.whole {
		switch {
		case !isState(e) || e.Instance != t.Instance || !e.Time.Before(t.Time):
		case e.Node == old:
			master = e.To == "MASTER"
			only = only && !master
		case outranked(e):
			only = p.sender(e) == old && !master
		}
	}
	return only
}

// oneWay reports whether adverts still passed between the two owners at the takeover t.
func (p *past) oneWay(t node.Entry, old string) bool {
	end := t.Time.Add(twoAdverts)
	if back := p.between(old, t.Time, t.Time.Add(undoneSpan), func(e node.Entry) bool {
		return e.Event == node.EventClusterNoQuorum && e.To == "over"
	}); back == nil { // with a longer advert interval, it takes longer
		end = t.Time.Add(2 * noticeSpan)
	} else if before := back.Time.Add(-2 * noticeSpan); before.After(end) {
		end = before
	}
	heard := func(by, from string) bool {
		return slices.ContainsFunc(p.whole, func(e node.Entry) bool {
			return e.Node == by && !e.Time.Before(t.Time.Add(-time.Second)) && e.Time.Before(end) &&
				(e.Event == node.EventVRRPLowerPriority || outranked(e)) && p.sender(e) == from
		})
	}
	return t.Reason == "priority-zero" || heard(old, t.Node) || heard(t.Node, old)
}

// covers reports whether a stall, which is logged when it ends, was in progress within a span before a time.
func covers(stall node.Entry, at time.Time, span time.Duration) bool {
	ago := stall.Time.Sub(at)
	return ago > -span-time.Second && ago < stall.Facts.Lasted+time.Second
}

// stallAt returns the stall of a director that was in progress at a given time, or nil.
func (p *past) stallAt(name string, at time.Time) *node.Entry {
	return find(p.Entries, func(e node.Entry) bool { return e.Node == name && e.Event == node.EventVRRPLapse && covers(e, at, 0) })
}

func isStart(e node.Entry) bool { return e.Event == node.EventConfigApplied && e.First }

// between returns the first entry of a director in a span of time that passes a test, or nil.
func (p *past) between(name string, from, to time.Time, is func(node.Entry) bool) *node.Entry {
	return find(p.Entries, func(e node.Entry) bool { return e.Node == name && e.Time.After(from) && !e.Time.After(to) && is(e) })
}

func (p *past) restarted(name string, from, to time.Time) bool {
	return p.between(name, from, to, isStart) != nil
}

func (p *past) linkLost(name string, from, to time.Time) bool {
	return p.between(name, from, to, func(e node.Entry) bool { return e.Event == node.EventLinkDown }) != nil
}

// silenced returns the event that explains why an owner's adverts stopped: a packet filter dropped them, or
// the owner's own account. Without such an event, it returns what the new owner recorded.
func (p *past) silenced(t node.Entry, old string) (found *node.Entry) {
	for k, e := range p.Entries {
		if e.Time.Sub(t.Time).Abs() >= causeSpan || e.To == "over" || over(p.Entries[k+1:], e, t.Time) {
			continue
		}
		switch here := e.Node == t.Node && e.Instance == t.Instance && !e.Time.After(t.Time); {
		case e.Node == old && e.Event == node.EventVRRPMute && e.Instance == t.Instance && mutedBefore(e, t),
			e.Node == t.Node && e.Event == node.EventVRRPFiltered && p.sender(e) == old && p.lostAt(e, t, old) &&
				!p.missedByOthers(t):
			return cmp.Or(p.stallAt(old, t.Time), &p.Entries[k])
		case e.Node == t.Node && e.Instance == t.Instance && p.sender(e) == old &&
			(e.Event == node.EventVRRPConflict || e.Event == node.EventVRRPClaimed && e.Facts.Got != "") &&
			t.Reason == "master-down" && e.Time.Sub(t.Time).Abs() < noticeSpan:
			return &p.Entries[k]
		case here && (e.Event == node.EventVRRPSilent || e.Event == node.EventVRRPDeaf && p.lostAt(e, t, old)):
			found = &p.Entries[k]
		case here && isState(e) && e.Time.Before(t.Time):
			found = nil // that was about an owner before this one
		}
	}
	if p.heardElsewhere(t, old) {
		return found
	}
	return cmp.Or(p.absence(t, old), p.isolated(t, old), found)
}

// mutedBefore reports whether an owner's report that its adverts fail is early enough to explain the takeover t.
// An owner logs within a second that its own firewall has refused an advert. That can follow a fast takeover by
// an advert interval. It learns of other losses only from the new owner.
func mutedBefore(mute, t node.Entry) bool {
	missedAdverts := t.Reason == "master-down" && t.Facts.Case != vrrp.CaseNoPing
	if missedAdverts && mute.Facts.Case == node.CaseFirewall {
		return mute.Time.Sub(t.Time) <= time.Second
	}
	return mute.Time.Sub(t.Time) < noticeSpan
}

// missedByOthers reports whether the owner stopped answering the pings of another backup too. The firewall of the
// director that took over at t is then not the cause.
func (p *past) missedByOthers(t node.Entry) bool {
	return t.Facts.Case == vrrp.CaseNoPing && slices.ContainsFunc(p.Entries, func(e node.Entry) bool {
		return e.Event == node.EventVRRPSilent && e.Node != t.Node && e.Instance == t.Instance &&
			e.Time.Sub(t.Time).Abs() < time.Second
	})
}

// heardElsewhere reports whether another backup still received adverts from old during the silence before t.
// Whatever happened to old then came too late to be the cause.
func (p *past) heardElsewhere(t node.Entry, old string) bool {
	return t.Gap > 0 && t.Facts.Case != vrrp.CaseNoPing && slices.ContainsFunc(p.whole, func(e node.Entry) bool {
		last := e.Time.Add(-e.Gap)
		return isState(e) && e.Instance == t.Instance && e.Reason == "master-down" && e.Node != t.Node && e.Gap > 0 &&
			p.sender(e) == old && last.After(t.Time.Add(-t.Gap/2)) && last.Sub(t.Time) < causeSpan &&
			!p.restarted(old, t.Time, e.Time) && p.between(t.Node, t.Time, last, GaveWay) == nil
	})
}

// over reports whether a condition had ended before a given time.
func over(later []node.Entry, e node.Entry, before time.Time) bool {
	return slices.ContainsFunc(later, func(o node.Entry) bool {
		return o.To == "over" && o.Event == e.Event && o.Node == e.Node && o.Instance == e.Instance &&
			o.Time.Before(before)
	})
}

// sender returns the director whose address an entry names, or the address if it is not a director's.
func (p *past) sender(e node.Entry) string {
	addr := heardOwner(e)
	return cmp.Or(p.Addresses[addr], addr)
}

// lostAt reports whether e, a report of lost adverts, explains the takeover t from old. It must belong to
// the tenure that t ended, and old must have kept advertising. A report after the move shows that it did,
// unless old restarted in between, or an advert got through.
func (p *past) lostAt(e, t node.Entry, old string) bool {
	switch {
	case t.Reason == "priority-zero", e.Time.Sub(t.Time) > 2*noticeSpan:
		return false
	case e.Time.After(t.Time):
		return !slices.ContainsFunc(p.whole, func(o node.Entry) bool {
			received := o.Node == t.Node && outranked(o) && o.Facts.Case != vrrp.CaseUnheard
			return (o.Node == old && isStart(o) || received) && o.Time.After(t.Time) && o.Time.Before(e.Time)
		})
	}
	return p.livedOn(old, t) && !slices.ContainsFunc(p.reigns(), func(r reign) bool {
		return r.who != t.Node && r.at.After(e.Time) && r.at.Before(t.Time)
	})
}

// guess names every reason that fits an owner's silence, when no journal has more.
func (p *past) guess(t node.Entry, old string) (problem.Cause, string) {
	c := problem.Cause{Director: old, Peer: t.Node}
	_, silent := p.Silent[old]
	lossy := p.losingPackets(t.Time, old, t.Node)
	switch {
	case lossy != "" && p.livedOn(old, t):
		c.Reasons = []problem.Reason{problem.Partition}
		return c, fmt.Sprintf("%s missed the adverts of %s while %s reported packet loss", t.Node, old, lossy)
	case p.reachedNobody(t.Node, t) && p.ownedThroughout(old, t):
		return p.blockedPort(t, old)
	case p.livedOn(old, t):
		c.Reasons = []problem.Reason{problem.Partition, problem.Firewall, problem.SendFailed, problem.Stalled}
		return c, fmt.Sprintf("%[2]s stopped receiving adverts from %[1]s, although %[1]s is still up. "+
			"Either the network was partitioned, a firewall dropped VRRP, or %[1]s stalled", old, t.Node)
	case p.Failures[old] == problem.NotListening:
		return problem.Because(old, problem.Killed, problem.HostDown, problem.Stopped), "adverts from " + old +
			" stopped, and " + p.whyMissing(old)
	}
	c.Reasons = []problem.Reason{problem.HostDown, problem.Stalled, problem.Partition, problem.LinkDown, problem.Firewall}
	if lossy != "" {
		c.Reasons = append(c.Reasons, problem.Killed)
		return c, fmt.Sprintf("%s missed the adverts of %s while %s reported packet loss, which may be the only cause",
			t.Node, old, lossy)
	}
	if p.hangs(old, t) {
		return problem.Cause{Director: old, Peer: t.Node, Reasons: []problem.Reason{problem.Stalled, problem.Firewall}},
			"adverts from " + old + " stopped, and its host answers only pings: clusterd is hung, or a firewall blocks it"
	}
	if !silent || t.Facts.Case != vrrp.CaseNoPing {
		c.Reasons = append(c.Reasons, problem.Killed)
	}
	return c, "adverts from " + old + " stopped: " + p.whyMissing(old)
}

// losingPackets names those of some directors that had an open finding of packet loss at an instant.
func (p *past) losingPackets(at time.Time, directors ...string) string {
	return strings.Join(slices.DeleteFunc(directors, func(name string) bool {
		return !slices.ContainsFunc(openFindings(p.Entries, at),
			func(e node.Entry) bool { return e.Node == name && e.Facts.Case == fitness.Loss })
	}), " and ")
}

// openFindings returns the findings about hosts and their links that had begun and not ended at an instant.
func openFindings(entries []node.Entry, at time.Time) (open []node.Entry) {
	for k, e := range entries {
		if e.Event == node.EventPathFinding && e.To != "over" && !e.Time.After(at) && !over(entries[k+1:], e, at) {
			open = append(open, e)
		}
	}
	return open
}

// hangs reports whether old answers only pings, and did answer them at the takeover t.
func (p *past) hangs(old string, t node.Entry) bool {
	return p.Failures[old] == problem.OnlyPings && t.Facts.Case != vrrp.CaseNoPing
}

// whyMissing names the reasons for which a director may not answer.
func (p *past) whyMissing(name string) string {
	if p.Failures[name] == problem.NotListening {
		return "clusterd is not running on that host. Either clusterd was stopped or killed, or the host rebooted"
	}
	return name + " crashed or hung, or the network was partitioned"
}
