package event

import "net/netip"

// Present says which of the addresses of a WatchAddresses this host has, at once and on every
// change.
type Present struct{ Addrs []netip.Addr }

// WatchAddresses asks for Present events, about all that is wanted from now on.
type WatchAddresses struct{ Addrs []netip.Addr }

// WatchUplinks asks through which interfaces this host reaches its real servers: To has one address
// of each network of theirs.
type WatchUplinks struct{ To []netip.Addr }

// Uplinks answers it, at once and on every change. An interface that is down still leads where it
// has led to.
type Uplinks struct{ List []Uplink }

// Uplink is such an interface.
type Uplink struct {
	Interface string
	Up        bool // administratively up and with carrier
	To        []netip.Addr
}

func (Present) event()         {}
func (WatchAddresses) action() {}
func (WatchUplinks) action()   {}
func (Uplinks) event()         {}
