package tickle

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
	"quorate/internal/rules/stranded"
	"quorate/node/host/frame"
	"quorate/node/host/internal/rawtcp"
)

// sendBuffer has room for the packets that wait for the ARP replies of dead clients.
const sendBuffer = 16 << 20

// Sender is not safe for concurrent use. A packet that cannot be sent is lost, like any other.
type Sender struct {
	ip4, ip6, frames int
	hops             *hops
	watching         bool
}

// NewSender opens the sockets, which receive nothing yet.
func NewSender() (*Sender, error) {
	open := func(family, kind, protocol int) (int, error) {
		fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, sendBuffer)
		return fd, err
	}
	s := &Sender{}
	var errs [3]error
	s.ip4, errs[0] = open(unix.AF_INET, unix.SOCK_RAW, unix.IPPROTO_RAW)
	s.frames, errs[1] = open(unix.AF_PACKET, unix.SOCK_DGRAM, 0)
	s.hops, errs[2] = newHops()
	// With IPPROTO_RAW, Linux makes a route for each IPv6 packet. A local socket that receives one keeps that
	// route, and its interface cannot be deleted until the socket closes.
	s.ip6, _ = open(unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_TCP) // without IPv6 there are no such clients
	_ = frame.Attach(s.ip6, []bpf.Instruction{bpf.RetConstant{}})
	_ = unix.SetsockoptInt(s.ip6, unix.SOL_IPV6, unix.IPV6_FREEBIND, 1)
	if err := errors.Join(errs[:]...); err != nil {
		s.Close()
		return nil, fmt.Errorf("cannot open the sockets that reset clients: %w", err)
	}
	return s, nil
}

// Close closes the sockets.
func (s *Sender) Close() {
	for _, fd := range []int{s.ip4, s.ip6, s.frames} {
		if fd >= 0 {
			_ = unix.Close(fd)
		}
	}
	if s.hops != nil {
		s.hops.handle.Close()
	}
}

// Tickle performs the action. The bare ACKs go first. A client answers one segment in 500 ms, and a SYN+ACK
// would use that up even if the limit on challenge ACKs suppresses the answer.
func (s *Sender) Tickle(t stranded.Tickle) {
	for _, p := range t.Broad {
		if p.Exact {
			s.bypass(p.Conn, rawtcp.Segment(p.Service(), p.Client(), p.Seq, p.Ack, rawtcp.ACK))
			continue
		}
		for _, packet := range blindACKs(p.Conn) {
			s.bypass(p.Conn, packet)
		}
	}
	for _, p := range slices.Concat(t.Narrow, t.Broad) {
		if !p.Exact {
			p.Seq = rand.Uint32()
		}
		if p.Contested {
			s.watch()
		}
		packet := rawtcp.Segment(p.Service(), p.Client(), p.Seq, p.Ack, rawtcp.SYN|rawtcp.ACK)
		if s.route(p.Conn, packet) != nil { // this host's firewall has dropped it
			s.bypass(p.Conn, packet)
		}
	}
	for _, c := range t.Own {
		for _, packet := range blindACKs(reversed(c)) {
			_ = s.route(reversed(c), packet) // a stateful firewall passes only one
		}
	}
}

// blindACKs returns the bare ACKs for a receiver whose numbers are unknown. None acknowledges
// stranded.BlindAck.
func blindACKs(c stranded.Conn) (packets [stranded.BroadACKs][]byte) {
	const half = 1 << 31
	seq, ack := rand.Uint32(), stranded.BlindAck+1+rand.Uint32N(half-1)
	for k := range uint32(len(packets)) {
		packets[k] = rawtcp.Segment(c.Service(), c.Client(), seq+k%2*half, ack+k/2*half, rawtcp.ACK)
	}
	return packets
}

// reversed returns the connection whose segments go from the client to the service.
func reversed(c stranded.Conn) stranded.Conn { return stranded.ConnOf(c.Client(), c.Service()) }

// Reset ends the connections at the senders of some answers.
func (s *Sender) Reset(answers []stranded.Answer) {
	for _, a := range answers {
		c, isLocal := a.Conn, a.Kind == stranded.Local
		if isLocal {
			c = reversed(c)
		}
		packet := rawtcp.Segment(c.Service(), c.Client(), a.Expects, 0, rawtcp.RST)
		if isLocal || !s.bypass(c, packet) {
			_ = s.route(c, packet)
		}
	}
}

// watch makes the socket for frames receive the short packets that leave this host. The kernel does not pass
// a socket its own frames, so the bare ACKs of a tickle are not among them. After a failure, the next contest
// tries again.
func (s *Sender) watch() {
	if s.watching {
		return
	}
	filter := slices.Concat([]bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtType}},
		rawtcp.Require(bpf.JumpEqual, unix.PACKET_OUTGOING), onlyShort(), accept())
	s.watching = receive(s.frames, filter, unix.ETH_P_ALL) == nil
}

// Read returns the Local answers, if a Contested probe has asked for them. It does not wait.
func (s *Sender) Read() (list stranded.Answers) {
	if !s.watching {
		return nil
	}
	for _, a := range read(s.frames) {
		if a.Kind == stranded.Holds {
			a.Conn, a.Kind = reversed(a.Conn), stranded.Local
			list = append(list, a)
		}
	}
	return list
}

// route names the source address, which policy routing may need.
func (s *Sender) route(c stranded.Conn, packet []byte) error {
	vip, to := c.VIP(), c.Client().Addr()
	if vip.Is4() {
		return nowait.SendIP(s.ip4, packet, unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: vip.As4()}), to, 0, 0)
	}
	segment := packet[rawtcp.IPv6Len:]
	return nowait.SendIP(s.ip6, segment, unix.PktInfo6(&unix.Inet6Pktinfo{Addr: vip.As16()}), to, 0, 0)
}

// bypass reports whether the client's next hop is a known Ethernet host.
func (s *Sender) bypass(c stranded.Conn, packet []byte) bool {
	index, mac, known := s.hops.find(c.VIP(), c.Client().Addr())
	if known {
		to := &unix.SockaddrLinklayer{Protocol: frame.Htons(frame.EtherType(c.VIP())), Ifindex: index, Halen: 6}
		copy(to.Addr[:], mac)
		_ = unix.Sendto(s.frames, packet, 0, to)
	}
	return known
}
