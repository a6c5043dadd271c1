package why

import (
	"slices"
	"time"

	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/vrrp"
)

// isolated returns the new owner's loss of cluster quorum, if that explains the takeover t: old stayed MASTER and
// logged no fault, and heard the new owner only when that one had quorum again.
func (p *past) isolated(t node.Entry, old string) *node.Entry {
	if t.Reason != "master-down" || t.Facts.Case == vrrp.CaseNoPing || old == t.Node {
		return nil
	}
	silent := t.Time.Add(-t.Gap)
	lost := p.between(t.Node, silent, t.Time.Add(noticeSpan), func(e node.Entry) bool {
		return e.Event == node.EventClusterNoQuorum && e.To != "over"
	})
	met := find(p.whole, func(e node.Entry) bool {
		return e.Node == old && e.Instance == t.Instance && e.Time.After(t.Time) &&
			(e.Event == node.EventVRRPLowerPriority || outranked(e)) && p.sender(e) == t.Node
	})
	if lost == nil || met == nil || met.Time.Sub(t.Time) < twoAdverts {
		return nil
	}
	back := p.between(t.Node, t.Time, met.Time.Add(noticeSpan), func(e node.Entry) bool {
		return e.Event == node.EventClusterNoQuorum && e.To == "over"
	})
	if back == nil || p.otherFault(t, old, silent, met.Time) {
		return nil
	}
	return lost
}

// otherFault reports whether anything but the new owner's isolation happened between two times.
func (p *past) otherFault(t node.Entry, old string, from, to time.Time) bool {
	return find(p.whole, func(e node.Entry) bool {
		if e.Time.Before(from.Add(-noticeSpan)) || e.Time.After(to) {
			return false
		}
		ofHost := isStart(e) || e.Event == node.EventLinkDown || e.Event == node.EventVRRPLapse ||
			e.Event == node.EventVRRPFiltered || e.Event == node.EventVRRPMute
		ofOthers := e.Event == node.EventClusterNoQuorum || isState(e) && e.Instance == t.Instance && e.Time.Before(to)
		onEitherOwner := e.Node == old || e.Node == t.Node
		return ofHost && onEitherOwner || ofOthers && e.Node != t.Node
	}) != nil
}

// reachedNobody reports whether a director has found that no host answers it, around the takeover t.
func (p *past) reachedNobody(director string, t node.Entry) bool {
	return slices.ContainsFunc(p.whole, func(e node.Entry) bool {
		begins := e.Event == node.EventVRRPIsolated && e.To != "over"
		near := e.Time.Sub(t.Time).Abs() < noticeSpan
		return begins && near && e.Node == director && e.Instance == t.Instance
	})
}

// ownedThroughout reports whether the director of the takeover t gave the VIP up again because it had been isolated,
// while old was not isolated and did not change its state.
func (p *past) ownedThroughout(old string, t node.Entry) bool {
	next := find(p.whole, func(e node.Entry) bool {
		onEitherOwner := e.Node == old || e.Node == t.Node
		return isState(e) && onEitherOwner && e.Instance == t.Instance && e.Time.After(t.Time)
	})
	return next != nil && next.Node == t.Node && next.Reason == "isolated" && !p.reachedNobody(old, t)
}

// blockedPort explains the takeover t from old, if exactly one of the two has reached nobody.
func (p *past) blockedPort(t node.Entry, old string) (problem.Cause, string) {
	c := problem.Cause{Director: old, Peer: t.Node, Reasons: []problem.Reason{problem.Partition}}
	if p.reachedNobody(t.Node, t) {
		c.Director, c.Peer = t.Node, old
	}
	return c, "no host answered " + c.Director + " on the VIP's network, as behind a blocked switch port"
}
