package elector

import (
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// accepts says whether the owner takes packets for the virtual addresses: RFC 9568 6.1,
// Accept_Mode; the address owner (priority 255) always does.
func (i *instance) accepts() bool {
	return i.cfg.Accept.V || i.cfg.Priority.V == vrrp.PriorityOwner
}

// refuse tells which addresses of this instance are, or may be, on the host.
func (i *instance) refuse(e *Elector, held ...[]config.Address) {
	i.host.refused = nil
	if !i.accepts() {
		for _, a := range slices.Concat(held...) {
			i.host.refused = append(i.host.refused, a.Prefix.Addr())
		}
	}
	e.refuse(false)
}

// refuse hands the list of all instances to the driver, if it has changed or always is set.
func (e *Elector) refuse(always bool) {
	var all []netip.Addr
	for _, i := range e.instances {
		all = append(all, i.host.refused...)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	all = slices.Compact(all)
	if always || !slices.Equal(all, e.host.refused) {
		e.host.refused, e.host.refusedSent = all, true
		e.emit(event.Refuse{Addrs: slices.Clone(all)})
	}
}

// refuseInherited begins with what the worker before this one held: it refused packets for that,
// and so must this one until the addresses are removed or its own.
func (e *Elector) refuseInherited() {
	any := false
	for _, i := range e.instances {
		any = any || !i.accepts()
		if !i.started {
			i.refuse(e, addresses(i.host.state.Left()))
		}
	}
	if any && !e.host.refusedSent {
		e.refuse(true) // what a worker of long ago refused goes away
	}
}
