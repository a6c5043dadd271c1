package kernel

import (
	"net/netip"
	"slices"
	"time"

	"quorate/sim/wire"
)

// Gateway returns the gateway on a card, if any.
func (k *Kernel) Gateway(n *NIC) (a netip.Addr) {
	if n.Base.Contains(k.gateway) {
		return k.gateway
	}
	return a
}

// Solicit sends an ARP request past the neighbour table, and calls answered if a reply arrives before the
// next one.
func (k *Kernel) Solicit(n *NIC, a netip.Addr, answered func()) {
	n.solicited, n.answered = a, answered
	k.Transmit(n, k.net.build.ARP(wire.Broadcast, n.MAC,
		wire.ARP{Op: wire.ARPRequest, SenderMAC: n.MAC, SenderIP: n.Base.Addr(), TargetIP: a}))
}

// listener is a packet socket that waits for one frame.
type listener struct {
	card  *NIC
	vips  []netip.Addr
	until time.Duration
	heard func()
}

// Await calls heard if a frame arrives on a card in time, or a packet for a VIP on any other.
func (k *Kernel) Await(n *NIC, vips []netip.Addr, wait time.Duration, heard func()) {
	k.listeners = append(slices.DeleteFunc(k.listeners, func(l listener) bool { return l.card == n }),
		listener{n, vips, k.Mono() + wait, heard})
}

func (k *Kernel) inputListeners(n *NIC, f *wire.Frame) {
	if f.Dst != n.MAC && f.Dst != wire.Broadcast {
		return
	}
	waiting := k.listeners
	k.listeners = nil
	for _, l := range waiting {
		switch {
		case k.Mono() > l.until:
		case l.card == n || slices.Contains(l.vips, f.IP.Dst):
			l.heard()
		default:
			k.listeners = append(k.listeners, l)
		}
	}
}
