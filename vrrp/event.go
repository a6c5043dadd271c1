package vrrp

import (
	"net/netip"
	"time"
)

// Packet is a VRRP message with the fields of its IP header that matter. Payload is what follows
// the IP header: it starts at the VRRP version octet, or at the authentication header when Proto is
// ProtocolAH.
type Packet struct {
	Src, Dst netip.Addr
	TTL      uint8
	// Proto is the IP protocol: 0 or ProtocolNumber, or ProtocolAH.
	Proto uint8
	// Header is the IPv4 header, options included. Only an AH needs it, whose check value covers
	// the header's length and identification. Received: as it came. To be sent: when set, it goes
	// out as it is (IP_HDRINCL; the kernel completes length and checksum), and Header and Payload
	// lie behind each other in one buffer, see Whole; nil leaves the header to the kernel.
	Header  []byte
	Payload []byte
}

// message returns the payload without its authentication header.
func (p Packet) message() []byte {
	if p.Proto == ProtocolAH {
		return p.Payload[min(AHLen, len(p.Payload)):]
	}
	return p.Payload
}

// VRID is VRIDOf for a packet with or without an authentication header: which instance it is for.
func (p Packet) VRID() (vrid, version uint8, ok bool) { return VRIDOf(p.message()) }

// Priority returns the one in the advert; ok is false for a packet too short to have one.
func (p Packet) Priority() (priority uint8, ok bool) {
	b := p.message()
	if len(b) < headerLen {
		return 0, false
	}
	return b[2], true
}

// Whole returns header and payload in one piece, without copying, as IP_HDRINCL wants them. It is
// nil when the packet has no header, or one that lies elsewhere.
func (p Packet) Whole() []byte {
	n := len(p.Header)
	if n == 0 || len(p.Payload) == 0 || cap(p.Header) < n+len(p.Payload) {
		return nil
	}
	whole := p.Header[:n+len(p.Payload)]
	if &whole[n] != &p.Payload[0] {
		return nil
	}
	return whole
}

// Event is an input of Instance.Step: Startup, Shutdown, Tick, Receive, SetFaults, SetPriority,
// SetSource, SetAlternates, SetDialects, SetMembers, SetClock, SetKeys, Reassert, Reconfigure or Constrain.
type Event interface{ event() }

// Startup takes the instance out of Init (RFC 9568 6.4.1).
type Startup struct {
	// Adopt: this host still holds the addresses from less than a master-down interval ago
	// (the process was restarted), so carry on as MASTER instead of electing again.
	Adopt bool
	// Sequence is for Adopt with auth_type AH: no lower than the last sequence number this host
	// sent, or the others refuse our adverts as replays. An instance that has started takes only this field.
	Sequence uint32
	// Delay keeps the instance in Init, deaf and silent, for so long (vrrp_startup_delay). Adopt
	// overrides it.
	Delay time.Duration
	// Listened is how long the caller has already listened for a MASTER. It shortens the first wait,
	// and with Adopt the transition counts as a takeover.
	Listened time.Duration
}

// Shutdown ends it: a MASTER says priority 0 and releases (RFC 9568 6.4.3).
type Shutdown struct{}

// Tick says only that time has passed; the machine looks at its deadlines.
type Tick struct{}

// Receive is a packet with this instance's VRID. The Payload is not kept.
type Receive struct{ Packet Packet }

// SetFaults replaces the set of reasons why this instance must not be MASTER;
// the first is the one reported. An empty set clears FAULT.
type SetFaults struct{ Faults []FaultCause }

// FaultCause is one reason to be in FAULT.
type FaultCause struct {
	Reason Reason // ReasonInterfaceDown, ReasonNoAddress, ReasonNoSocket or ReasonTrackFailed
	Detail string // "eth0 is down", "chk_nginx: exit 1"
}

// SetPriority sets the effective priority (base plus weights, clamped 1..254 by the caller; 255
// stays 255).
type SetPriority struct {
	Priority uint8
	Detail   string // what changed it, for the log
}

// SetSource tells the address adverts are sent from: the interface's primary address.
type SetSource struct{ Addr netip.Addr }

// Reconfigure replaces the configuration and keeps the state: a MASTER stays MASTER
// and sends one advert at once with the new values (keepalived reload), then Acquire so
// that the driver reconciles the addresses, and Announce when the list changed. Only a new
// VRID, version or address family makes the instance leave (priority 0) and elect again,
// because to the others it is a different virtual router. An invalid configuration changes
// nothing and is reported by a NoteConfig.
type Reconfigure struct {
	Config Config
	// Keep: the others know it under both identities, see SetDialects, so that it need not leave.
	Keep bool
}

// SetAlternates replaces Config.AltAddrs and changes nothing else: no advert, no timer.
type SetAlternates struct{ Lists [][]netip.Addr }

// SetMembers names the addresses from which other members of the cluster send. One whose address
// list differs runs another generation, for as long as it hears nothing of the cluster: its adverts
// count as if the list were ours, and are told of by a NoteOtherList. To refuse them makes two
// owners of what both lists have.
type SetMembers struct {
	Addrs []netip.Addr
	// Only: these and unicast peers are all who may take part. Whatever a stranger sends, it is
	// refused.
	Only bool
	// Overlap gives any router's address list the same tolerance, if it shares an address with ours or the
	// sender is a unicast peer. keepalived accepts every list since 2.3.3; before, it refused all but its own.
	Overlap bool
}

// Reassert has a MASTER advertise at once: something on this host, another VRRP daemon for
// instance, has told the others that the owner leaves, or may have. They wait for a skew time then,
// which is shorter than the advert interval.
type Reassert struct{}

func (Startup) event()       {}
func (Shutdown) event()      {}
func (Tick) event()          {}
func (Receive) event()       {}
func (SetFaults) event()     {}
func (SetPriority) event()   {}
func (SetSource) event()     {}
func (Reconfigure) event()   {}
func (SetAlternates) event() {}
func (SetMembers) event()    {}
func (Reassert) event()      {}
