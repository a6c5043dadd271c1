package vrrp

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Two MASTERs can yield to each other, for example when a paused host reads adverts whose priority has since
// fallen. One of them must take the VIPs back, or they have no owner for a master-down interval.

// yieldedWithin reports whether this BACKUP has just stepped down for the priority of src.
func (i *Instance) yieldedWithin(src netip.Addr, span time.Duration) bool {
	follows := src == i.backup.yieldedTo && src == i.master
	return follows && i.last.reason == ReasonHigherPriority && i.now-i.last.at < span
}

// yieldsCrossed reports whether src yields to the last advert that this router sent as it stepped down. Taking
// the VIPs back is no preemption then, so nothing that restricts preemption applies.
func (i *Instance) yieldsCrossed(src netip.Addr) bool {
	outranks := i.prio > i.rx.Priority || i.prio == i.rx.Priority && i.src.Compare(src) > 0
	return outranks && i.cfg.HigherPrioSendAdvert && i.yieldedWithin(src, CrossingTime)
}

// takeBack makes this router, and its sync group, MASTER again after an outdated advert of src.
func (i *Instance) takeBack(src netip.Addr) {
	detail := fmt.Sprintf("this host (priority %[1]d) stepped down because of an outdated advert, and now takes the "+
		"VIPs back from %[3]v (priority %[2]d)", i.prio, i.rx.Priority, src)
	for _, m := range i.movesWith() {
		if m != i {
			m.pending = pendingClaim{true, ReasonPreempt, i.cfg.Name + ": " + detail, Facts{Peer: src}}
		}
	}
	i.claim(ReasonPreempt, Facts{Peer: src}, detail)
}

// undoYield takes over again if this router, or its sync group, has just stepped down for a MASTER that has
// stepped down too. The report may be old, so that MASTER's priority 0 must confirm it if its adverts arrive.
//
// It also does so if this router has just stopped waiting for the lease, because its request crossed an advert
// of that MASTER. The lease makes an old report harmless.
func (i *Instance) undoYield(router netip.Addr) {
	together := i.movesWith()
	yielded := func(m *Instance) bool {
		return m.state == Backup && m.last.reason == ReasonHigherPriority && i.now-m.last.at < m.masterInt &&
			(m.backup.evidence != "" || m.backup.zeroFrom.IsValid())
	}
	withdrew := func(m *Instance) bool {
		return m.backup.withdrew.on && i.now-m.backup.withdrew.at < m.masterInt && m.forbidden()
	}
	claim := pendingClaim{true, ReasonPriorityZero, "", Facts{Peer: router}}
	switch {
	case i.master.IsValid() && i.master != router:
		return
	case slices.ContainsFunc(together, yielded):
		claim.detail = fmt.Sprintf("%v and this director both stepped down, so this director takes the VIPs back", router)
	case slices.ContainsFunc(together, withdrew):
		claim.detail = fmt.Sprintf("%v stepped down because this director had asked for its lease", router)
		// The takeover keeps its first cause. Only a preemption does not, because it could be held back without an owner.
		if first := together[slices.IndexFunc(together, withdrew)].backup.withdrawn; !first.preempts() {
			claim = first
		}
	default:
		return
	}
	for _, m := range together {
		m.pending = claim
	}
	i.promote()
}

// movesWith returns the instance and the other members of its sync group.
func (i *Instance) movesWith() []*Instance {
	if i.group == nil {
		return []*Instance{i}
	}
	return i.group.members
}
