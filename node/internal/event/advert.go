package event

import (
	"net/netip"

	"quorate/config"
	"quorate/vrrp"
)

// Former is a generation that this director ran before the first Configure, and that another member may
// still run.
type Former struct {
	Generation int64
	Config     *config.Config
}

// Mute reports each time that none of a virtual router's adverts could be sent. An empty Why reports that
// one was sent again.
type Mute struct {
	Interface string
	VRID      uint8
	IPv6      bool
	Why       string
	Blocked   bool // the reason is this host's firewall
}

// Stage announces a generation that the cluster is about to activate. Its adverts are accepted from now
// on, because some members switch first. A nil Config ends that.
type Stage struct{ Config *config.Config }

// NotListening reports why a socket of Listen cannot be opened, or with an empty Why that it is open. Tap
// is ignored.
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

// Listen sets the VRRP sockets of an interface. Close removes all.
type Listen struct {
	Interface string
	Close     bool
	Sockets   []Socket
}

// Socket is one kind of VRRP packets to send and receive.
type Socket struct {
	IPv6  bool
	AH    bool       // protocol 51 rather than 112
	Group netip.Addr // the multicast group to join; invalid for unicast
	// Tap also receives adverts from the MAC addresses of virtual interfaces on this one, which the kernel
	// would drop as looped back.
	Tap bool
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

// SocketOf returns the socket that sends a packet, without Tap.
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
	MAC       [6]byte // the virtual source MAC address; zero means that of the interface
}

func (Former) event()       {}
func (Mute) event()         {}
func (Stage) event()        {}
func (NotListening) event() {}
func (Received) event()     {}
func (Listen) action()      {}
func (SendAdvert) action()  {}
