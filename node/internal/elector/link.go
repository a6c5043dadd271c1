package elector

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// link is the state of an interface.
type link struct {
	event.Link
	known        bool // a Link event was seen
	tracker      *vrrp.Tracker
	sockets      []event.Socket               // the last Listen
	notListening map[event.Socket]string      // why sockets cannot be opened, keyed without Tap
	seen         map[netip.Addr]time.Duration // since when it has each address
	sources      []netip.Addr                 // the last Watch
}

// up reports the link state after interface_up_down_delays.
func (l *link) up() bool { return l.Exists && l.tracker.Health() == vrrp.HealthGood }

// has reports whether the interface has an address. l may be nil.
func (l *link) has(a netip.Addr) bool {
	if l == nil {
		return false
	}
	_, ok := l.seen[a]
	return ok
}

// prefixes returns an interface's addresses of both families.
func prefixes(l event.Link) []netip.Prefix { return slices.Concat(l.Addrs, l.Addrs6) }

// delays applies interface_up_down_delays to a link.
func (e *Elector) delays(l *link, list []config.LinkDelay) {
	c := vrrp.TrackerConfig{Kind: vrrp.TrackInterface, Name: l.Name}
	for _, d := range list {
		if d.Iface == l.Name {
			c.UpDelay, c.DownDelay = d.Up, d.Down
		}
	}
	if l.tracker.Reconfigure(c); c.UpDelay+c.DownDelay > 0 {
		e.delayed = append(e.delayed, l)
		return
	}
	if l.known { // a delayed change takes effect now
		l.tracker.Result(e.now, l.Exists && l.Up, event.LinkWord(l.Link))
	}
}

// watch asks for news of an interface, unless it has done so with the same source addresses.
func (e *Elector) watch(name string) {
	l, sources := e.links[name], e.sourcesOn(name)
	if l == nil {
		l = &link{Link: event.Link{Name: name},
			tracker: vrrp.NewTracker(vrrp.TrackerConfig{Kind: vrrp.TrackInterface, Name: name})}
		e.links[name] = l
	} else if slices.Equal(l.sources, sources) {
		return
	}
	l.sources = sources
	e.emit(event.Watch{Interface: name, Sources: sources})
}

func (e *Elector) link(ev event.Link) {
	l := e.links[ev.Name]
	if l == nil {
		return // a late answer to a Watch of an earlier configuration
	}
	was, known := l.Link, l.known
	e.causes.First = !l.known
	l.Link, l.known = ev, true
	l.Addrs, l.Addrs6, l.Lacks = slices.Clone(ev.Addrs), slices.Clone(ev.Addrs6), slices.Clone(ev.Lacks)
	l.Masters, l.Deleted = slices.Clone(ev.Masters), nil
	before := l.seen
	l.seen = make(map[netip.Addr]time.Duration, len(l.Addrs)+len(l.Addrs6))
	for _, p := range prefixes(l.Link) {
		at, known := before[p.Addr()]
		if !known {
			at = e.now
		}
		l.seen[p.Addr()] = at
	}
	if !ev.Exists { // this is never delayed
		l.tracker = vrrp.NewTracker(l.tracker.Config())
	}
	l.tracker.Result(e.now, ev.Exists && ev.Up, event.LinkWord(ev))
	if due, pending := l.tracker.Deadline(); pending && was.Up != ev.Up {
		e.report(event.Entry{Instance: l.Name, Event: event.EventLinkDelayed,
			Detail: fmt.Sprintf("the link %s; VRRP will react in %s unless the link changes back",
				event.LinkWord(ev), due-e.now)})
	}
	e.listen(l)
	for _, name := range l.Masters { // they may have copies of the VIPs
		e.watch(name)
	}
	e.evaluate()
	e.findStrays()
	if was.Exists && ev.Exists && ev.Up && was.MAC != ev.MAC {
		e.announceFrom(ev)
	}
	e.repair(was, ev, known && !was.Exists)
}

// notListening records the state of a socket. An instance without one goes to FAULT, or it would become a
// second master.
func (e *Elector) notListening(ev event.NotListening) {
	l := e.links[ev.Interface]
	if l == nil {
		return
	}
	if l.notListening == nil {
		l.notListening = map[event.Socket]string{}
	}
	ev.Socket.Tap = false // it depends on other interfaces
	l.notListening[ev.Socket] = ev.Why
	e.evaluate()
}

func addressSet(list []netip.Prefix) map[netip.Addr]bool {
	set := make(map[netip.Addr]bool, len(list))
	for _, p := range list {
		set[p.Addr()] = true
	}
	return set
}

// linkSettled reports that a change has lasted for its delay.
func (e *Elector) linkSettled(l *link) {
	en := event.Entry{Instance: l.Name, Event: event.EventLinkDown, Warn: true,
		Detail: "the link " + l.tracker.Detail() + "; VRRP reacts now that the delay " +
			"(interface_up_down_delays) has passed"}
	if l.up() {
		en.Event, en.Warn = event.EventLinkUp, false
	}
	e.report(en)
}

// listen tells the driver which sockets an interface needs, if that has changed.
func (e *Elector) listen(l *link) {
	var want []event.Socket
	tap := slices.ContainsFunc(e.host.vmacs, func(v event.VMAC) bool { return v.Parent == l.Name && v.IPVLAN == "" })
	for _, i := range e.instances {
		s := i.socket()
		s.Tap = s.Group.IsValid() && tap
		if !l.Exists || e.stopped || i.cfg.Interface.V != l.Name {
			continue
		}
		if !slices.Contains(want, s) {
			want = append(want, s)
		}
		for _, d := range i.formats.Others() {
			o := socketOf(d, i.is6())
			if o.Tap = o.Group.IsValid() && tap; !slices.Contains(want, o) {
				want = append(want, o)
			}
		}
	}
	if !slices.Equal(want, l.sockets) {
		l.sockets = want
		e.emit(event.Listen{Interface: l.Name, Close: len(want) == 0, Sockets: want})
	}
}

// socketOf returns the kind of packets that a configuration's adverts are.
func socketOf(c vrrp.Config, ipv6 bool) event.Socket {
	s := event.Socket{IPv6: ipv6, AH: c.AuthType == vrrp.AuthAH}
	if len(c.Peers) == 0 {
		s.Group = cmp.Or(c.McastDst, vrrp.Group(ipv6))
	}
	return s
}

// sourcesOn returns the configured source addresses of the instances on an interface.
func (e *Elector) sourcesOn(iface string) []netip.Addr {
	var list []netip.Addr
	for _, i := range e.instances {
		if set, ok := i.configuredSource(); ok && i.cfg.Interface.V == iface && !i.onIPVLAN() {
			list = append(list, set)
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// source returns the address that an instance sends from: the configured one, or the interface's oldest
// IPv4 or link-local IPv6 address that is not a VIP. The kernel's order decides only between addresses of the
// same age, because it lists a new link-local address first, and peers know this router by its source. If there
// is no other, it is an address owner's own VIP (RFC 9568 6.1).
func (e *Elector) source(i *instance) netip.Addr {
	l := e.links[i.cfg.Interface.V]
	if set, ok := i.configuredSource(); ok {
		if slices.Contains(l.Lacks, set) || i.cfg.TrackSrcIP.V && !l.has(set) {
			return netip.Addr{} // the kernel sends only from its own addresses
		}
		return set
	}
	list := l.Addrs
	if i.is6() {
		list = l.Addrs6
	}
	usable := func(a netip.Addr) bool { return a.Is4() || a.IsLinkLocalUnicast() }
	var oldest netip.Addr
	for _, p := range list {
		older := !oldest.IsValid() || l.seen[p.Addr()] < l.seen[oldest]
		if older && usable(p.Addr()) && !e.isVIP(l.Name, p.Addr()) {
			oldest = p.Addr()
		}
	}
	if oldest.IsValid() {
		return oldest
	}
	for _, p := range list {
		owns := func(o *instance) bool { return o.cfg.Interface.V == l.Name && o.owns(place{l.Name, p.Addr()}) }
		if usable(p.Addr()) && slices.ContainsFunc(e.instances, owns) {
			return p.Addr()
		}
	}
	return netip.Addr{}
}
