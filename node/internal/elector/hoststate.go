package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// hostState is the part of the host's network configuration that belongs to no single instance.
type hostState struct {
	net          *netstate.State // what the host should have, and has
	static       netstate.Owner  // static_ipaddress, static_routes and static_rules
	left         []event.Held    // of removed instances, kept for another VRRP daemon
	vmacs        []event.VMAC
	ownVMACs     []event.VMAC // without those that stay only for a keepalived
	refused      []netip.Addr // the last Refuse
	refusedSent  bool
	suspended    string // see event.Suspended
	unprogrammed bool   // see event.Unprogrammed
	resuming     bool   // the suspension ends when the scripts have run
}

// place is an address on an interface. An instance may have one address on several.
type place struct {
	dev  string
	addr netip.Addr
}

func (i *instance) place(v config.Address) place { return place{i.dev(v), v.Prefix.Addr()} }

// isVIP reports whether an address on an interface is a VIP of any instance.
func (e *Elector) isVIP(dev string, a netip.Addr) bool {
	return e.index.vips[config.ScopedOn(a, e.parent(dev))]
}

// instanceHost is an instance's part of the host's network configuration.
type instanceHost struct {
	state netstate.Owner // its addresses, routes and rules
	// own are the VIPs of an address owner (priority 255) that were on the interface before the instance
	// started. They are neither added nor removed.
	own       []place
	later     map[netip.Addr]time.Duration // when VIPs were added to those that were already held
	refused   []netip.Addr                 // for no_accept
	announced time.Duration                // the last announcement
	extraAt   time.Duration                // the next garp_extra_if
	sweepAt   time.Duration                // the next search for stray VIPs
}

// plan steps the host's network state and queues the resulting changes.
func (e *Elector) plan(ev netstate.Event) {
	e.host.net.Step(e.now, ev)
	for _, op := range e.host.net.Ready() {
		e.emit(event.Change{Op: op})
	}
}

// retryChanges repeats failed changes. A VIP that is added only now is announced again.
func (e *Elector) retryChanges() {
	e.causes.Timer(e.now)
	e.host.net.Step(e.now, netstate.Tick{})
	for _, op := range e.host.net.Ready() {
		e.changeAndAnnounce(op)
	}
}

func (e *Elector) changeAndAnnounce(op *netstate.Op) {
	e.emit(event.Change{Op: op})
	if a := op.Address.Prefix.Addr(); e.isVIP(op.Dev, a) && !op.Remove { // not for static addresses
		e.emit(event.SendARP{Interface: op.Dev, Addr: a})
	}
}

// things returns the given addresses with the instance's routes and rules.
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

// addresses returns the addresses in list.
func addresses(list []netstate.Thing) []config.Address {
	var out []config.Address
	for _, t := range list {
		if t.Kind() == netstate.Address {
			out = append(out, t.Address)
		}
	}
	return out
}

// added returns the addresses that the instance has added.
func (i *instance) added() map[place]bool {
	out := map[place]bool{}
	for _, t := range i.host.state.Wanted() {
		if t.Kind() == netstate.Address {
			out[place{t.Dev, t.Address.Prefix.Addr()}] = true
		}
	}
	return out
}

// acquire adds what the instance has configured, and removes what it no longer has.
func (i *instance) acquire(e *Elector) {
	want, had := i.vips(), i.added()
	i.refuse(e, want, addresses(i.host.state.Held()))
	ev := netstate.Want{Owner: &i.host.state, Things: i.things(want), Adopt: i.start.adopting}
	if e.otherDaemon.name != "" { // the rest may belong to the other daemon
		ev.Leave = i.host.state.Left()
	}
	e.plan(ev)
	if len(had) == 0 || i.host.later == nil {
		i.host.later = map[netip.Addr]time.Duration{}
	}
	for _, v := range want {
		if len(had) > 0 && !had[i.place(v)] {
			i.host.later[v.Prefix.Addr()] = e.now
		}
	}
	i.armExtra(e)
	i.refuse(e, want)
	e.emit(event.Remember{})
}

// release removes everything, including what a killed worker may have left.
func (i *instance) release(e *Elector) {
	noted := len(i.host.state.Held()) > 0
	if e.otherDaemon.name == "" { // otherwise it may belong to the other daemon
		i.host.state.Inherit(i.things(i.vips())...)
	}
	e.plan(netstate.Want{Owner: &i.host.state})
	i.refuse(e)
	if noted {
		e.emit(event.Remember{})
	}
	i.host.extraAt = never
}

// configureStatic applies the static addresses, routes and rules.
func (e *Elector) configureStatic(c *config.Config) {
	var want []netstate.Thing
	for _, a := range c.StaticAddresses {
		a.NoTrack = false // a deleted static address is always restored
		want = append(want, netstate.Thing{Dev: c.StaticDev(a), Address: a})
	}
	noted := len(e.host.static.Held()) > 0
	e.plan(netstate.Want{Owner: &e.host.static, Things: appendPaths(want, c.StaticRoutes, c.StaticRules)})
	if noted || len(e.host.static.Held()) > 0 {
		e.emit(event.Remember{})
	}
}

// repair restores addresses that another program removed, or that disappeared with their interface.
func (e *Elector) repair(was, now event.Link, back bool) {
	if !now.Exists {
		return
	}
	had := addressSet(append(prefixes(was), now.Deleted...))
	e.host.net.Step(e.now, netstate.Interface{Name: now.Name, Had: had, Has: addressSet(prefixes(now)), Back: back})
	lost := map[*netstate.Owner]bool{}
	for _, op := range e.host.net.Ready() {
		e.changeAndAnnounce(op)
		for _, o := range op.Lost {
			lost[o] = true
			a, name, what := op.Address.Prefix.Addr(), "", "static address "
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
		if lost[&i.host.state] { // that program may also have sent priority 0
			i.step(e, vrrp.Reassert{})
		}
	}
}

// accepts reports whether the master takes packets for the VIPs (Accept_Mode, RFC 9568 6.1). An address
// owner always does.
func (i *instance) accepts() bool {
	return i.cfg.Accept.V || i.cfg.Priority.V == vrrp.PriorityOwner
}

// refuse records which of the instance's addresses are, or may be, on the host.
func (i *instance) refuse(e *Elector, held ...[]config.Address) {
	i.host.refused = nil
	if !i.accepts() {
		i.host.refused = admission.Addrs(slices.Concat(held...))
	}
	e.refuse(false)
}

// refuse sends the addresses of all instances to the driver, if they have changed or always is set.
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

// refuseInherited keeps dropping packets for the addresses of the previous worker, until they are removed
// or adopted.
func (e *Elector) refuseInherited() {
	any := false
	for _, i := range e.instances {
		any = any || !i.accepts()
		if !i.started {
			i.refuse(e, addresses(i.host.state.Left()))
		}
	}
	if any && !e.host.refusedSent {
		e.refuse(true) // clears what an earlier worker left in the firewall
	}
}

// contains reports whether list has an IP address, with any prefix length.
func contains(list []config.Address, a netip.Addr) bool {
	return slices.ContainsFunc(list, func(v config.Address) bool { return v.Prefix.Addr() == a })
}
