package kernel

import (
	"net/netip"
	"slices"

	"quorate/sim/wire"
)

// LocalPort is that of a service on the directors themselves, such as a database. It remembers its connections, and
// never sends anything.
const LocalPort = 5432

// Socket is a connection of that service.
type Socket struct{ Local, Remote netip.AddrPort }

type localService struct {
	listens  bool
	accepted []Socket
}

// ServeLocally starts the service. It also runs after each boot.
func (k *Kernel) ServeLocally() { k.local.listens = true }

// Sockets returns the service's connections.
func (v View) Sockets() []Socket { return slices.Clone(v.k.local.accepted) }

// Destroy removes a connection without telling its client.
func (k *Kernel) Destroy(s Socket) {
	k.local.accepted = slices.DeleteFunc(k.local.accepted, func(o Socket) bool { return o == s })
}

// SendSegment sends an empty segment of a connection, whether the kernel has that or not.
func (k *Kernel) SendSegment(s Socket, flags uint8) {
	t := wire.TCP{Src: s.Local.Port(), Dst: s.Remote.Port(), Ack: 1, Flags: flags}
	k.sendVia(k.nextHop(s.Remote.Addr()), packet{src: s.Local.Addr(), tcp: wire.Segment(s.Local.Addr(), s.Remote.Addr(), t, nil)})
}

// inputLocal reports whether the service has taken a segment. The kernel resets any other.
func (k *Kernel) inputLocal(to, from netip.AddrPort, t wire.TCP) bool {
	s := Socket{to, from}
	switch known := slices.Contains(k.local.accepted, s); {
	case !k.local.listens || to.Port() != LocalPort:
		return false
	case t.Flags == wire.SYN:
		if !known {
			k.local.accepted = append(k.local.accepted, s)
		}
		k.SendSegment(s, wire.SYN|wire.ACK)
		return true
	case t.Flags&wire.RST != 0:
		k.Destroy(s)
		return known
	default:
		return known
	}
}

// Ends returns the connection as its server has it.
func (c *Conn) Ends() Socket { return Socket{c.Remote, c.local} }
