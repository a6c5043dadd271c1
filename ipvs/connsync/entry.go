package connsync

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
)

// Sizes of connections without options.
const (
	Size4 = 36
	Size6 = 72
)

// Entry is one connection in a message, without padding:
//
//	0       0 for IPv4, 1 for IPv6
//	1       protocol; 0 of a template that belongs to a firewall mark
//	2..3    size with options, in the lower 12 bits
//	4..7    Flags
//	8..9    state
//	10..15  ports of the client, of the service and of the real server
//	16..19  firewall mark
//	20..23  timeout in seconds, 0: what the kernel has for the state
//	24..    their addresses, of 4 or 16 bytes
//	then    options, each with type, length and that many bytes
type Entry []byte

// Flags of a connection, as the kernel has them.
type Flags uint32

// Flags that matter to others (include/uapi/linux/ip_vs.h).
const (
	ForwardMask  Flags = 0x7 // see SetForward
	Synced       Flags = 0x20
	Hashed       Flags = 0x40
	Inactive     Flags = 0x100
	InSeq        Flags = 0x200
	OutSeq       Flags = 0x400
	NoClientPort Flags = 0x800
	Template     Flags = 0x1000
	OnePacket    Flags = 0x2000
	Conntrack    Flags = 1 << 16
)

// personal is what concerns the sender's kernel alone. A receiver sets its own Synced. Sequence
// numbers are garbage on the wire of kernels before 2026, and nothing in them uses any.
const personal = Synced | Hashed | Conntrack | InSeq | OutSeq

// Types of options. optional may be added to each: who does not know the option reads on.
const (
	optSeq    = 1
	optPEData = 2
	optPEName = 3
	optional  = 0x40

	seqSize       = 24
	maxPEName     = 16
	protocolTCP   = 6
	protocolUDP   = 17
	protocolSCTP  = 132
	protocolESP   = 50
	protocolAH    = 51
	statesTCP     = 11
	statesSCTP    = 14
	stateAssured  = 1 // of a template
	sizeBits      = 0x0fff
	ipv6          = 1
	offTimeout    = 20
	offAddresses  = 24
	offClientPort = 10
)

// cut takes the first entry off b, after the checks that the kernel makes.
func cut(b []byte) (Entry, error) {
	if len(b) < Size4 {
		return nil, errors.New("truncated")
	}
	base, size := Size4, binary.BigEndian.Uint16(b[2:])
	if b[0]&ipv6 != 0 {
		base = Size6
	}
	switch {
	case b[0]&^ipv6 != 0:
		return nil, fmt.Errorf("unknown entry type %#x", b[0])
	case size&^sizeBits != 0:
		return nil, fmt.Errorf("unsupported entry version %d", size>>12)
	case int(size) < base:
		return nil, fmt.Errorf("malformed sync data: its length field says %d bytes, but the "+
			"minimum is %d", size, base)
	case int(size) > len(b):
		return nil, fmt.Errorf("malformed sync data: its length field says %d bytes, but only %d remain",
			size, len(b))
	}
	e := Entry(b[:size:size])
	if int(size) > base {
		if err := e.checkOptions(); err != nil {
			return nil, err
		}
	}
	return e, e.check()
}

// check refuses protocols and states that the kernel does not know, which could make it read past
// the end of its tables.
func (e Entry) check() error {
	state, states := e.State(), uint16(0)
	template := e.Flags()&Template != 0
	switch p := e[1]; {
	case template && p != protocolTCP && p != protocolUDP && p != protocolSCTP && p != 0 &&
		p != protocolESP &&
		p != protocolAH:
		return fmt.Errorf("unsupported protocol %d", p)
	case template:
		states = stateAssured + 1
	case p == protocolTCP:
		states = statesTCP
	case p == protocolSCTP:
		states = statesSCTP
	case p == protocolUDP, p == protocolESP, p == protocolAH:
		states = 1
	default:
		return fmt.Errorf("unsupported protocol %d", p)
	}
	if state >= states {
		return fmt.Errorf("invalid state %d for protocol %d", state, e[1])
	}
	return nil
}

// checkOptions makes sure that each comes once and has a length that it may have.
func (e Entry) checkOptions() error {
	var seen [4]bool
	for b := e[e.base():]; len(b) > 0; {
		if len(b) < 2 || len(b) < 2+int(b[1]) {
			return errors.New("an option is truncated")
		}
		kind, n := b[0], int(b[1])
		switch k := kind &^ optional; {
		case k < optSeq || k > optPEName:
			if kind&optional == 0 {
				return fmt.Errorf("unknown option %d", kind)
			}
		case seen[k]:
			return fmt.Errorf("option %d appears twice", k)
		case k == optSeq && n != seqSize, k == optPEData && n == 0, k == optPEName &&
			(n == 0 || n > maxPEName):
			return fmt.Errorf("malformed sync data: option %d has an invalid length of %d bytes", k, n)
		default:
			seen[k] = true
		}
		b = b[2+n:]
	}
	return nil
}

func (e Entry) base() int {
	if e.Is6() {
		return Size6
	}
	return Size4
}

// Is6 says that the addresses are of IPv6.
func (e Entry) Is6() bool { return e[0]&ipv6 != 0 }

// Protocol is the number of the transport protocol; 0: a template that belongs to a firewall mark.
func (e Entry) Protocol() byte { return e[1] }

// Flags returns them.
func (e Entry) Flags() Flags { return Flags(binary.BigEndian.Uint32(e[4:])) }

func (e Entry) setFlags(f Flags) { binary.BigEndian.PutUint32(e[4:], uint32(f)) }

// SetForward changes how the real server is reached. The kernel has 0 for NAT, 2 for a tunnel and 3
// for direct routing.
func (e Entry) SetForward(how Flags) { e.setFlags(e.Flags()&^ForwardMask | how) }

// Activated returns a copy without the Inactive flag. Only such an entry replaces a kernel's entry for
// another real server.
func (e Entry) Activated() Entry {
	c := append(Entry(nil), e...)
	c.setFlags(e.Flags() &^ Inactive)
	return c
}

// State is the kernel's number for it (net/netfilter/ipvs/ip_vs_proto_tcp.c and others).
func (e Entry) State() uint16 { return binary.BigEndian.Uint16(e[8:]) }

// Timeout is after how many seconds without a packet the connection is forgotten; 0: what the
// kernel has for the state.
func (e Entry) Timeout() uint32 { return binary.BigEndian.Uint32(e[offTimeout:]) }

// SetTimeout changes it.
func (e Entry) SetTimeout(seconds uint32) { binary.BigEndian.PutUint32(e[offTimeout:], seconds) }

// Mark is the firewall mark of the service, 0: it has none.
func (e Entry) Mark() uint32 { return binary.BigEndian.Uint32(e[16:]) }

// SetMark changes it.
func (e Entry) SetMark(mark uint32) { binary.BigEndian.PutUint32(e[16:], mark) }

// IsTemplate says that this is no connection: it keeps a client's next ones on the same server.
func (e Entry) IsTemplate() bool { return e.Flags()&Template != 0 }

// address returns the client (0), the service (1) or the server (2).
func (e Entry) address(k int) netip.AddrPort {
	port := binary.BigEndian.Uint16(e[offClientPort+2*k:])
	if e.Is6() {
		return netip.AddrPortFrom(netip.AddrFrom16([16]byte(e[offAddresses+16*k:])), port)
	}
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte(e[offAddresses+4*k:])), port)
}

// Client is who has connected.
func (e Entry) Client() netip.AddrPort { return e.address(0) }

// Virtual is where to. A template of a firewall mark has the mark in place of the address.
func (e Entry) Virtual() netip.AddrPort { return e.address(1) }

// Server is the real server.
func (e Entry) Server() netip.AddrPort { return e.address(2) }

// SetServerPort changes the port of the real server.
func (e Entry) SetServerPort(port uint16) { binary.BigEndian.PutUint16(e[offClientPort+4:], port) }

// Opens says that the client has still to answer before the connection is one.
func (e Entry) Opens() bool {
	return !e.IsTemplate() && e[1] == protocolTCP && (e.State() == 2 || e.State() == 3) // SYN_SENT, SYN_RECV
}

// Closes says that the connection has ended, or is about to.
func (e Entry) Closes() bool {
	switch s := e.State(); {
	case e.IsTemplate():
		return false
	case e[1] == protocolTCP:
		return s >= 4 && s <= 8 // FIN_WAIT, TIME_WAIT, CLOSE, CLOSE_WAIT, LAST_ACK
	case e[1] == protocolSCTP:
		return s >= 9 // SHUTDOWN_SENT and later
	}
	return false
}

// Over says that the connection has ended, and only its last packets may still come.
func (e Entry) Over() bool {
	s := e.State()
	return !e.IsTemplate() && (e[1] == protocolTCP && (s == 5 || s == 6) || e[1] == protocolSCTP &&
		s == statesSCTP-1)
}

// Clean removes what concerns the sender's kernel alone, in place. It reports false for a
// connection that nobody else needs: one that ends with its packet.
func (e Entry) Clean() (Entry, bool) {
	f := e.Flags()
	if f&OnePacket != 0 || f&Template != 0 && f&NoClientPort != 0 {
		return nil, false
	}
	if f&personal != 0 {
		e.setFlags(f &^ personal)
	}
	if len(e) == e.base() {
		return e, true
	}
	for at := e.base(); at < len(e); {
		end := at + 2 + int(e[at+1])
		if k := e[at] &^ optional; k == optSeq || k > optPEName {
			e = append(e[:at], e[end:]...)
			continue
		}
		at = end
	}
	binary.BigEndian.PutUint16(e[2:], uint16(len(e)))
	return e, true
}

// Conn is a connection in fields.
type Conn struct {
	Protocol                byte
	Flags                   Flags
	State                   uint16
	Client, Virtual, Server netip.AddrPort // of one family
	Mark                    uint32
	Timeout                 uint32 // seconds
	Options                 []byte
}

// Conn returns a copy.
func (e Entry) Conn() Conn {
	return Conn{Protocol: e.Protocol(), Flags: e.Flags(), State: e.State(), Client: e.Client(),
		Virtual: e.Virtual(), Server: e.Server(), Mark: e.Mark(), Timeout: e.Timeout(),
		Options: append([]byte(nil), e[e.base():]...)}
}

// Entry returns it as it is in a message. It fails for what a message cannot have.
func (c Conn) Entry() (Entry, error) {
	size := Size4
	if c.Client.Addr().Is6() {
		size = Size6
	}
	for _, a := range []netip.AddrPort{c.Client, c.Virtual, c.Server} {
		if !a.Addr().IsValid() || a.Addr().Is6() != c.Client.Addr().Is6() {
			return nil, fmt.Errorf("client %v, virtual server %v and real server %v must have the same "+
				"address family", c.Client, c.Virtual, c.Server)
		}
	}
	b := make([]byte, offAddresses, size+len(c.Options))
	if size == Size6 {
		b[0] = ipv6
	}
	b[1] = c.Protocol
	binary.BigEndian.PutUint16(b[2:], uint16(size+len(c.Options)))
	binary.BigEndian.PutUint32(b[4:], uint32(c.Flags))
	binary.BigEndian.PutUint16(b[8:], c.State)
	for k, a := range []netip.AddrPort{c.Client, c.Virtual, c.Server} {
		binary.BigEndian.PutUint16(b[offClientPort+2*k:], a.Port())
		b = append(b, a.Addr().AsSlice()...)
	}
	binary.BigEndian.PutUint32(b[16:], c.Mark)
	binary.BigEndian.PutUint32(b[offTimeout:], c.Timeout)
	return cut(append(b, c.Options...))
}
