package tickle

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"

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
}

// NewSender opens the sockets, which receive nothing.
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
	s.ip6, _ = open(unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_RAW) // without IPv6 there are no such clients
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

// Tickle performs the action.
func (s *Sender) Tickle(t stranded.Tickle) {
	for _, list := range [][]stranded.Conn{t.Narrow, t.Broad} {
		for _, c := range list {
			packet := rawtcp.Segment(c.Service(), c.Client(), rand.Uint32(), rand.Uint32(), rawtcp.SYN|rawtcp.ACK)
			if s.route(c, packet) != nil { // this host's firewall has dropped it
				s.bypass(c, packet)
			}
		}
	}
	for _, c := range t.Broad {
		const half = 1 << 31
		seq, ack := rand.Uint32(), rand.Uint32()
		for k := range uint32(stranded.BroadACKs) {
			s.bypass(c, rawtcp.Segment(c.Service(), c.Client(), seq+k%2*half, ack+k/2*half, rawtcp.ACK))
		}
	}
}

// Reset ends the connections at the clients that have sent some answers.
func (s *Sender) Reset(answers []stranded.Answer) {
	for _, a := range answers {
		if packet := rawtcp.Segment(a.Service(), a.Client(), a.Expects, 0, rawtcp.RST); !s.bypass(a.Conn, packet) {
			_ = s.route(a.Conn, packet)
		}
	}
}

// route names the source address, which policy routing may need.
func (s *Sender) route(c stranded.Conn, packet []byte) error {
	vip, to := c.VIP(), c.Client().Addr()
	if vip.Is4() {
		return nowait.SendIP(s.ip4, packet, unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: vip.As4()}), to, 0, 0)
	}
	return nowait.SendIP(s.ip6, packet, unix.PktInfo6(&unix.Inet6Pktinfo{Addr: vip.As16()}), to, 0, 0)
}

// bypass reports whether the client's next hop is a known Ethernet host.
func (s *Sender) bypass(c stranded.Conn, packet []byte) bool {
	index, mac, known := s.hops.find(c.VIP(), c.Client().Addr())
	if known {
		to := &unix.SockaddrLinklayer{Protocol: frame.Htons(etherType(c.VIP())), Ifindex: index, Halen: 6}
		copy(to.Addr[:], mac)
		_ = unix.Sendto(s.frames, packet, 0, to)
	}
	return known
}

func etherType(a netip.Addr) uint16 {
	if a.Is4() {
		return unix.ETH_P_IP
	}
	return unix.ETH_P_IPV6
}
