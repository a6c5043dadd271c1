package elector

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// strayAfter is how long a VIP may be on a host that is not its master, since removal takes a moment.
const strayAfter = 3 * time.Second

// stray is a VIP that an operator or another program added to a host that is not its owner. The host
// answers for it and takes client traffic.
//
// Only interfaces that answer on the VIP's segment are searched. On any other the address may be there on
// purpose, as on the loopback or dummy interface of a real server.
type stray struct {
	prefix netip.Prefix
	link   *link
	// port, if not nil, is the VIP's interface, which has become a port of link. The stray is then a copy:
	// network plug-ins move all addresses of an interface to their bridge.
	port  *link
	since time.Duration
}

func (s stray) String() string { return s.prefix.Addr().String() + " on " + s.link.Name }

// portNote is the remedy for an interface that has become a port of a bridge or bond, or "".
func (l *link) portNote() string {
	if len(l.Masters) == 0 {
		return ""
	}
	return fmt.Sprintf("; %[1]s is a port of %[2]s, so replace %[1]s with %[2]s in the configuration",
		l.Name, l.Masters[len(l.Masters)-1])
}

// bridged reports whether the instance's interface has become a port of a bridge or bond that has taken over
// its addresses. The port may keep them too, but it receives no adverts any more.
func (i *instance) bridged(e *Elector) bool {
	port := e.links[i.cfg.Interface.V]
	return slices.ContainsFunc(port.Masters, func(name string) bool {
		return slices.ContainsFunc(prefixes(port.Link),
			func(p netip.Prefix) bool { return e.links[name].has(p.Addr()) && !i.lists(p.Addr()) })
	})
}

// holders yields the interfaces that have a VIP and answer for it, each with stray.port. It must be cheap,
// even for thousands of VIPs.
func (i *instance) holders(e *Elector, v config.Address) iter.Seq2[*link, *link] {
	return func(yield func(l, port *link) bool) {
		a, parent := v.Prefix.Addr(), i.cfg.DevOf(v)
		devs := []string{i.dev(v), parent, i.cfg.Interface.V}
		if a.IsLinkLocalUnicast() { // on another link it is another address
			devs = devs[:2]
		}
		for _, dev := range slices.Compact(devs) {
			if l := e.links[dev]; l.has(a) && !yield(l, nil) {
				return
			}
		}
		if port := e.links[parent]; port != nil {
			for _, name := range port.Masters {
				if l := e.links[name]; l.has(a) && !yield(l, port) {
					return
				}
			}
		}
	}
}

// strays lists the stray VIPs of an instance. Those of a master are copies that it has yet to remove.
func (i *instance) strays(e *Elector) (list []stray) {
	if !i.started || i.otherIsMaster(e) {
		return nil
	}
	for _, v := range i.all {
		a := v.Prefix.Addr()
		for l, port := range i.holders(e, v) {
			if i.owns(i.place(v)) || e.wants(l.Name, a) || port == nil && i.m.State() == vrrp.Master {
				continue
			}
			all := prefixes(l.Link)
			p := all[slices.IndexFunc(all, func(p netip.Prefix) bool { return p.Addr() == a })]
			list = append(list, stray{p, l, port, max(l.seen[a], i.last.at)})
		}
	}
	return list
}

// wants reports whether another instance or static_ipaddress has put an address on an interface.
func (e *Elector) wants(dev string, a netip.Addr) bool {
	return e.index.common[a] && slices.ContainsFunc(e.instances, func(o *instance) bool { return o.holds(dev, a) }) ||
		slices.ContainsFunc(e.host.static.Wanted(),
			func(t netstate.Thing) bool { return t.Dev == dev && t.Address.Prefix.Addr() == a })
}

// strayCondition reports the stray VIPs that have lasted.
func (i *instance) strayCondition(e *Elector, now time.Duration) (c event.Condition, is bool) {
	c = event.Condition{Kind: event.EventVRRPStray, Subject: i.cfg.Name, Critical: true}
	if i.m.State() == vrrp.Master {
		return c, false
	}
	var what, todo []string
	note := ""
	for _, s := range i.strays(e) {
		if now-s.since < strayAfter {
			continue
		}
		what = append(what, s.String())
		todo = append(todo, fmt.Sprintf("ip addr del %v dev %s", s.prefix, shellescape.Quote(s.link.Name)))
		c.SinceAt, c.MAC = s.since, MAC(s.link.MAC)
		if s.port != nil {
			note = s.port.portNote()
		}
	}
	if len(what) == 0 {
		return c, false
	}
	c.Text = "this director is not the owner, but it intercepts client traffic because it has " +
		strings.Join(what, ", ") + note
	c.Todo = strings.Join(todo, "; ")
	return c, true
}

// present reports whether any of the instance's VIPs is on the host.
func (i *instance) present(e *Elector) bool {
	for _, v := range i.all {
		for range i.holders(e, v) {
			return true
		}
	}
	return false
}

// findStrays runs when an interface changes.
func (e *Elector) findStrays() {
	for _, i := range e.instances {
		if i.host.sweepAt == never && (i.m.State() == vrrp.Backup || i.m.State() == vrrp.Fault) && i.present(e) {
			i.host.sweepAt = e.now + strayAfter
			i.updateDue(e)
		}
	}
}

// sweep removes stray VIPs if another master is heard. Without one they are all that serves the clients,
// for example after a network plug-in has put every director into FAULT.
func (i *instance) sweep(e *Elector) {
	if i.host.sweepAt > e.now {
		return
	}
	i.host.sweepAt = never
	if i.m.State() == vrrp.Master || len(i.strays(e)) == 0 {
		return
	}
	i.host.sweepAt = e.now + strayAfter // in case one returns, or is too recent
	if i.m.State() == vrrp.Fault {
		e.emit(event.RefreshHeard{Interface: i.cfg.Interface.V}) // see ownerHeard
	}
	if i.m.State() != vrrp.Backup || !i.owner().IsValid() {
		return
	}
	i.removeStrays(e, "the owner is "+i.owner().String())
}

// ownerHeard removes stray VIPs when the monitor sees an advert for them. An instance in FAULT follows no
// election, and the VRRP socket of a bridge port receives nothing.
func (i *instance) ownerHeard(e *Elector, ev event.Heard) {
	if i.host.sweepAt == never || i.m.State() == vrrp.Master || ev.Priority == vrrp.PriorityStop ||
		ev.Src == i.source || len(ev.VIPs) == 0 ||
		slices.ContainsFunc(ev.VIPs, func(a netip.Addr) bool { return !i.lists(a) }) {
		return
	}
	i.removeStrays(e, "the owner is "+ev.Src.String())
}

// removeCopies runs when the daemon stops, which is a master's last chance to keep its copies from
// competing with the next owner.
func (i *instance) removeCopies(e *Elector) {
	if i.m.State() == vrrp.Master {
		i.removeStrays(e, "clusterd is stopping")
	}
}

// removeStrays removes the stray VIPs that have lasted, and copies at once. It leaves those that may belong
// to another VRRP daemon, and the copies of an address owner (priority 255): they may be the host's own
// addresses.
func (i *instance) removeStrays(e *Elector, why string) {
	if e.otherDaemon.name != "" {
		return
	}
	var nobody netstate.Owner
	var what []string
	for _, s := range i.strays(e) {
		if s.port == nil && e.now-s.since >= strayAfter || s.port != nil && i.cfg.Priority.V != vrrp.PriorityOwner {
			nobody.Inherit(netstate.Thing{Dev: s.link.Name, Address: config.Address{Prefix: s.prefix}})
			what = append(what, s.String())
		}
	}
	if len(what) == 0 {
		return
	}
	e.host.net.Step(e.now, netstate.Want{Owner: &nobody})
	for _, op := range e.host.net.Ready() {
		op.Foreign = op.Remove
		e.emit(event.Change{Op: op})
	}
	if more, ok := i.limit.allows(e.now, subject{kind: "stray"}); ok {
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPStray, Warn: true,
			Repaired: netstate.Address.String(),
			Detail:   fmt.Sprintf("removed stray VIP %s from this host; %s%s", strings.Join(what, ", "), why, more)})
	}
}
