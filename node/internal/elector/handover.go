package elector

import (
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// With drain_connections, a former owner finishes its connections after a planned move. The checker worker
// does that. This file gives it the election's facts, and keeps the new owner from resetting those
// connections meanwhile.

// finisherWait is how long a new owner may need to learn the former owner's connections. It covers a
// director that has just booted, and a list of 200,000.
const finisherWait = 4 * time.Second

// isRelieved implements Detail.Relieved. A finding about the host counts only if no operator has asked for
// the move, because all directors may share it.
func (i *instance) isRelieved(e *Elector, t vrrp.Transition) bool {
	planned := []vrrp.Reason{vrrp.ReasonOrder, vrrp.ReasonHigherPriority, vrrp.ReasonHigherAddress,
		vrrp.ReasonGroup}
	if t.From != vrrp.Master || t.To != vrrp.Backup || !slices.Contains(planned, t.Reason) {
		return false
	}
	if i.m.Limits().Barred { // a clone cannot tell the owner which connections to forward
		return false
	}
	f, drained := i.fitness(e), i.own.override != nil && i.own.override.Drains()
	return f.Trackers.Len() == 0 && (f.Host.Len() == 0 || drained)
}

// rescues implements Detail.Rescues.
func (i *instance) rescues() bool {
	o := i.own.override
	return o != nil && (o.Kind() == event.OverrideHealing || o.Kind() == event.OverrideForced)
}

// expectFinisher runs before a new owner adds its VIPs.
func (i *instance) expectFinisher(e *Elector) {
	if e.can.Ask && e.cluster().DrainTime(i.cfg.Name) > 0 && i.tookOverOnPurpose() && !i.rescues() {
		i.emitSuppression(e, event.SuppressResets{For: finisherWait, Drains: true})
	}
}
