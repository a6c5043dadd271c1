package bfd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"
)

// Port is where control packets go to over a single hop (RFC 5881 4), MultihopPort where they go to
// over several (RFC 5883 5).
const (
	Port         = 3784
	MultihopPort = 4784
)

// Source ports are from this range, and a session keeps its own (RFC 5881 4).
const (
	FirstSourcePort = 49152
	LastSourcePort  = 65535
)

const (
	version  = 1
	size     = 24 // without authentication
	sizeAuth = 26 // the least with it
)

// Flags of a Packet (RFC 5880 4.1). C says that the sender's BFD outlives its control plane.
type Flags uint8

// The flags as they lie in the second octet, below the state.
const (
	Multipoint  Flags = 1 << iota // reserved for another protocol, never set
	Demand                        // the sender wants no periodic packets while both are up
	Auth                          // there is an authentication section
	Independent                   // C
	Final                         // the answer to Poll
	Poll                          // asks for an answer at once
)

// Packet is a control packet (RFC 5880 4.1).
type Packet struct {
	State      State
	Diag       Diag
	Flags      Flags
	Multiplier uint8 // how many packets may be lost in a row
	// My names the session at the sender, Your at the receiver; Your is 0 as long as the sender does
	// not know it.
	My, Your uint32
	// MinTx is the interval at which the sender would like to send, MinRx the shortest at which it
	// can receive; with 0 it wants no periodic packets. On the wire they have microseconds.
	MinTx, MinRx time.Duration
	MinEchoRx    time.Duration // 0: no echo function
}

// What is wrong with a packet that Parse refuses.
var (
	errShort      = errors.New("packet too short")
	errVersion    = errors.New("unsupported BFD version")
	errMultiplier = errors.New("the detection multiplier is 0")
	errMultipoint = errors.New("the reserved multipoint flag is set")
	errMy         = errors.New("the \"My Discriminator\" field is 0")
	errYour       = errors.New(`the packet has no "Your Discriminator" value, which is required in the ` +
		`Init and Up states`)
)

// Parse reads the payload of a datagram and refuses what RFC 5880 6.8.6 says before a session is
// looked for. An authentication section is left out.
func Parse(b []byte) (p Packet, err error) {
	if len(b) < size {
		return p, errShort
	}
	p = Packet{
		Diag: Diag(b[0] & 0x1f), State: State(b[1] >> 6), Flags: Flags(b[1] & 0x3f), Multiplier: b[2],
		My: binary.BigEndian.Uint32(b[4:]), Your: binary.BigEndian.Uint32(b[8:]),
		MinTx: interval(b[12:]), MinRx: interval(b[16:]), MinEchoRx: interval(b[20:]),
	}
	least := size
	if p.Flags&Auth != 0 {
		least = sizeAuth
	}
	switch n := int(b[3]); {
	case b[0]>>5 != version:
		return p, errVersion
	case n < least || n > len(b):
		return p, errShort
	case p.Multiplier == 0:
		return p, errMultiplier
	case p.Flags&Multipoint != 0:
		return p, errMultipoint
	case p.My == 0:
		return p, errMy
	case p.Your == 0 && p.State != Down && p.State != AdminDown:
		return p, errYour
	}
	return p, nil
}

// Append adds the packet to b. It has no authentication section, whatever its flags say.
func (p Packet) Append(b []byte) []byte {
	b = append(b, version<<5|byte(p.Diag)&0x1f, byte(p.State)<<6|byte(p.Flags&^Auth)&0x3f, p.Multiplier, size)
	b = binary.BigEndian.AppendUint32(b, p.My)
	b = binary.BigEndian.AppendUint32(b, p.Your)
	for _, d := range []time.Duration{p.MinTx, p.MinRx, p.MinEchoRx} {
		b = binary.BigEndian.AppendUint32(b, uint32(min(max(d/time.Microsecond, 0), 1<<32-1)))
	}
	return b
}

func interval(b []byte) time.Duration {
	return time.Duration(binary.BigEndian.Uint32(b)) * time.Microsecond
}

// String is for golden files and logs.
func (p Packet) String() string {
	var flags strings.Builder
	for k, letter := range "MDACFP" {
		if p.Flags&(1<<k) != 0 {
			flags.WriteString(" ")
			flags.WriteRune(letter)
		}
	}
	text := fmt.Sprintf("%v%s my=%x your=%x tx=%v rx=%v x%d", p.State, flags.String(), p.My, p.Your, p.MinTx,
		p.MinRx, p.Multiplier)
	if p.Diag != 0 {
		text += fmt.Sprintf(" (%v)", p.Diag)
	}
	return text
}
