package event

import "net/netip"

// Present lists the addresses of WatchAddresses that this host has. It is sent at once and on every
// change.
type Present struct{ Addrs []netip.Addr }

// WatchAddresses replaces the list of addresses that Present reports on.
type WatchAddresses struct{ Addrs []netip.Addr }

// WatchUplinks asks through which interfaces this host reaches its real servers. To has one address from
// each of their networks.
type WatchUplinks struct{ To []netip.Addr }

// Uplinks answers WatchUplinks, at once and on every change. An interface that goes down keeps its To.
type Uplinks struct{ List []Uplink }

// Uplink is an interface that leads to real servers.
type Uplink struct {
	Interface string
	Up        bool // administratively up and with carrier
	To        []netip.Addr
}

func (Present) event()         {}
func (WatchAddresses) action() {}
func (WatchUplinks) action()   {}
func (Uplinks) event()         {}
