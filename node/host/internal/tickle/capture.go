package tickle

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/stranded"
	"quorate/node/host/frame"
	"quorate/node/host/internal/rawtcp"
)

const (
	// maxAnswer is the length of an empty segment with all options. Longer ones are other clients' traffic.
	maxAnswer = rawtcp.IPv6Len + 60
	// maxRead bounds the work of one Read on a busy host. An answer that is lost causes another tickle.
	maxRead       = 2000
	captureBuffer = 8 << 20
)

// Capture receives the short segments for some addresses, before this host's firewall sees them. It costs time for
// each packet that arrives, so it should be open only while answers are expected.
type Capture struct{ fds []int }

// Listen opens a Capture.
func Listen(addrs []netip.Addr) (*Capture, error) {
	c := &Capture{}
	for _, other := range []func(netip.Addr) bool{netip.Addr.Is6, netip.Addr.Is4} {
		if family := slices.DeleteFunc(slices.Clone(addrs), other); len(family) > 0 {
			if err := c.open(family); err != nil {
				c.Close()
				return nil, fmt.Errorf("cannot capture the answers of clients: %w", err)
			}
		}
	}
	return c, nil
}

func (c *Capture) open(addrs []netip.Addr) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	c.fds = append(c.fds, fd)
	filter := slices.Concat(onlyShort(), rawtcp.OnlyTCP(addrs[0].Is6()), rawtcp.OnlyTo(addrs),
		rawtcp.ForThisHost(), accept())
	return receive(fd, filter, frame.EtherType(addrs[0]))
}

func onlyShort() []bpf.Instruction {
	length := []bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtLen}}
	return append(length, rawtcp.Require(bpf.JumpLessOrEqual, maxAnswer)...)
}

func accept() []bpf.Instruction { return []bpf.Instruction{bpf.RetConstant{Val: maxAnswer}} }

// receive binds a packet socket to a protocol on all interfaces.
func receive(fd int, filter []bpf.Instruction, protocol uint16) error {
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, captureBuffer) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, captureBuffer)
	}
	if err := frame.Attach(fd, filter); err != nil {
		return err
	}
	return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(protocol)})
}

// Close does not wait for the kernel, which takes an RCU grace period for each socket.
func (c *Capture) Close() {
	for _, fd := range c.fds {
		go func() { _ = unix.Close(fd) }()
	}
}

// Read returns the segments that have arrived. It does not wait.
func (c *Capture) Read() (list stranded.Answers) {
	for _, fd := range c.fds {
		list = append(list, read(fd)...)
	}
	return list
}

func read(fd int) (list stranded.Answers) {
	var buf [maxAnswer]byte
	for range maxRead {
		n, err := unix.Read(fd, buf[:])
		if err != nil {
			break
		}
		if a, valid := parseAnswer(buf[:n]); valid {
			list = append(list, a)
		}
	}
	return list
}

// parseAnswer takes the packet's sender for the client.
func parseAnswer(packet []byte) (a stranded.Answer, valid bool) {
	const offTTL, offHopLimit = 8, 7
	from, to, tcp := rawtcp.Split(packet)
	if tcp == nil {
		return a, false
	}
	be := binary.BigEndian
	a.Conn = stranded.ConnOf(netip.AddrPortFrom(to, be.Uint16(tcp[2:])), netip.AddrPortFrom(from, be.Uint16(tcp)))
	a.Seq, a.Expects, a.Window = be.Uint32(tcp[4:]), be.Uint32(tcp[8:]), be.Uint16(tcp[14:])
	if a.TTL = packet[offTTL]; from.Is6() {
		a.TTL = packet[offHopLimit]
	}
	switch tcp[13] & (rawtcp.SYN | rawtcp.RST | rawtcp.ACK) {
	case rawtcp.ACK:
		a.Kind = stranded.Holds
	case rawtcp.RST, rawtcp.RST | rawtcp.ACK:
		a.Kind = stranded.Refuses
	case rawtcp.SYN:
		a.Kind = stranded.Ended
	default:
		return a, false
	}
	return a, true
}
