package kernel

import (
	"net/netip"
	"slices"
	"time"

	"quorate/sim/wire"
)

// LocalPort is that of a service on the directors themselves, such as a database. It remembers its connections, and
// sends only to answer a request or a FIN.
//
// All segments of a client have the same sequence number, which follows from Dialer.ISN. That tells two
// connections with the same ports apart.
const LocalPort = 5432

// Socket is a connection of that service.
type Socket struct{ Local, Remote netip.AddrPort }

type localService struct {
	listens  bool
	accepted []Socket
	expects  map[Socket]uint32 // the sequence number of the client
	heardAt  map[Socket]time.Duration
}

// ServeLocally starts the service. It also runs after each boot.
func (k *Kernel) ServeLocally() { k.local.listens = true }

// Sockets returns the service's connections.
func (v View) Sockets() []Socket { return slices.Clone(v.k.local.accepted) }

// Expects reports whether the service has a connection, and not an earlier one with the same ports.
func (v View) Expects(s Socket, seq uint32) bool {
	expected, known := v.k.local.expects[s]
	return known && expected == seq
}

// Quiet returns the time since the last segment of a connection has arrived.
func (v View) Quiet(s Socket) time.Duration { return v.k.now() - v.k.local.heardAt[s] }

// Destroy removes a connection without telling its client.
func (k *Kernel) Destroy(s Socket) {
	k.local.accepted = slices.DeleteFunc(k.local.accepted, func(o Socket) bool { return o == s })
	delete(k.local.expects, s)
	delete(k.local.heardAt, s)
}

// Abort removes a connection. Its reset leaves only if the address is kept, and no rule drops it.
func (k *Kernel) Abort(s Socket) {
	if a := s.Local.Addr(); k.Keeps(a) && !k.Fenced(a) && k.now() >= k.noResets[a] {
		k.reply(s, wire.RST|wire.ACK, nil)
	}
	k.Destroy(s)
}

// SendSegment sends an empty segment of a connection, whether the kernel has that or not.
func (k *Kernel) SendSegment(s Socket, flags uint8) { k.reply(s, flags, nil) }

func (k *Kernel) reply(s Socket, flags uint8, data []byte) {
	t := wire.TCP{Src: s.Local.Port(), Dst: s.Remote.Port(), Ack: max(k.local.expects[s], 1), Flags: flags}
	src, dst := s.Local.Addr(), s.Remote.Addr()
	k.sendVia(k.nextHop(dst), packet{src: src, tcp: wire.Segment(src, dst, t, data)})
}

// inputLocal reports whether the service has taken a segment. The kernel resets any other.
//
// A socket that is left from an earlier connection with the same ports ends at once. Linux needs a
// challenge ACK for that, or the help of release_clients.
func (k *Kernel) inputLocal(to, from netip.AddrPort, t wire.TCP, data []byte) bool {
	s := Socket{to, from}
	switch known := slices.Contains(k.local.accepted, s); {
	case !k.local.listens || to.Port() != LocalPort:
		return false
	case t.Flags == wire.SYN:
		k.accept(s, known, t.Seq+1)
	case t.Flags&wire.RST != 0:
		k.Destroy(s)
		return known
	case !k.Expects(s, t.Seq):
		k.Destroy(s)
		return false
	case t.Flags&wire.FIN != 0:
		k.reply(s, wire.FIN|wire.ACK, nil)
		k.Destroy(s)
	case len(data) > 0:
		k.reply(s, wire.PSH|wire.ACK, []byte(k.name))
	}
	if _, isOpen := k.local.expects[s]; isOpen {
		k.local.heardAt[s] = k.now()
	}
	return true
}

func (k *Kernel) accept(s Socket, known bool, seq uint32) {
	if !known {
		k.local.accepted = append(k.local.accepted, s)
	}
	if k.local.expects == nil {
		k.local.expects, k.local.heardAt = map[Socket]uint32{}, map[Socket]time.Duration{}
	}
	k.local.expects[s] = seq
	k.reply(s, wire.SYN|wire.ACK, nil)
}

// Ends returns the connection as its server has it.
func (c *Conn) Ends() Socket { return Socket{c.Remote, c.local} }

// Seq is the sequence number of the segments after the SYN.
func (c *Conn) Seq() uint32 { return c.ISN + 1 }

// isStale reports whether a segment belongs to an earlier connection with the same ports. A reset by the
// kernel acknowledges one more than it has received. Segments without numbers, such as tickles, fit every
// established connection. RFC 9293 3.10.7.3 demands the right number during the handshake.
func (c *Conn) isStale(t wire.TCP) bool {
	fits := t.Ack == c.Seq() || c.connected && (t.Ack <= 1 || t.Ack == c.Seq()+1)
	return c.ISN != 0 && !fits
}
