package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// hostState is the part of the host's network configuration that belongs to no single instance.
type hostState struct {
	net         *netstate.State // what the host should have, and has
	static      netstate.Owner  // static_ipaddress, static_routes and static_rules
	left        []event.Held    // of removed instances, kept for another VRRP daemon
	vmacs       []event.VMAC
	refused     []netip.Addr // the last Refuse
	refusedSent bool
}

// instanceHost is an instance's part of the host's network configuration.
type instanceHost struct {
	state netstate.Owner // its addresses, routes and rules
	// own are the VIPs of an address owner (priority 255) that were on the interface before the instance
	// started. They are neither added nor removed.
	own       []netip.Addr
	later     map[netip.Addr]time.Duration // when VIPs were added to those that were already held
	refused   []netip.Addr                 // for no_accept
	announced time.Duration                // the last announcement
	extraAt   time.Duration                // the next garp_extra_if
	sweepAt   time.Duration                // the next search for stray VIPs
}

// plan gives the machine of the host's network configuration an event, and puts what follows among
// the other actions.
func (e *Elector) plan(ev netstate.Event) {
	e.host.net.Step(e.now, ev)
	for _, op := range e.host.net.Ready() {
		e.emit(event.Change{Op: op})
	}
}

// retryChanges comes after failures. What is added only now is announced again.
func (e *Elector) retryChanges() {
	e.causes.Timer(e.now)
	e.host.net.Step(e.now, netstate.Tick{})
	for _, op := range e.host.net.Ready() {
		e.changeAndAnnounce(op)
	}
}

func (e *Elector) changeAndAnnounce(op *netstate.Op) {
	e.emit(event.Change{Op: op})
	if a := op.Address.Prefix.Addr(); e.index.vips[a] && !op.Remove { // not of a static one
		e.emit(event.SendARP{Interface: op.Dev, Addr: a})
	}
}

// things are addresses, and the routes and rules of the instance.
func (i *instance) things(addrs []config.Address) []netstate.Thing {
	var out []netstate.Thing
	for _, a := range addrs {
		out = append(out, i.thing(a))
	}
	return appendPaths(out, i.cfg.VirtualRoutes, i.cfg.VirtualRules)
}

func (i *instance) thing(a config.Address) netstate.Thing {
	return netstate.Thing{Dev: i.dev(a), Address: a}
}

func appendPaths(out []netstate.Thing, routes []config.Route, rules []config.Rule) []netstate.Thing {
	for k := range routes {
		out = append(out, netstate.Thing{Route: &routes[k]})
	}
	for k := range rules {
		out = append(out, netstate.Thing{Rule: &rules[k]})
	}
	return out
}

// addresses are those among some things.
func addresses(list []netstate.Thing) []config.Address {
	var out []config.Address
	for _, t := range list {
		if t.Kind() == netstate.Address {
			out = append(out, t.Address)
		}
	}
	return out
}

// added has the addresses that the instance has added.
func (i *instance) added() map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, a := range addresses(i.host.state.Wanted()) {
		out[a.Prefix.Addr()] = true
	}
	return out
}

// acquire has the host hold what is configured, and nothing else of this instance.
func (i *instance) acquire(e *Elector) {
	want, had := i.vips(), i.added()
	i.refuse(e, want, addresses(i.host.state.Held()))
	ev := netstate.Want{Owner: &i.host.state, Things: i.things(want), Adopt: i.start.adopting}
	if e.otherDaemon.name != "" { // the rest may be the other program's
		ev.Leave = i.host.state.Left()
	}
	e.plan(ev)
	if len(had) == 0 || i.host.later == nil {
		i.host.later = map[netip.Addr]time.Duration{}
	}
	for _, v := range want {
		if a := v.Prefix.Addr(); len(had) > 0 && !had[a] {
			i.host.later[a] = e.now
		}
	}
	i.armExtra(e)
	i.refuse(e, want)
	e.emit(event.Remember{})
}

// release removes everything, also what a killed predecessor may have left behind.
func (i *instance) release(e *Elector) {
	noted := len(i.host.state.Held()) > 0
	if e.otherDaemon.name == "" { // else what it never added may be the other program's
		i.host.state.Inherit(i.things(i.vips())...)
	}
	e.plan(netstate.Want{Owner: &i.host.state})
	i.refuse(e)
	if noted {
		e.emit(event.Remember{})
	}
	i.host.extraAt = never
}

// configureStatic changes the host from what it has of static lines to what it is to have.
func (e *Elector) configureStatic(c *config.Config) {
	var want []netstate.Thing
	for _, a := range c.StaticAddresses {
		a.NoTrack = false // whoever deletes a static address, it is put back
		want = append(want, netstate.Thing{Dev: c.StaticDev(a), Address: a})
	}
	noted := len(e.host.static.Held()) > 0
	e.plan(netstate.Want{Owner: &e.host.static, Things: appendPaths(want, c.StaticRoutes, c.StaticRules)})
	if noted || len(e.host.static.Held()) > 0 {
		e.emit(event.Remember{})
	}
}

// repair puts back addresses that somebody took away, or that went with their interface.
func (e *Elector) repair(was, now event.Link, back bool) {
	if !now.Exists {
		return
	}
	e.host.net.Step(e.now, netstate.Interface{Name: now.Name, Had: addressSet(was.All()),
		Has: addressSet(now.All()), Back: back})
	lost := map[*netstate.Owner]bool{}
	for _, op := range e.host.net.Ready() {
		e.changeAndAnnounce(op)
		for _, o := range op.Lost {
			lost[o] = true
			a, name, what := op.Address.Prefix.Addr().String(), "", "static address "
			if at := slices.IndexFunc(e.instances, func(i *instance) bool { return &i.host.state == o }); at >= 0 {
				name, what = e.instances[at].cfg.Name, ""
			}
			e.countRepair(name, a)
			e.report(event.Entry{Instance: name, Event: event.EventVRRPRepair, Warn: true, Repaired: "address",
				Detail: fmt.Sprintf("%s%s was removed from %s by another program and has been restored",
					what, a,
					now.Name)})
		}
	}
	for _, i := range e.instances {
		if lost[&i.host.state] { // who removed it may have told the others that the owner leaves
			i.step(e, vrrp.Reassert{})
		}
	}
}
