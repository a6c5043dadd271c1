package kernel

import (
	"quorate/sim/wire"
)

// solicit6 is solicit for IPv6. An incomplete entry is resolved through the solicited-node group
// (RFC 4861 7.2.2).
func (k *Kernel) solicit6(n *NIC, e *neighbour) {
	group := wire.SolicitedNode(e.addr)
	to, dst := group, wire.MulticastMAC(group)
	if e.state == neighProbe {
		to, dst = e.addr, e.mac
	}
	k.Transmit(n, k.net.build.ND(dst, n.MAC, n.Source(e.addr), to, wire.ND{Target: e.addr, MAC: n.MAC}))
	k.neighTimer(n, e, neighRetransTime)
}

// inputND answers solicitations for local addresses, and learns as Linux does (net/ipv6/ndisc.c): a
// solicitation for this host creates an entry, and an advertisement only updates one. There is no
// locktime.
func (k *Kernel) inputND(n *NIC, ip wire.IP, nd wire.ND) {
	if nd.Advertise {
		k.inputNA(n, nd)
		return
	}
	if !n.Has(nd.Target) || k.Fenced(nd.Target) || k.Local(ip.Src) {
		return
	}
	if ip.Src.IsUnspecified() { // duplicate address detection
		k.Announce(n, nd.Target)
		return
	}
	if nd.MAC != (wire.MAC{}) {
		k.learn(n, n.entry(ip.Src), nd.MAC, neighStale)
	}
	k.Transmit(n, k.net.build.ND(nd.MAC, n.MAC, nd.Target, ip.Src,
		wire.ND{Advertise: true, Solicited: true, Override: true, Target: nd.Target, MAC: n.MAC}))
}

// inputNA implements the table in RFC 4861, appendix C.
func (k *Kernel) inputNA(n *NIC, nd wire.ND) {
	if k.Local(nd.Target) {
		k.drops["nd: local address announced by another host"]++
	}
	if !nd.Solicited {
		k.inputAnnouncement(nd.Target)
	}
	k.user.Claimed(n, nd.Target, nd.MAC, "neighbour advertisement")
	e := n.neigh[nd.Target]
	if e == nil || k.Local(nd.Target) || nd.MAC == (wire.MAC{}) {
		return
	}
	switch {
	case e.valid() && e.mac != nd.MAC && !nd.Override:
		if e.state == neighReachable {
			e.set(k, neighStale)
		}
	case nd.Solicited:
		k.learn(n, e, nd.MAC, neighReachable)
	default:
		k.learn(n, e, nd.MAC, neighStale)
	}
}
