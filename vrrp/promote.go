package vrrp

import (
	"fmt"
	"slices"
)

// pendingClaim is a takeover that is due but may have to wait: for the sync group, for Limits.Forbid
// to be lifted, or for a trial advert.
type pendingClaim struct {
	on     bool
	reason Reason
	detail string
	facts  Facts
}

// preempts reports whether the takeover is from a MASTER that is still advertising.
func (c *pendingClaim) preempts() bool {
	return c.reason == ReasonPreempt || c.reason == ReasonOrder || c.reason == ReasonCutOff
}

// ordered reports whether a Claim is waiting. It outlasts the adverts of the MASTER that it replaces.
func (c *pendingClaim) ordered() bool {
	return c.on && (c.reason == ReasonOrder || c.reason == ReasonCutOff)
}

// Wants reports whether a BACKUP is due to take over but has to wait.
func (i *Instance) Wants() bool { return i.state == Backup && i.pending.on }

// Deserted reports whether a BACKUP that has to wait hears no MASTER at all.
func (i *Instance) Deserted() bool {
	return i.Wants() && i.now-max(i.backup.heard, i.backup.lowerSeen) >= i.masterDown(i.masterInt)
}

// claim makes a BACKUP take over, now or as soon as it may.
func (i *Instance) claim(r Reason, f Facts, detail string) {
	first := i.pending
	i.pending = pendingClaim{true, r, detail, f}
	if i.promote() {
		return
	}
	if first.on && i.delivery.failure == "" && !i.pending.ordered() {
		i.pending = first // report what began the wait
	}
	i.armDown()
}

// promote carries out the pending claim of an instance without a sync group, if nothing blocks it.
func (i *Instance) promote() bool {
	if i.group != nil || !ready(i) || !passTrials(i) {
		return false
	}
	i.becomeMaster(i.pending.reason, i.pending.detail)
	return true
}

// ready reports whether instances that move together may be MASTER: each is MASTER or due to take over,
// and none is forbidden.
func ready(together ...*Instance) bool {
	return !slices.ContainsFunc(together, func(m *Instance) bool {
		return m.state != Master && !m.Wants() || m.forbidden()
	})
}

// passTrials reports whether none of the instances has to wait for a trial advert. All trials are sent
// at once, because the other MASTER yields with all its instances.
func passTrials(together ...*Instance) bool {
	pass := true
	for _, m := range together {
		if m.state == Backup && m.trial() {
			pass = false
		}
	}
	return pass
}

// becomeMaster sends an advert, adds the VIPs and announces them, in this order (RFC 9568 6.4.2). It
// returns to the configured interval; keepalived 2.2.7 keeps a learned one.
func (i *Instance) becomeMaster(r Reason, detail string) {
	if i.pending.on {
		i.facts = i.pending.facts
	}
	i.clearTimers()
	if raised := i.backup.raisedPrio; r == ReasonMasterDown && raised > i.prio {
		detail += fmt.Sprintf("; this host raised its priority from %d to %d for a few seconds so that the "+
			"old owner cannot preempt", i.prio, raised)
		i.prio = raised
		i.encodeAnew()
	}
	if i.delivery.undelivered { // the router that did not receive the adverts is gone
		i.delivery.failure, i.delivery.undelivered = "", false
	}
	i.masterInt = i.cfg.AdvertInt
	i.master = i.src
	i.advertiseNow()
	i.push(Acquire{})
	i.announceBlock()
	if r == ReasonMasterDown && i.backup.regularAt > i.now {
		i.active.regularAt.set(i.backup.regularAt)
	}
	i.armRefresh()
	i.armResign()
	i.transition(Master, r, detail)
}
