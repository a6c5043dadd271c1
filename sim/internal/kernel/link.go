package kernel

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/netstate"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
)

// Interface is the fixed configuration of a NIC.
type Interface struct {
	Name string
	MAC  wire.MAC
	Base netip.Prefix // the primary IPv4 address
	IPv6 netip.Prefix // invalid in a network without IPv6
	More []netip.Prefix
}

// Own returns the addresses that the interface has after boot.
func (i Interface) Own() []netip.Prefix {
	own := []netip.Prefix{i.Base}
	if i.IPv6.IsValid() {
		own = append(own, i.IPv6, netip.PrefixFrom(i.MAC.LinkLocal(), 64))
	}
	return append(own, i.More...)
}

// NIC is a network interface with the state that Linux keeps for it.
type NIC struct {
	Interface
	Segment int

	k         *Kernel
	lan       *wire.LAN
	port      int
	up        bool // carrier
	own       []netip.Prefix
	addrs     []netip.Prefix
	listening bool          // VRRP sockets are open
	sockets   []node.Socket // if empty, every advert is accepted
	neigh     map[netip.Addr]*neighbour
	solicited netip.Addr // see Solicit
	answered  func()
	unblock   sched.Alarm // ends the block by spanning tree
}

// NICs returns the host's NICs, by segment.
func (k *Kernel) NICs() []*NIC { return k.nics }

// NIC returns the NIC with a name, or nil.
func (k *Kernel) NIC(name string) *NIC {
	for _, n := range k.nics {
		if n.Name == name {
			return n
		}
	}
	return nil
}

// route returns the first NIC whose subnets contain an address, or nil.
func (k *Kernel) route(to netip.Addr) *NIC {
	for _, n := range k.nics {
		if n.Source(to).IsValid() {
			return n
		}
	}
	return nil
}

// Host is the name of the NIC's host.
func (n *NIC) Host() string { return n.k.name }

// Index numbers all NICs of the network, host by host.
func (n *NIC) Index() int { return n.port*len(n.k.nics) + n.Segment }

// Up reports whether the NIC has carrier.
func (n *NIC) Up() bool { return n.up }

// Owns reports whether the NIC has an address after boot.
func (n *NIC) Owns(a netip.Addr) bool {
	return slices.ContainsFunc(n.own, func(p netip.Prefix) bool { return p.Addr() == a })
}

// Source returns the source address for a destination on the NIC's segment. It is invalid for other
// destinations.
func (n *NIC) Source(to netip.Addr) netip.Addr {
	for _, p := range n.own {
		if p.Contains(to) {
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// Has reports whether the NIC has an address now.
func (n *NIC) Has(a netip.Addr) bool {
	return slices.ContainsFunc(n.addrs, func(p netip.Prefix) bool { return p.Addr() == a })
}

// add adds an address and reports whether it was new. Linux lists primary addresses before
// secondary ones, which are those in the subnet of a primary (inet_insert_ifa).
func (n *NIC) add(p netip.Prefix) bool {
	if slices.Contains(n.addrs, p) {
		return false
	}
	primaries := 0
	for i, q := range n.addrs {
		if !slices.ContainsFunc(n.addrs[:i], func(r netip.Prefix) bool { return r.Masked() == q.Masked() }) {
			primaries = i + 1
		}
	}
	if slices.ContainsFunc(n.addrs, func(q netip.Prefix) bool { return q.Masked() == p.Masked() }) {
		n.addrs = append(n.addrs, p)
	} else {
		n.addrs = slices.Insert(n.addrs, primaries, p)
	}
	return true
}

// remove removes an address and reports whether the NIC had it.
func (n *NIC) remove(p netip.Prefix) bool {
	i := slices.Index(n.addrs, p)
	if i < 0 {
		return false
	}
	n.addrs = slices.Delete(slices.Clone(n.addrs), i, i+1)
	return true
}

// SetCarrier connects or disconnects the cable of a NIC.
func (k *Kernel) SetCarrier(n *NIC, up bool) {
	n.up = up
	n.lan.SetUp(n.port, up && k.on)
	if up && k.on {
		k.blockPort(n)
	}
	k.net.changed()
}

// blockPort blocks the switch port of a NIC that just got carrier, for as long as spanning tree
// needs.
func (k *Kernel) blockPort(n *NIC) {
	n.unblock.Stop()
	n.lan.SetBlocked(n.port, k.net.STP > 0)
	if k.net.STP == 0 {
		return
	}
	k.net.sched.SetAlarm(&n.unblock, k.now()+k.net.STP, func() {
		n.lan.SetBlocked(n.port, false)
		k.net.Disturbed = k.now()
		k.net.changed()
	})
}

// SetOneWay makes the switch port of a NIC drop all frames to it (noRX), from it (noTX), or neither.
func (k *Kernel) SetOneWay(n *NIC, noRX, noTX bool) {
	n.lan.SetHalf(n.port, noRX, noTX)
	k.net.changed()
}

// PausePort makes the switch port of a NIC drop all frames for d.
func (k *Kernel) PausePort(n *NIC, d time.Duration) {
	resume := n.lan.PausePort(n.port)
	k.net.changed()
	k.net.sched.After(d, func() {
		resume()
		k.net.Disturbed = k.now()
		k.net.changed()
	})
}

// AddAddress adds an address to a NIC and reports whether it was new.
func (k *Kernel) AddAddress(n *NIC, a config.Address) bool {
	if !n.add(a.Prefix) {
		return false
	}
	k.log(ipAddr("add", a, n.Name))
	k.addressesChanged(n)
	return true
}

// RemoveAddress removes an address from a NIC and reports whether the NIC had it.
func (k *Kernel) RemoveAddress(n *NIC, a config.Address) bool {
	if !n.remove(a.Prefix) {
		return false
	}
	k.log(ipAddr("del", a, n.Name))
	k.addressesChanged(n)
	return true
}

// FlushAddresses removes all addresses from a NIC, and restores the host's own after d.
func (k *Kernel) FlushAddresses(n *NIC, d time.Duration) {
	n.addrs = nil
	k.log("ip addr flush dev " + n.Name)
	k.addressesChanged(n)
	k.After(d, func() {
		restored := false
		for _, p := range n.own {
			if k.on && n.add(p) {
				restored = true
				k.log(ipAddr("add", config.Address{Prefix: p}, n.Name))
			}
		}
		if restored {
			k.net.Disturbed = k.now()
			k.addressesChanged(n)
		}
	})
}

func (k *Kernel) addressesChanged(n *NIC) {
	k.pruneFence()
	k.user.AddressesChanged(n, k.dropRoutes())
}

// ipAddr formats an address change as an ip command.
func ipAddr(verb string, a config.Address, dev string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "ip addr %s %v", verb, a.Prefix)
	if verb == "add" && a.Broadcast != "" {
		fmt.Fprintf(&b, " broadcast %s", a.Broadcast)
	}
	fmt.Fprintf(&b, " dev %s", dev)
	if verb == "add" {
		if a.Scope != "" {
			fmt.Fprintf(&b, " scope %s", a.Scope)
		}
		if a.Label != "" {
			fmt.Fprintf(&b, " label %s", a.Label)
		}
	}
	return b.String()
}

// Apply adds or removes an address, route or rule. It fails if the interface, or a route's source
// address, is missing. addedPath reports that a route or rule was new.
func (k *Kernel) Apply(op *netstate.Op) (addedPath, ok bool) {
	if op.Kind() == netstate.Address {
		switch n := k.NIC(op.Dev); {
		case n == nil:
			return false, op.Remove
		case op.Remove:
			k.RemoveAddress(n, op.Address)
		default:
			k.AddAddress(n, op.Address)
		}
		return false, true
	}
	at := slices.IndexFunc(k.paths, op.SameAs)
	switch r := op.Route; {
	case op.Remove && at < 0, !op.Remove && at >= 0:
		return false, true
	case op.Remove:
		k.paths = slices.Delete(k.paths, at, at+1)
	case r != nil && (r.Dev != "" && k.NIC(r.Dev) == nil || r.Src.IsValid() && !k.Local(r.Src)):
		return false, false
	default:
		k.paths = append(k.paths, op.Thing)
	}
	k.log(op.String())
	return !op.Remove, true
}

// dropRoutes removes the routes whose source address is gone, as Linux does.
func (k *Kernel) dropRoutes() (dropped bool) {
	before := len(k.paths)
	k.paths = slices.DeleteFunc(k.paths, func(t netstate.Thing) bool {
		return t.Route != nil && t.Route.Src.IsValid() && !k.Local(t.Route.Src)
	})
	return len(k.paths) < before
}
