package vrrp

import (
	"fmt"
	"net/netip"
)

// The rules for a MASTER under Limits.Isolated.

// Advertised returns the priority in the adverts. It differs from Priority only under Limits.Isolated.
func (i *Instance) Advertised() uint8 {
	if i.limits.Isolated == 0 || i.tied {
		return i.prio
	}
	return min(i.prio, i.limits.Isolated)
}

func (i *Instance) setIsolated(priority uint8) {
	if priority != i.limits.Isolated {
		i.limits.Isolated, i.tied = priority, i.tied && priority != 0
		i.encodeAnew()
	}
}

// defers reports whether the low priority is in effect.
func (i *Instance) defers() bool { return i.Advertised() < i.prio }

// yieldOnReturn steps down for a MASTER that may have served meanwhile. Priority 0 makes that one announce the VIPs.
func (i *Instance) yieldOnReturn(master netip.Addr) {
	i.sendStop()
	i.stepDown(master, ReasonIsolated,
		fmt.Sprintf("no host had answered this director, so it left the VIPs to %v", master))
}

// breakTie lets the true priorities decide between two isolated MASTERs. The other one gets the low priority once more,
// so that it does the same before it compares.
func (i *Instance) breakTie() {
	i.sendAdvert()
	i.tied = true
	i.encodeAnew()
	i.active.advertAt.set(min(i.active.advertAt.at, i.now+CrossingTime))
}
