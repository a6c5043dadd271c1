package event

import (
	"net/netip"
	"time"

	"quorate/vrrp"
)

// Heard tells of VRRP adverts that arrived on an interface, as the wire has them, for this or any
// other virtual router. The driver sends it when something about a sender is new, and every
// HeardEvery while it goes on.
type Heard struct {
	Interface string
	MAC       [6]byte
	Src       netip.Addr
	Dst       netip.Addr
	VRID      uint8
	Version   uint8
	Priority  uint8
	Interval  time.Duration
	Auth      vrrp.AuthType
	VIPs      []netip.Addr
	Packets   uint64 // since the last Heard of this sender
}

// RefreshHeard asks for a Heard with the next advert on an interface, without waiting for HeardEvery.
type RefreshHeard struct{ Interface string }

// Claimed tells that another host says it has a virtual address of ours: an ARP packet or an
// unsolicited neighbour advertisement with that address as its sender's.
type Claimed struct {
	Interface string
	Addr      netip.Addr
	MAC       [6]byte
	What      string // "ARP request", "ARP reply", "neighbour advertisement"
}

// Looped tells that a frame with our own Ethernet address came in from outside.
type Looped struct {
	Interface string
	MAC       [6]byte
}

// A stranger that takes part with our id and wants our addresses is a VRRP router like any other: a
// better advert makes a backup of it, which gives the addresses up. It gets one with the priority
// of an address owner (RFC 9568 5.2.4) after each advert of ours, as a frame for its Ethernet
// address alone, since directors go by the priorities that they have.

// Outbid sends an advert to one host.
type Outbid struct {
	Interface string
	MAC       [6]byte
	Packet    vrrp.Packet
}

// OwnHostAdvert tells of an advert that left this host and was sent by another program: that
// program is owner here as well, or says with priority 0 that it leaves.
type OwnHostAdvert struct {
	Interface string
	VRID      uint8
	IPv6      bool
	Priority  uint8
	Interval  time.Duration
	VIPs      []netip.Addr // nil: not known
}

func (RefreshHeard) action() {}
func (Heard) event()         {}
func (Claimed) event()       {}
func (Looped) event()        {}
func (Outbid) action()       {}
func (OwnHostAdvert) event() {}
