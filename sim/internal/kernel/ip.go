package kernel

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"quorate/sim/wire"
	"quorate/vrrp"
)

// SetFilter configures the packet filter to drop outgoing adverts, all incoming IP packets, or both.
func (k *Kernel) SetFilter(adverts, input bool) { k.dropsVRRP, k.closed = adverts, input }

// Refuse sets the addresses to which packets are dropped (no_accept).
func (k *Kernel) Refuse(addrs []netip.Addr) { k.refused = addrs }

// input is the receive path.
func (k *Kernel) input(n *NIC, frame []byte) {
	f, err := wire.Parse(frame)
	k.inputListeners(n, &f)
	switch {
	case err != nil:
		k.drops[err.Error()]++
	case f.Dst != n.MAC && !f.Dst.Multicast():
		k.drops["other host"]++ // flooded by the switch
	case f.EtherType == wire.EtherARP:
		k.inputARP(n, f.ARP)
	case f.IP.Protocol == wire.ProtoTCP && f.IP.Src == TestSource(f.IP.Dst):
		k.user.SawTest(n, &f) // no host answers a reset
	case f.EtherType == wire.EtherIPv4 && k.ingress(n, &f):
	case f.EtherType == wire.EtherIPv4:
		k.inputIPv4(n, &f)
	case f.EtherType == wire.EtherIPv6 && n.IPv6.IsValid():
		k.inputIPv6(n, &f)
	}
}

// filterInput reports whether an IP packet passes the source check and the firewall, which both run
// before IPVS.
func (k *Kernel) filterInput(n *NIC, f *wire.Frame) bool {
	switch {
	case k.Local(f.IP.Src) || k.Keeps(f.IP.Src):
		k.drops["martian source"]++
	case k.closed:
		k.drops["firewall"]++
		if f.IP.Protocol == wire.ProtoVRRP && n.accepts(f.IP, false) {
			k.user.SawAdvert(n, *f)
		}
	case slices.Contains(k.refused, f.IP.Dst):
		k.drops["no_accept"]++
	case k.Fenced(f.IP.Dst):
		k.drops["fence"]++
	default:
		return true
	}
	return false
}

// inputVRRP reports whether a packet was delivered to a VRRP socket.
func (k *Kernel) inputVRRP(n *NIC, f *wire.Frame) bool {
	ah := f.IP.Protocol == vrrp.ProtocolAH && f.EtherType == wire.EtherIPv4
	if !ah && f.IP.Protocol != wire.ProtoVRRP || !n.accepts(f.IP, ah) ||
		!f.IP.Dst.IsMulticast() && !k.Local(f.IP.Dst) {
		return false
	}
	p := vrrp.Packet{Src: f.IP.Src, Dst: f.IP.Dst, TTL: f.IP.TTL, Payload: f.Payload}
	if ah {
		p.Proto, p.Header = vrrp.ProtocolAH, f.Header
	} else {
		k.user.SawAdvert(n, *f)
	}
	k.user.Advert(n, p)
	return true
}

func (k *Kernel) inputIPv4(n *NIC, f *wire.Frame) {
	if f.IP.Protocol == wire.ProtoTCP {
		k.user.SawSegment(f)
	}
	switch {
	case !k.filterInput(n, f) || k.inputVRRP(n, f):
	case f.IP.Protocol == wire.ProtoIGMP:
		k.inputIGMP(n, f.Payload)
	case f.IP.Dst.IsMulticast(): // a group that the host has not joined
	case f.IP.Protocol == wire.ProtoTCP && k.clusterPort && k.Local(f.IP.Dst) && len(f.Payload) >= 4 &&
		binary.BigEndian.Uint16(f.Payload[2:]) == wire.PortRaft:
		k.inputCluster(f)
	case f.IP.Protocol == wire.ProtoTCP && k.balance(n, f):
	case k.lookup != nil && !k.Local(f.IP.Dst):
		k.transit(f)
	case !k.Local(f.IP.Dst) && !slices.Contains(k.loopback, f.IP.Dst) && !k.Keeps(f.IP.Dst):
		k.drops["not local"]++ // ip_forward is off
	case f.IP.Protocol == wire.ProtoTCP:
		k.inputTCP(n, f)
	case f.IP.Protocol == wire.ProtoICMP:
		k.inputEcho(n, f)
	default:
		k.drops["no such protocol"]++
	}
}

// inputIPv6 has no TCP or IPVS: simulated services are IPv4.
func (k *Kernel) inputIPv6(n *NIC, f *wire.Frame) {
	nd, isND := wire.ParseND(f.IP, f.Payload)
	switch {
	case isND:
		k.inputND(n, f.IP, nd) // even from a host that has our address
	case !k.filterInput(n, f) || k.inputVRRP(n, f):
	case f.IP.Dst.IsMulticast(): // a group that the host has not joined
	case !k.Local(f.IP.Dst) && !k.Keeps(f.IP.Dst):
		k.drops["not local"]++
	case f.IP.Protocol == wire.ProtoICMP6:
		if e, err := wire.ParseEcho6(f.Payload); err != nil {
			k.drops["icmp6: "+err.Error()]++
		} else {
			k.handleEcho(n, f, e)
		}
	default:
		k.drops["no such protocol"]++
	}
}

func (k *Kernel) inputEcho(n *NIC, f *wire.Frame) {
	e, err := wire.ParseEcho(f.Payload)
	switch {
	case errors.Is(err, wire.ErrHeader) && len(k.dials) > 0:
		k.inputRefused(f.Payload, f.IP.Src)
	case err != nil:
		k.drops["icmp: "+err.Error()]++
	default:
		k.handleEcho(n, f, e)
	}
}

func (k *Kernel) handleEcho(n *NIC, f *wire.Frame, e wire.Echo) {
	if e.Type != wire.EchoRequest {
		k.user.EchoReply(n, f.IP.Src, f.Src, e)
		return
	}
	e.Type = wire.EchoReply
	k.sendVia(f.IP.Src, packet{src: f.IP.Dst, echo: e, scope: n})
}

// Ping sends an echo request. Only a link-local IPv6 destination needs a scope.
func (k *Kernel) Ping(dst netip.Addr, scope *NIC, id, seq uint16) {
	k.sendVia(k.nextHop(dst), packet{dst: dst, scope: scope, echo: wire.Echo{Type: wire.EchoRequest, ID: id, Seq: seq}})
}

// PingOn sends an echo request from one NIC, if the destination is on its segment. confirm is MSG_CONFIRM.
func (k *Kernel) PingOn(n *NIC, dst netip.Addr, id uint16, confirm bool) {
	if e := n.neigh[dst]; confirm && e != nil && e.valid() && e.state != neighProbe {
		e.set(k, neighReachable)
	}
	if src := n.Source(dst); src.IsValid() {
		k.resolve(n, dst, packet{src: src, echo: wire.Echo{Type: wire.EchoRequest, ID: id}})
	}
}

// sendVia routes a packet to a neighbour. A packet without a source gets the NIC's address.
func (k *Kernel) sendVia(next netip.Addr, p packet) {
	n := k.route(next)
	if p.scope != nil && next.Is6() && next.IsLinkLocalUnicast() {
		n = p.scope
	}
	if n == nil {
		k.drops["no route"]++
		return
	}
	if !p.src.IsValid() {
		p.src = n.Source(next)
	}
	k.resolve(n, next, p)
}

// SendIP sends an IP packet to a MAC address.
func (k *Kernel) SendIP(n *NIC, to wire.MAC, ip wire.IP, payload []byte) {
	k.ipID++
	ip.ID = k.ipID
	k.Transmit(n, k.net.build.Packet(to, n.MAC, ip, payload))
}

// SendAdvert sends a packet from a VRRP socket. Only a priority-0 advert may have a source address
// that the host does not have.
func (k *Kernel) SendAdvert(n *NIC, p vrrp.Packet) {
	if priority, _ := p.Priority(); !k.Local(p.Src) && priority != vrrp.PriorityStop {
		k.drops["source address is not local"]++
		return
	}
	if dst := k.advertMAC(n, p.Dst); p.Proto == vrrp.ProtocolAH {
		k.ipID++
		k.Transmit(n, k.net.build.Raw(dst, n.MAC, p.Header, p.Payload))
	} else {
		k.SendAdvertTo(n, dst, p)
	}
}

// SendAdvertTo sends an advert to one MAC address.
func (k *Kernel) SendAdvertTo(n *NIC, to wire.MAC, p vrrp.Packet) {
	k.SendIP(n, to, wire.IP{TOS: vrrp.TOS, TTL: p.TTL, Protocol: vrrp.ProtocolNumber, Src: p.Src, Dst: p.Dst},
		p.Payload)
}

// advertMAC returns the MAC address of a multicast group or unicast peer. Peers are resolved long
// before it matters, so ARP is not modelled here. An unknown peer gets an address that no host has.
func (k *Kernel) advertMAC(n *NIC, dst netip.Addr) wire.MAC {
	if dst.IsMulticast() {
		return wire.MulticastMAC(dst)
	}
	for _, o := range k.net.kernels {
		if m := o.nics[n.Segment]; m.Owns(dst) {
			return m.MAC
		}
	}
	return wire.MAC{}
}
