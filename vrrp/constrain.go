package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// Constrain is the only input that overrides the election. An instance that never receives one runs
// plain VRRP. The instance does not weigh constraints against each other: the caller decides which
// of them apply.
type Constrain struct {
	Limits    Limits    // replace the previous limits
	Directive Directive // applied once, after the limits; may be nil
}

func (Constrain) event() {}

// Limits stay in force until the next Constrain. Each string gives the reason for people, and an
// empty string lifts the limit. An address owner (priority 255) ignores Forbid and NoPreempt.
type Limits struct {
	// Forbid makes a MASTER release the VIPs. A BACKUP that would take over waits, see Instance.Wants.
	Forbid string
	// Barred says that an override is the reason for Forbid, rather than a missing lease.
	Barred bool
	// NoPreempt leaves the VIPs with a MASTER of lower priority, like Config.NoPreempt.
	NoPreempt string
	// Resign makes a MASTER send priority 0 but keep the VIPs until it hears a successor. The caller
	// also lowers the priority, so that every other router wins.
	Resign string
	// ResignOften repeats that priority 0 so often that a router which does not preempt takes over as soon as one
	// that does. A BACKUP with it takes over at a priority 0 although it resigns too.
	ResignOften bool
	// IgnoreStop makes a BACKUP ignore priority 0, so it takes over only when the adverts have ended.
	IgnoreStop bool
	// YieldAfterStall makes a MASTER that wakes from a stall yield to any successor, which then keeps
	// the connections that it accepted. Otherwise priorities decide, as in keepalived.
	YieldAfterStall bool
	// Isolated, unless it is 0, is the priority that a MASTER advertises because it reaches no other host. It
	// yields to any MASTER with a higher one. If another one advertises the same, it waits for a YieldTo.
	Isolated uint8
}

// Directive is a Claim, YieldTo, ExtendTimer, ShortenTimer, Delivery or Reannounce.
type Directive interface{ apply(*Instance) }

// Claim makes a BACKUP take over at once, even if it may not preempt. The caller first raises the
// priority above that of the MASTER.
type Claim struct {
	Reason Reason // ReasonOrder or ReasonCutOff
	Detail string
}

// YieldTo makes a MASTER step down for a better one whose adverts do not arrive, see
// Instance.Outranks.
type YieldTo struct {
	Master   netip.Addr
	Priority uint8
	Evidence string // how the caller knows of that MASTER
	Case     Case   // for the Facts of the transition
	// Waiting says that the other router is not MASTER yet. A last advert would end its wait if it does
	// not preempt.
	Waiting bool
}

// ExtendTimer restarts the master-down timer as if an advert of Master had arrived Age ago. If Master
// has succeeded the MASTER that the BACKUP was following, the BACKUP follows it from then on.
type ExtendTimer struct {
	Master   netip.Addr
	Age      time.Duration
	Evidence string // empty if the advert may still arrive, in which case nothing is reported
}

// ShortenTimer ends the master-down timer after a skew time, because the host of Master has been
// unreachable for the given time. An advert of Master cancels it, and so does For 0.
type ShortenTimer struct {
	Master netip.Addr
	For    time.Duration
	Skew   time.Duration // the skew time of priority 0
	// Late is how long ago the caller should have noticed. Up to half of the skew time counts as passed,
	// so that a busy backup still takes over before one with a lower priority.
	Late time.Duration
	// Priority, if higher than this router's own, is used from the takeover until the next SetPriority.
	Priority uint8
}

// Delivery reports whether this router's adverts get through. Without Peer it is about sending, and
// is repeated for every failed attempt. With Peer it says whether that router receives them.
type Delivery struct {
	Peer    netip.Addr
	Failure string // empty if the adverts get through
}

// Reannounce tells a MASTER that Router was MASTER too and has stepped down, so neighbours may have
// learned the wrong MAC address. It stands in for that router's last advert, which can be lost. A BACKUP
// that has just yielded to that router takes over again.
type Reannounce struct {
	Router   netip.Addr
	Evidence string
}

// Limits returns the limits in force.
func (i *Instance) Limits() Limits { return i.limits }

func (i *Instance) constrain(c Constrain) {
	i.limits.YieldAfterStall = c.Limits.YieldAfterStall
	i.setIsolated(c.Limits.Isolated)
	i.setNoPreempt(c.Limits.NoPreempt)
	i.setForbid(c.Limits)
	i.limits.ResignOften, i.limits.IgnoreStop = c.Limits.ResignOften, c.Limits.IgnoreStop
	i.setResign(c.Limits.Resign)
	if c.Directive != nil {
		c.Directive.apply(i)
	}
}

func (d Claim) apply(i *Instance) {
	if i.state == Backup && i.limits.Resign == "" {
		i.claim(d.Reason, Facts{Peer: i.master}, d.Detail)
	}
}

// Outranks reports whether this router is MASTER and would yield to an advert from src.
func (i *Instance) Outranks(src netip.Addr, priority uint8) bool {
	own := i.Advertised()
	better := priority > own || priority == own && src.Compare(i.src) > 0
	return i.state == Master && own != PriorityOwner && better
}

func (d YieldTo) apply(i *Instance) {
	if !i.Outranks(d.Master, d.Priority) {
		return
	}
	if i.defers() {
		i.masterPrio, i.facts = d.Priority, Facts{Case: d.Case}
		i.yieldOnReturn(d.Master)
		i.backup.evidence = d.Evidence
		return
	}
	if i.cfg.HigherPrioSendAdvert && !d.Waiting {
		i.sendAdvert()
	}
	i.masterPrio, i.facts = d.Priority, Facts{Case: d.Case}
	i.stepDown(d.Master, ReasonHigherPriority,
		fmt.Sprintf("priority %d from %v (this host has %d): %s", d.Priority, d.Master, i.prio, d.Evidence))
	i.backup.evidence = d.Evidence
}
