package elector

import (
	"fmt"
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// sentAdvert records an advert, and the instant after which a missing next one means a stall.
func (i *instance) sentAdvert(e *Elector) {
	i.advertised = e.now
	e.advertDue = e.now + i.cfg.AdvertInt.V
	e.stallAfter = e.advertDue + max(i.cfg.AdvertInt.V, minStall)
}

// minStall keeps ordinary scheduling delays out of the journal when the advert interval is short.
const minStall = 200 * time.Millisecond

// reportStall records in the journal that an owner woke up more than an advert interval late.
func (e *Elector) reportStall() {
	if e.stallAfter == 0 || e.now <= e.stallAfter {
		return
	}
	e.stallAfter = 0
	if slices.ContainsFunc(e.instances, func(i *instance) bool {
		return i.m.State() == vrrp.Master && e.now-i.advertised > 2*i.cfg.AdvertInt.V
	}) {
		e.report(event.Entry{Event: event.EventVRRPLapse, Warn: true, Detail: fmt.Sprintf(
			"the vrrp worker was stalled for at least %v; look for high load or a paused virtual machine",
			spell(e.now-e.advertDue))})
	}
}
