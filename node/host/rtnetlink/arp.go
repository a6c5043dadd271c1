package rtnetlink

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/arp"
	"golang.org/x/sys/unix"
)

const etherTypeARP = 0x0806

// GratuitousARP is a gratuitous ARP as keepalived and FRR send it: a request from and for the VIP,
// everything broadcast, 42 octets (RFC 5944 4.6 and RFC 9568 8.1.2 allow requests).
func GratuitousARP(mac net.HardwareAddr, vip netip.Addr) ([]byte, error) {
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	return requestFrame(mac, vip, broadcast, vip)
}

// probeFrame is an ARP probe (RFC 5227 1.1).
func probeFrame(mac net.HardwareAddr, vip netip.Addr) ([]byte, error) {
	return requestFrame(mac, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), vip)
}

// RequestAt asks a single host for one of its addresses, or all, if to is zero.
func RequestAt(to [6]byte, mac net.HardwareAddr, from, vip netip.Addr) ([]byte, error) {
	if !from.Is4() {
		from = netip.IPv4Unspecified()
	}
	f, err := requestFrame(mac, from, make(net.HardwareAddr, 6), vip)
	if err == nil && to != [6]byte{} {
		copy(f, to[:])
	}
	return f, err
}

// requestFrame is a broadcast ARP request.
func requestFrame(mac net.HardwareAddr, from netip.Addr, target net.HardwareAddr,
	vip netip.Addr) ([]byte, error) {
	p, err := arp.NewPacket(arp.OperationRequest, mac, from, target, vip)
	if err != nil {
		return nil, fmt.Errorf("gratuitous ARP for %s from %s: %w", vip, mac, err)
	}
	b, err := p.MarshalBinary()
	if err != nil {
		return nil, err
	}
	frame := make([]byte, 0, 14+len(b))
	frame = append(frame, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff)
	frame = append(frame, mac...)
	frame = append(frame, etherTypeARP>>8, etherTypeARP&0xff)
	return append(frame, b...), nil
}

// arpSocket sends Ethernet frames, on every interface: each packet socket that is closed makes a
// process that ends wait for the kernel, and with hundreds of interfaces a killed worker would be
// dead for seconds. It receives nothing.
type arpSocket struct{ fd int }

// arpPatience bounds how long one frame may wait for room in a full device queue.
const arpPatience = time.Second

func openARP() (*arpSocket, error) {
	// Protocol 0 attaches no receive hook, so that a busy segment costs nothing.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("ARP socket: %w", err)
	}
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_SNDTIMEO,
		&unix.Timeval{Sec: int64(arpPatience / time.Second)}); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("ARP socket: %w", err)
	}
	return &arpSocket{fd}, nil
}

// Announce sends one gratuitous ARP, or one unsolicited neighbour advertisement for an IPv6
// address.
func (s *arpSocket) Announce(p Location) error {
	if p.Key.Addr.Is4() {
		frame, err := GratuitousARP(p.Mac[:], p.Key.Addr)
		return s.send(frame, err, p)
	}
	frame, err := NeighbourFrame(p.Mac[:], p.Key.Addr, forwards(p.Key.Dev))
	return s.send(frame, err, p)
}

// announceTakeover sends the frame that lets a dead predecessor fence its IPv4 traffic.
func (s *arpSocket) announceTakeover(p Location) error {
	return s.send(takeoverFrame(p.Mac[:], p.Key.Addr), nil, p)
}

// Ask asks the segment who has an address, without saying so of anybody: every host that has it
// answers, and nobody else takes notice. This host does not hear itself.
func (s *arpSocket) Ask(p Location) error {
	if p.Key.Addr.Is4() {
		frame, err := probeFrame(p.Mac[:], p.Key.Addr)
		return s.send(frame, err, p)
	}
	frame, err := solicitationFrame(p.Mac[:], p.Key.Addr)
	return s.send(frame, err, p)
}

func (s *arpSocket) send(frame []byte, err error, p Location) error {
	if err != nil {
		return err
	}
	to := &unix.SockaddrLinklayer{Protocol: uint16(frame[12]) | uint16(frame[13])<<8, Ifindex: p.Index,
		Halen: 6}
	copy(to.Addr[:], frame[:6])
	for {
		if err = unix.Sendto(s.fd, frame, 0, to); !errors.Is(err, unix.EINTR) {
			break
		}
	}
	if err != nil {
		return fmt.Errorf("announcement of %s on %s: %w", p.Key.Addr, p.Key.Dev, err)
	}
	return nil
}

func (s *arpSocket) Close() error { return unix.Close(s.fd) }
