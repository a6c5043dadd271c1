package elector

import (
	"fmt"
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// stall detects that the worker did not run when an advert was due.
type stall struct{ due, after time.Duration }

// sentAdvert records an advert, and the instant after which a missing next one means a stall.
func (i *instance) sentAdvert(e *Elector) {
	i.peers.Sent(e.now)
	e.stall.due = e.now + i.cfg.AdvertInt.V
	e.stall.after = e.stall.due + max(i.cfg.AdvertInt.V, minStall)
}

// minStall keeps ordinary scheduling delays out of the journal when the advert interval is short.
const minStall = 200 * time.Millisecond

// reportStall records in the journal that an owner woke up more than an advert interval late.
func (e *Elector) reportStall() {
	if e.stall.after == 0 || e.now <= e.stall.after {
		return
	}
	e.stall.after = 0
	if slices.ContainsFunc(e.instances, func(i *instance) bool {
		return i.m.State() == vrrp.Master && e.now-i.peers.LastSent() > 2*i.cfg.AdvertInt.V
	}) {
		e.report(event.Entry{Event: event.EventVRRPLapse, Warn: true, Detail: fmt.Sprintf(
			"the vrrp worker was stalled for at least %v; look for high load or a paused virtual machine",
			spell(e.now-e.stall.due))})
	}
}
