package kernel

import (
	"net/netip"
	"slices"

	"quorate/sim/wire"
)

// SetGateway sets the IPv4 default route.
func (k *Kernel) SetGateway(a netip.Addr) { k.gateway = a }

// nextHop returns the neighbour through which a destination is reached.
func (k *Kernel) nextHop(dst netip.Addr) netip.Addr {
	if k.gateway.IsValid() && dst.Is4() && k.route(dst) == nil {
		return k.gateway
	}
	return dst
}

// NextHop returns the neighbour through which a destination is reached, and its NIC or nil.
func (k *Kernel) NextHop(dst netip.Addr) (*NIC, netip.Addr) {
	hop := k.nextHop(dst)
	return k.route(hop), hop
}

// SetForwarding makes the host a router on the first segment. lookup returns the next hop, or nil. Its ports
// are empty unless the packet is TCP.
func (k *Kernel) SetForwarding(lookup func(src, dst netip.Addr, ports []byte) *Kernel) {
	k.lookup = lookup
}

// transit forwards a packet for another host. The router knows the MAC addresses of its BGP peers.
func (k *Kernel) transit(f *wire.Frame) {
	var ports []byte
	if f.IP.Protocol == wire.ProtoTCP {
		ports = f.Payload[:min(4, len(f.Payload))]
	}
	next := k.lookup(f.IP.Src, f.IP.Dst, ports)
	if next == nil {
		k.drops["no route"]++
		return
	}
	f.IP.TTL--
	k.SendIP(k.nics[0], next.nics[0].MAC, f.IP, f.Payload)
}

// SetLocalRoutes replaces the addresses that are local without being on an interface.
func (k *Kernel) SetLocalRoutes(list []netip.Addr) {
	for _, a := range list {
		if !slices.Contains(k.localRoutes, a) {
			k.log("ip route add local " + a.String() + " dev lo")
		}
	}
	for _, a := range k.localRoutes {
		if !slices.Contains(list, a) {
			k.log("ip route del local " + a.String() + " dev lo")
		}
	}
	k.localRoutes = list
}
