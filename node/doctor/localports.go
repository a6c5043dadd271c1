package doctor

import (
	"net/netip"
	"slices"

	"quorate/config"
	"quorate/node/doctor/firewall"
)

// webPorts are taken for a service even if their program listens on every address.
var webPorts = []uint16{80, 443}

// filterLocalPorts checks the ports of a VIP that a program of this host serves.
func (p *patient) filterLocalPorts() {
	p.vips(func(vip netip.Addr, dev string, _ *config.Instance) {
		check := func(t netip.AddrPort, harm Harm, why string) firewall.Fate {
			p.vip, p.service = vip, t
			defer func() { p.vip, p.service = netip.Addr{}, netip.AddrPort{} }()
			return p.admitsClients(harm, clientSYN(dev, t), "client packets to tcp "+t.String(), why)
		}
		for _, t := range p.Config.Cluster.Probes {
			if t.V.Addr() != vip {
				continue
			}
			fate := check(t.V, Critical, "clients cannot reach the program that listens on this port")
			if !fate.Translated && len(fate.Drops) == 0 {
				p.passesReplies(dev, t.V)
			}
			if fate.Translated && !slices.Contains(p.redirected, t.V) {
				p.redirected = append(p.redirected, t.V)
			}
		}
		if p.background { // the other ports never get a critical finding
			return
		}
		likely := p.likelyServices(vip, dev)
		for _, t := range likely {
			check(t, Warning, "clients cannot reach the program that listens on this port. If the VIP's "+
				"service has another port, name that one with vip_probe")
		}
		for _, t := range p.Config.CheckedPorts() { // a check may test a port that is meant to be closed
			if t.Addr() == vip && !slices.Contains(likely, t) {
				check(t, Remark,
					"a built-in check tests this port; if clients use it too, they cannot connect")
			}
		}
	})
}

// passesReplies reports the chains that certainly drop a local program's replies to all clients.
func (p *patient) passesReplies(dev string, t netip.AddrPort) {
	balances := func(v *config.VirtualServer) bool { return v.Addr.V == t.Addr() && v.Port.V == int(t.Port()) }
	if slices.ContainsFunc(p.Config.VirtualServers, balances) {
		return
	}
	p.vip, p.service = t.Addr(), t
	defer func() { p.vip, p.service = netip.Addr{}, netip.AddrPort{} }()
	reply := firewall.Packet{Hook: firewall.Output, Out: dev, Src: t.Addr(), Proto: tcp, SPort: int(t.Port()),
		Flags: "synack", State: "established"}
	p.reportFate(Critical, reply, firewall.Fate{Drops: p.follow(reply).Drops}, "replies from tcp "+t.String(),
		"clients get no answer from the program that listens on this port")
}

// likelyServices guesses the services of a VIP from the listening sockets: those bound to the VIP, and
// those on every address whose port is a web port or has a built-in check.
func (p *patient) likelyServices(vip netip.Addr, dev string) (list []netip.AddrPort) {
	if len(p.Listening) == 0 || p.hasKnownService(vip, dev) {
		return nil
	}
	for _, l := range p.Listening {
		t := netip.AddrPortFrom(vip, l.Port())
		wellKnown := slices.Contains(webPorts, l.Port()) || slices.Contains(p.Config.CheckedPorts(), t)
		likely := l == t || wellKnown && acceptsFor(l, vip)
		if likely && !slices.Contains(list, t) {
			list = append(list, t)
		}
	}
	return list
}

// hasKnownService reports whether the configuration names a service of a VIP, or a NAT rule publishes one.
// The port behind such a rule need not be open.
func (p *patient) hasKnownService(vip netip.Addr, dev string) bool {
	probed := slices.ContainsFunc(p.Config.Cluster.Probes,
		func(t config.Value[netip.AddrPort]) bool { return t.V.Addr() == vip })
	balanced := slices.ContainsFunc(p.Config.VirtualServers,
		func(v *config.VirtualServer) bool { return v.Addr.V == vip })
	return probed || balanced || slices.ContainsFunc(webPorts, func(port uint16) bool {
		return p.follow(clientSYN(dev, netip.AddrPortFrom(vip, port))).Translated
	})
}

// acceptsFor reports whether a listening socket takes connections to an address. One on [::] takes IPv4
// as well, unless it was told not to.
func acceptsFor(socket netip.AddrPort, a netip.Addr) bool {
	coversFamily := socket.Addr().Is6() || a.Is4()
	return socket.Addr() == a || socket.Addr().IsUnspecified() && coversFamily
}
