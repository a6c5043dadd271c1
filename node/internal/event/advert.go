package event

import (
	"net/netip"

	"quorate/config"
	"quorate/vrrp"
)

// Former is a configuration that this director ran before the first Configure, and another member
// may still run. Those that come later the machine remembers by itself.
type Former struct {
	Generation int64
	Config     *config.Config
}

// Mute tells that none of the adverts of a virtual router that were to be sent at once has left
// this host, and why: each time, and again with an empty Why when one has.
type Mute struct {
	Interface string
	VRID      uint8
	IPv6      bool
	Why       string
}

// Stage announces a configuration that the cluster is about to activate. Adverts with its address
// lists are accepted from now on: some members will switch before this one does. Without a Config
// that ends.
type Stage struct{ Config *config.Config }

// NotListening says that a socket which Listen wanted cannot be opened, and why; empty: it is open
// now. Tap does not matter.
type NotListening struct {
	Interface string
	Socket    Socket
	Why       string
}

// Received is a VRRP packet (IP protocol 112) heard on an interface.
type Received struct {
	Interface string
	Packet    vrrp.Packet
}

// Listen says which VRRP sockets an interface is to have from now on; with Close, none.
type Listen struct {
	Interface string
	Close     bool
	Sockets   []Socket
}

// Socket is one kind of VRRP packets to hear and to send.
type Socket struct {
	IPv6  bool
	AH    bool       // protocol 51 rather than 112
	Group netip.Addr // the multicast group that is joined; not valid: unicast
	// Tap is for interfaces with virtual ones on them: adverts from one of their Ethernet addresses
	// are to be heard too, which the kernel takes for what the virtual interface itself has sent.
	Tap bool
}

// Plain is the kind without Tap, which depends on other interfaces.
func (s Socket) Plain() Socket {
	s.Tap = false
	return s
}

// String names what differs from the ordinary one.
func (s Socket) String() string {
	text := "unicast"
	if s.Group.IsValid() {
		text = s.Group.String()
	} else if s.IPv6 {
		text = "unicast6"
	}
	if s.AH {
		text += " ah"
	}
	if s.Tap {
		text += " tap"
	}
	return text
}

// SocketOf is the socket that sends a packet; it may have Tap as well.
func SocketOf(p vrrp.Packet) Socket {
	s := Socket{IPv6: p.Dst.Is6(), AH: p.Proto == vrrp.ProtocolAH}
	if p.Dst.IsMulticast() {
		s.Group = p.Dst
	}
	return s
}

// SendAdvert transmits a VRRP message with the packet's TTL (0: 255) and TOS 0xc0. Header and
// Payload are valid until the next Step.
type SendAdvert struct {
	Interface string
	Packet    vrrp.Packet
	MAC       [6]byte // the source in the Ethernet header, a virtual one; zero: that of the interface
}

func (Former) event()       {}
func (Mute) event()         {}
func (Stage) event()        {}
func (NotListening) event() {}
func (Received) event()     {}
func (Listen) action()      {}
func (SendAdvert) action()  {}
