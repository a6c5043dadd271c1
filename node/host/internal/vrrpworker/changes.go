package vrrpworker

import (
	"net"
	"net/netip"
	"slices"

	"quorate/node"
	"quorate/node/host/rtnetlink"
	"quorate/node/netstate"
)

// index returns an interface's index, or 0 if it does not exist.
func (w *worker) index(name string) int {
	if n := w.iface(name).state; n.Index != 0 {
		return n.Index
	}
	if i, err := net.InterfaceByName(name); err == nil {
		return i.Index
	}
	return 0
}

// renamedIndex returns the index of the interface that last had this name, if it still exists under
// another name, or 0.
func (w *worker) renamedIndex(name string) int {
	was := w.iface(name).lastIndex
	if was == 0 {
		return 0
	}
	if i, err := net.InterfaceByIndex(was); err != nil || i.Name == name {
		return 0
	}
	return was
}

// change queues the addition or removal of an address, route or rule.
func (w *worker) change(op *netstate.Op) {
	index := 0
	if op.Kind() != netstate.Address {
		w.watchPaths()
	} else if index = w.index(op.Dev); index == 0 && op.Remove {
		index = w.renamedIndex(op.Dev) // a renamed interface still has the address
	}
	if op.Foreign && hasSecondaries(w.iface(op.Dev).state.Link.Addrs, op.Address.Prefix) {
		s := rtnetlink.PromoteSecondaries(op.Dev)
		err := s.Set()
		if w.report.SetError(s.Name(), err); err != nil {
			return // the removal would take the host off the network
		}
	}
	if op.Remove {
		w.noteRoutes()
		defer w.keepRoutes()
	}
	if op.Remove && op.Kind() == netstate.Address {
		w.bridge(op.Address.Prefix.Addr(), op.Dev)
	}
	w.install.Change(rtnetlink.Change{Op: op, Index: index})
	if !op.Remove && op.Kind() == netstate.Address {
		w.unbridge(op.Address.Prefix.Addr())
	}
}

// hasSecondaries reports whether p is the first of several IPv4 addresses in its subnet. By default the
// kernel deletes the others with it.
func hasSecondaries(addrs []netip.Prefix, p netip.Prefix) bool {
	inSubnet := func(o netip.Prefix) bool { return o.Masked() == p.Masked() }
	at := slices.IndexFunc(addrs, inSubnet)
	return at >= 0 && addrs[at] == p && slices.ContainsFunc(addrs[at+1:], inSubnet)
}

// changeDone passes an unexpected result of a change to the machine.
func (w *worker) changeDone(r rtnetlink.ChangeResult) {
	w.report.SetError(r.Op.Thing.String(), r.Err)
	switch {
	case r.Err != nil:
		w.loop.Step(node.ChangeFailed{Change: node.Change{Op: r.Op}})
	case r.Missing:
		w.loop.Step(node.Missing{Change: node.Change{Op: r.Op}})
	}
}

// pathsChanged makes the machine verify its routes and rules, if it has any.
func (w *worker) pathsChanged() {
	if w.paths != nil {
		w.loop.Step(node.PathsChanged{})
	}
}

// watchPaths starts watching for deleted routes and rules on first use.
func (w *worker) watchPaths() {
	if w.paths != nil {
		return
	}
	w.paths = rtnetlink.NewPathWatch(w.loop.Post)
	go w.paths.Run(w.loop.Context())
}

// sendFrame queues an announcement or a probe with send. It skips interfaces without a MAC address,
// such as lo and tunnels.
func (w *worker) sendFrame(send func(rtnetlink.Location), dev string, a netip.Addr) {
	if s := w.iface(dev).state; s.Index != 0 && s.Link.MAC != [6]byte{} {
		send(rtnetlink.Location{Key: rtnetlink.HostAddress{Dev: dev, Addr: a}, Segment: w.vmacs.segment(dev),
			Index: s.Index, Mac: s.Link.MAC})
	}
}
