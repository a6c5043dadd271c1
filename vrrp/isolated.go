package vrrp

import (
	"fmt"
	"net/netip"
)

// The rules for a MASTER under Limits.Isolated.

// Advertised returns the priority in the adverts. It differs from Priority only under Limits.Isolated.
func (i *Instance) Advertised() uint8 {
	if i.limits.Isolated == 0 {
		return i.prio
	}
	return min(i.prio, i.limits.Isolated)
}

func (i *Instance) setIsolated(priority uint8) {
	if priority != i.limits.Isolated {
		i.limits.Isolated = priority
		i.encodeAnew()
	}
}

// defers reports whether the low priority is in effect.
func (i *Instance) defers() bool { return i.Advertised() < i.prio }

// yieldOnReturn steps down for a MASTER that may have served meanwhile. A last advert makes that one announce
// the VIPs. Priority 0 would make the backups of this router take over.
func (i *Instance) yieldOnReturn(master netip.Addr) {
	i.sendAdvert()
	i.stepDown(master, ReasonIsolated,
		fmt.Sprintf("no host had answered this director, so it left the VIPs to %v", master))
}
