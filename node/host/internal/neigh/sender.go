package neigh

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Sender sends frames on any interface through one packet socket, and receives nothing. Closing a
// packet socket blocks in the kernel, so with one socket for each of hundreds of interfaces a killed
// worker would take seconds to exit. The zero value is ready, and opens the socket on first use.
type Sender struct {
	fd        int
	opened    bool
	linkLocal map[int]netip.Addr // by interface; an outdated one still gets its reply
}

// sendTimeout limits how long a frame waits for room in a full device queue.
const sendTimeout = time.Second

func (s *Sender) open() error {
	// Protocol 0 attaches no receive hook, so that a busy segment costs nothing.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("ARP socket: %w", err)
	}
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO,
		&unix.Timeval{Sec: int64(sendTimeout / time.Second)}); err != nil {
		_ = unix.Close(fd)
		return fmt.Errorf("ARP socket: %w", err)
	}
	s.fd, s.opened = fd, true
	return nil
}

// Announce sends one gratuitous ARP, or one unsolicited neighbour advertisement for an IPv6
// address.
func (s *Sender) Announce(p Target) error {
	if p.Key.Addr.Is4() {
		frame, err := GratuitousARP(p.MAC[:], p.Key.Addr)
		return s.send(frame, err, p)
	}
	frame, err := NeighbourFrame(p.MAC[:], p.Key.Addr, forwards(p.Key.Dev))
	return s.send(frame, err, p)
}

// AnnounceTakeover sends the frame that lets a dead predecessor fence its IPv4 traffic.
func (s *Sender) AnnounceTakeover(p Target) error {
	return s.send(takeoverFrame(p.MAC[:], p.Key.Addr), nil, p)
}

// Probe sends an ARP probe or a neighbour solicitation. Every other host that has the address replies.
// The reply to a duplicate address solicitation goes to all nodes, and draws the clients. So that kind is left for a
// virtual MAC address, which the other host may have too, and for an interface without a link-local address.
func (s *Sender) Probe(p Target) error {
	if p.Key.Addr.Is4() {
		frame, err := RequestAt([6]byte{}, p.MAC[:], netip.IPv4Unspecified(), p.Key.Addr) // RFC 5227 1.1
		return s.send(frame, err, p)
	}
	if isVirtual := [3]byte(p.MAC[:]) == [3]byte{0, 0, 0x5e}; !isVirtual {
		if from := s.linkLocalOf(p.Index); from.IsValid() && from != p.Key.Addr {
			frame, err := SolicitationAt([6]byte{}, p.MAC[:], from, p.Key.Addr)
			return s.send(frame, err, p)
		}
	}
	frame, err := solicitationFrame(p.MAC[:], p.Key.Addr)
	return s.send(frame, err, p)
}

// linkLocalOf returns an interface's oldest link-local address, which is no VIP, or the zero value.
func (s *Sender) linkLocalOf(index int) netip.Addr {
	if s.linkLocal == nil {
		s.linkLocal = map[int]netip.Addr{}
	}
	if !s.linkLocal[index].IsValid() {
		addrs, _ := (&net.Interface{Index: index}).Addrs() // the newest is first
		for _, a := range addrs {
			if p, _ := netip.ParsePrefix(a.String()); p.Addr().Is6() && p.Addr().IsLinkLocalUnicast() {
				s.linkLocal[index] = p.Addr()
			}
		}
	}
	return s.linkLocal[index]
}

func (s *Sender) send(frame []byte, err error, p Target) error {
	if err == nil && !s.opened {
		err = s.open()
	}
	if err != nil {
		return err
	}
	if err := SendFrame(s.fd, p.Index, frame, 0); err != nil {
		return fmt.Errorf("cannot announce VIP %s on %s: %w", p.Key.Addr, p.Key.Dev, err)
	}
	return nil
}

// SendFrame sends an Ethernet frame through a packet socket, on the interface with the given index.
func SendFrame(fd, index int, frame []byte, flags int) error {
	to := &unix.SockaddrLinklayer{Protocol: uint16(frame[12]) | uint16(frame[13])<<8, Ifindex: index, Halen: 6}
	copy(to.Addr[:], frame[:6])
	for {
		if err := unix.Sendto(fd, frame, flags, to); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// Close closes the socket.
func (s *Sender) Close() {
	if s.opened {
		_ = unix.Close(s.fd)
	}
}

// forwards reports whether IPv6 forwarding is enabled on an interface.
func forwards(dev string) bool {
	b, err := os.ReadFile("/proc/sys/net/ipv6/conf/" + dev + "/forwarding")
	return err == nil && strings.TrimSpace(string(b)) == "1"
}
