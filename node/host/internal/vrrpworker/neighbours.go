package vrrpworker

import (
	"net"
	"net/netip"
	"slices"

	"quorate/internal/rules/isolation"
	"quorate/node"
	"quorate/node/host/internal/neighbour"
)

// askNeighbour waits for the answer outside the event loop.
func (w *worker) askNeighbour(a node.AskNeighbour) {
	state, vips := w.iface(a.Interface).state, *w.vips.Load()
	l := neighbour.Link{Interface: net.Interface{Index: state.Index, HardwareAddr: state.Link.MAC[:]},
		IsVIP: func(a netip.Addr) bool { return vips[a] }}
	l.Own = slices.DeleteFunc(slices.Concat(state.Link.Addrs, state.Link.Addrs6),
		func(p netip.Prefix) bool { return vips[p.Addr()] })
	go func() {
		if host, answered := w.neighbours.Ask(l, isolation.Ask(a)); answered {
			w.loop.Post(node.Answered{Interface: a.Interface, Addr: host})
		}
	}()
}
