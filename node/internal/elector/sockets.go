package elector

import (
	"net/netip"
	"slices"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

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

// socketOf is the kind of packets that adverts of a configuration are.
func socketOf(c vrrp.Config, ipv6 bool) event.Socket {
	s := event.Socket{IPv6: ipv6, AH: c.AuthType == vrrp.AuthAH}
	if len(c.Peers) == 0 {
		if s.Group = c.McastDst; !s.Group.IsValid() {
			s.Group = vrrp.Group(ipv6)
		}
	}
	return s
}

// sourcesOn are the source addresses that the file names for instances on an interface.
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

// source is the address an instance sends from: the configured one, else the primary IPv4 address
// of the interface, which is the first that is no VIP of ours, or its link-local IPv6 address.
// After a takeover the kernel may list a VIP first if the primary was removed and added again.
// Where there is none but the one an address owner (priority 255) has of its own, it is that one
// (RFC 9568 6.1).
func (e *Elector) source(i *instance) netip.Addr {
	l := e.links[i.cfg.Interface.V]
	if set, ok := i.configuredSource(); ok {
		if slices.Contains(l.Lacks, set) || i.cfg.TrackSrcIP.V && !addressSet(l.All())[set] {
			return netip.Addr{} // the kernel sends from no address that is not its own
		}
		return set
	}
	list := l.Addrs
	if i.is6() {
		list = l.Addrs6
	}
	usable := func(a netip.Addr) bool { return a.Is4() || a.IsLinkLocalUnicast() }
	for _, p := range list {
		if usable(p.Addr()) && !e.index.vips[p.Addr()] {
			return p.Addr()
		}
	}
	for _, p := range list {
		owns := func(o *instance) bool { return o.cfg.Interface.V == l.Name && o.owns(p.Addr()) }
		if usable(p.Addr()) && slices.ContainsFunc(e.instances, owns) {
			return p.Addr()
		}
	}
	return netip.Addr{}
}
