package elector

import (
	"slices"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// repeatStates implements fifo_write_vrrp_states_on_reload. It writes the states of groups and instances to the
// FIFOs, except for those that are among the actions of the reload itself. It runs no script and sends no mail.
// An instance in MASTER is not repeated (keepalived 2.2.7, measured), so no reader repeats a takeover.
func (e *Elector) repeatStates(reload []event.Action) {
	written := map[string]bool{}
	for _, a := range reload {
		if n, is := a.(event.Notify); is {
			written[n.Subject()+" "+n.State] = true
		}
	}
	repeat := func(n event.Notify) {
		if n.State != vrrp.Init.String() && !written[n.Subject()+" "+n.State] {
			n.Commands, n.Mail = nil, false
			e.notify(n)
		}
	}
	leftToKeepalived := func(i *instance) bool { return i.runByKeepalived(e) }
	for _, g := range e.groups {
		if !slices.ContainsFunc(g.members, leftToKeepalived) {
			repeat(g.notification(g.g.State().String()))
		}
	}
	for _, i := range e.instances {
		if !leftToKeepalived(i) && i.m.State() != vrrp.Master {
			repeat(i.notification(i.m.State().String()))
		}
	}
}
