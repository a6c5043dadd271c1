package event

import (
	"net/netip"
	"time"

	"quorate/vrrp"
)

// Heard reports adverts of any virtual router that the monitor saw on an interface. The driver sends it
// when a sender is new or has changed, and then every HeardEvery.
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

// Claimed reports an ARP packet or a neighbour advertisement in which another host claims one of
// this director's VIPs.
type Claimed struct {
	Interface string
	Addr      netip.Addr
	MAC       [6]byte
	What      string // "ARP request", "ARP reply", "neighbour advertisement", "ND reply"
}

// IsReply reports whether the claim went to this host alone, so that it has moved no clients.
func (c Claimed) IsReply() bool { return c.What == "ARP reply" || c.What == "ND reply" }

// Looped reports an incoming frame with this host's own MAC address.
type Looped struct {
	Interface string
	MAC       [6]byte
}

// Outbid sends an advert to one host. It keeps a foreign router that wants this cluster's VIPs in BACKUP:
// after each regular advert, the router gets one with priority 255 (RFC 9568 5.2.4). The frame goes to its
// MAC address alone, so the directors still see the real priorities.
type Outbid struct {
	Interface string
	MAC       [6]byte
	Packet    vrrp.Packet
}

// OwnHostAdvert reports an advert that another daemon on this host has sent.
type OwnHostAdvert struct {
	Interface string
	VRID      uint8
	IPv6      bool
	Priority  uint8
	Interval  time.Duration
	VIPs      []netip.Addr // nil if unknown
	Sequence  uint32       // with auth_type AH
	// Packet and its source MAC address are compared with this daemon's adverts, unless they are zero.
	Packet vrrp.Packet
	MAC    [6]byte
}

func (RefreshHeard) action() {}
func (Heard) event()         {}
func (Claimed) event()       {}
func (Looped) event()        {}
func (Outbid) action()       {}
func (OwnHostAdvert) event() {}
