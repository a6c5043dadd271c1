package kernel

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"

	"quorate/sim/wire"
)

// TCP is modelled only as far as health checks and simple clients need it: SYN, SYN+ACK, one segment
// each way, FIN. The accepting side keeps no state, so a server can restart between two segments
// unnoticed.

// Dialer describes a connection to open.
type Dialer struct {
	Remote  netip.AddrPort
	Source  netip.Addr // optional
	Timeout time.Duration
	// Port and ISN, if not 0, are the local port and the initial sequence number. They are for LocalPort.
	Port uint16
	ISN  uint32
	// Request sends a request and waits for the response. Without it, connecting is a success.
	Request bool
	// RetrySYN retransmits the SYN after 1, 3 and 7 s, as Linux does.
	RetrySYN bool
	// Stream, if set, keeps the connection open and receives its events.
	Stream Stream
	// Done is called once, when the connection ends, and never from within Dial.
	Done func(Result)
}

// Stream is the owner of a long-lived connection.
type Stream interface {
	Connected()
	Received(ack uint32, server string)
}

// Result is how a connection ended.
type Result struct {
	OK     bool
	Detail string // worded as in package probe
	Server string // the host that responded
	Cause  Cause
}

// Cause tells apart the failures that some health checks do not hold against a server.
type Cause uint8

// The causes of a Result.
const (
	OtherCause Cause = iota
	Refused          // the host answered that the port is closed
	TimedOut
	NoSource // Dialer.Source is not on this host
	NoServer // the virtual server has no real server
)

var refused = Result{Detail: "connection refused", Cause: Refused}

// Conn is an outgoing connection.
type Conn struct {
	Dialer
	k         *Kernel
	nic       *NIC
	local     netip.AddrPort
	connected bool
}

// The range of ephemeral ports (ip_local_port_range).
const (
	firstPort = 32768
	lastPort  = 60999
)

// maxServerName limits a response, which is the server's name.
const maxServerName = 64

// Dial opens a connection. It returns nil if the attempt fails without sending a packet.
func (k *Kernel) Dial(d Dialer) *Conn {
	next := k.nextHop(d.Remote.Addr())
	n, refusal := k.route(next), Result{}
	switch {
	case d.Source.IsValid() && !k.Local(d.Source):
		refusal = Result{Detail: fmt.Sprintf("source address %v is not on this host", d.Source), Cause: NoSource}
	case n == nil:
		refusal.Detail = "network is unreachable"
	case k.Local(d.Remote.Addr()):
		refusal = refused // nothing listens on a director
	}
	if refusal.Detail != "" {
		done := d.Done
		k.net.sched.After(0, func() { done(refusal) })
		return nil
	}
	if k.port++; k.port < firstPort || k.port > lastPort {
		k.port = firstPort
	}
	local := netip.AddrPortFrom(cmp.Or(d.Source, n.Source(next)), cmp.Or(d.Port, k.port))
	c := &Conn{Dialer: d, k: k, nic: n, local: local}
	if k.dials == nil {
		k.dials = map[netip.AddrPort]*Conn{}
	}
	k.dials[c.local] = c
	c.Send(wire.TCP{Seq: c.ISN, Flags: wire.SYN}, nil)
	for at, wait := time.Second, time.Second; c.RetrySYN && at < c.Timeout; wait, at = 2*wait, at+2*wait {
		k.net.sched.After(at, func() {
			if c.Open() && !c.connected {
				c.Send(wire.TCP{Seq: c.ISN, Flags: wire.SYN}, nil)
			}
		})
	}
	k.net.sched.After(c.Timeout, func() {
		if !c.streaming() && k.dials[c.local] == c {
			c.Close(Result{Detail: "no answer within " + c.Timeout.String(), Cause: TimedOut})
		}
	})
	return c
}

// DropConns discards all outgoing connections, as when their process ends.
func (k *Kernel) DropConns() { k.dials = nil }

// Open reports whether the connection has not ended.
func (c *Conn) Open() bool { return c.k.on && c.k.dials[c.local] == c }

// Connected reports whether the handshake was completed.
func (c *Conn) Connected() bool { return c.connected }

// streaming reports whether this is an established long-lived connection. Those survive timeouts and
// ICMP errors, because TCP retransmits.
func (c *Conn) streaming() bool { return c.Stream != nil && c.connected }

// Close ends the connection with a result, unless it has ended already.
func (c *Conn) Close(r Result) {
	if c.k.dials[c.local] == c {
		delete(c.k.dials, c.local)
		c.Done(r)
	}
}

// Send sends a segment. It fills in the ports.
func (c *Conn) Send(t wire.TCP, data []byte) {
	t.Src, t.Dst = c.local.Port(), c.Remote.Port()
	src, dst := c.local.Addr(), c.Remote.Addr()
	c.k.resolve(c.nic, c.k.nextHop(dst), packet{src: src, dst: dst, tcp: wire.Segment(src, dst, t, data), conn: c})
}

func (c *Conn) unreachable() {
	if !c.streaming() {
		c.Close(Result{Detail: "no route to host"})
	}
}

func (c *Conn) input(t wire.TCP, data []byte) {
	switch {
	case c.isStale(t):
	case t.Flags&wire.RST != 0 && c.connected:
		c.Close(Result{Detail: "connection reset"})
	case t.Flags&wire.RST != 0:
		c.Close(refused)
	case t.Flags&wire.SYN != 0 && c.connected && c.Remote.Port() == LocalPort: // RFC 5961 4.2
		c.Send(wire.TCP{Seq: c.Seq(), Ack: 1, Flags: wire.ACK}, nil)
	case t.Flags&(wire.SYN|wire.ACK) == wire.SYN|wire.ACK && !c.connected:
		c.connected = true
		switch {
		case c.Stream != nil:
			c.Send(wire.TCP{Seq: c.Seq(), Ack: t.Seq + 1, Flags: wire.ACK}, nil)
			c.Stream.Connected()
		case c.Request:
			c.Send(wire.TCP{Seq: 1, Ack: t.Seq + 1, Flags: wire.PSH | wire.ACK}, []byte("?"))
		default:
			c.Send(wire.TCP{Seq: 1, Ack: t.Seq + 1, Flags: wire.FIN | wire.ACK}, nil)
			c.Close(Result{OK: true, Detail: "connected"})
		}
	case t.Flags&wire.FIN != 0 && c.Remote.Port() == LocalPort:
		c.Close(Result{OK: true, Detail: "closed"})
	case len(data) > 0 && c.Stream != nil:
		c.Stream.Received(t.Ack, string(data[:min(len(data), maxServerName)]))
	case len(data) > 0 && c.connected:
		c.Send(wire.TCP{Seq: 2, Ack: t.Seq + uint32(len(data)), Flags: wire.FIN | wire.ACK}, nil)
		c.Close(Result{OK: true, Detail: "connected", Server: string(data[:min(len(data), maxServerName)])})
	}
}

// SuppressResets drops the resets that this host would send from some addresses, for a while.
func (k *Kernel) SuppressResets(addrs []netip.Addr, d time.Duration) {
	if k.noResets == nil {
		k.noResets = map[netip.Addr]time.Duration{}
	}
	for _, a := range addrs {
		k.noResets[a] = max(k.noResets[a], k.now()+d)
	}
}

// AllowResets ends SuppressResets for an address.
func (k *Kernel) AllowResets(a netip.Addr) { delete(k.noResets, a) }

// inputTCP delivers a segment that IPVS did not take, to an outgoing connection or to the server.
func (k *Kernel) inputTCP(n *NIC, f *wire.Frame) {
	t, data, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload)
	if err != nil {
		k.drops["tcp: "+err.Error()]++
		return
	}
	to, from := netip.AddrPortFrom(f.IP.Dst, t.Dst), netip.AddrPortFrom(f.IP.Src, t.Src)
	if d := k.dials[to]; d != nil && d.Remote == from {
		d.input(t, data)
		return
	}
	if k.inputLocal(to, from, t, data) {
		return
	}
	state := ServerRefuse
	if k.server && t.Dst != 0 { // nothing can listen on port 0
		state, _ = k.Serves(t.Dst)
	}
	var out wire.TCP
	var response []byte
	switch {
	case t.Flags&wire.RST != 0:
		return
	case state == ServerDown:
		k.drops["server down"]++
		return
	case state == ServerRefuse && k.now() < k.noResets[to.Addr()]:
		k.drops["reset suppressed"]++
		return
	case state == ServerRefuse:
		out = wire.TCP{Ack: t.Seq + 1, Flags: wire.RST | wire.ACK}
	case t.Flags&wire.SYN != 0:
		out = wire.TCP{Ack: t.Seq + 1, Flags: wire.SYN | wire.ACK}
	case len(data) > 0 && state == ServerUp:
		out, response = wire.TCP{Seq: t.Ack, Ack: t.Seq + uint32(len(data)), Flags: wire.PSH | wire.ACK},
			[]byte(k.name)
	default:
		return // a bare FIN, or a request to a server that hangs
	}
	out.Src, out.Dst = t.Dst, t.Src
	segment := wire.Segment(to.Addr(), from.Addr(), out, response)
	if n.Has(to.Addr()) {
		// Reply to the sender's MAC address. With NAT that is the director, the server's gateway.
		k.SendIP(n, f.Src, wire.IP{TTL: 64, Protocol: wire.ProtoTCP, Src: to.Addr(), Dst: from.Addr()},
			segment)
		return
	}
	// Direct routing: the address is on lo, and the answer goes to the client itself.
	k.sendVia(from.Addr(), packet{src: to.Addr(), tcp: segment})
}

// inputRefused ends the connection that an ICMP error refers to.
func (k *Kernel) inputRefused(message []byte, from netip.Addr) {
	src, dst, ok := wire.ParseRefused(message)
	if !ok {
		k.drops["icmp"]++
		return
	}
	if d := k.dials[src]; d != nil && d.Remote == dst && !d.streaming() {
		d.Close(Result{Detail: fmt.Sprintf("%v has no real server", from), Cause: NoServer})
	}
}

// OpenClusterPort makes the kernel pass segments for the cluster port to user space.
func (k *Kernel) OpenClusterPort() { k.clusterPort = true }

// SendCluster sends data to another member's cluster port, on the first segment. The data is one TCP
// segment and is not retransmitted. Members know each other's MAC addresses.
func (k *Kernel) SendCluster(to *Kernel, data []byte) {
	n, peer := k.nics[0], to.nics[0]
	src, dst := n.Base.Addr(), peer.Base.Addr()
	k.clusterSeq += uint32(len(data))
	segment := append(append(k.net.segment[:0], make([]byte, wire.SegmentHeader)...), data...)
	k.net.segment = segment
	wire.FillSegment(segment, src, dst,
		wire.TCP{Src: wire.PortRaft, Dst: wire.PortRaft, Seq: k.clusterSeq, Flags: wire.PSH | wire.ACK})
	k.SendIP(n, peer.MAC, wire.IP{TTL: 64, Protocol: wire.ProtoTCP, Src: src, Dst: dst}, segment)
}

func (k *Kernel) inputCluster(f *wire.Frame) {
	_, data, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload)
	if err != nil {
		k.drops["tcp: "+err.Error()]++
		return
	}
	k.user.ClusterData(f.IP.Src, data)
}
