package vrrpworker

import (
	"net"
	"net/netip"
	"slices"

	"quorate/node"
	"quorate/node/host/internal/neighbour"
)

func (w *worker) neighbourLink(name string) neighbour.Link {
	state, vips := w.iface(name).state, *w.vips.Load()
	own := slices.DeleteFunc(slices.Concat(state.Link.Addrs, state.Link.Addrs6),
		func(p netip.Prefix) bool { return vips[p.Addr()] })
	return neighbour.Link{Interface: net.Interface{Index: state.Index, HardwareAddr: state.Link.MAC[:]}, Own: own}
}

// askNeighbour waits for a packet outside the event loop.
func (w *worker) askNeighbour(a node.AskNeighbour) {
	l := w.neighbourLink(a.Interface)
	provoke := func() {
		if !a.Addr.IsValid() {
			a.Addr = l.Gateway(netip.Addr{}, a.VIPs[0].Is6())
		}
		l.Misses(a.Addr)
	}
	go l.Listen(a.VIPs, a.For, provoke, func(elsewhere bool) {
		w.loop.Post(node.Answered{Interface: a.Interface, Elsewhere: elsewhere})
	})
}

// askGateway waits for the answer outside the event loop.
func (w *worker) askGateway(a node.AskGateway) {
	l := w.neighbourLink(a.Interface)
	go func() {
		if !l.Misses(l.Gateway(a.VIP, a.VIP.Is6())) {
			w.loop.Post(node.GatewayAnswered(a))
		}
	}()
}
