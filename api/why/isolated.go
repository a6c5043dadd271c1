package why

import (
	"time"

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
