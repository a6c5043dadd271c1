package tickle

import (
	"encoding/binary"
	"errors"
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
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, captureBuffer) != nil {
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, captureBuffer)
	}
	filter := slices.Concat([]bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtLen}}, rawtcp.Require(bpf.JumpLessOrEqual, maxAnswer),
		rawtcp.OnlyTCP(addrs[0].Is6()), rawtcp.OnlyTo(addrs), rawtcp.ForThisHost(), []bpf.Instruction{bpf.RetConstant{Val: maxAnswer}})
	return errors.Join(frame.Attach(fd, filter),
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: frame.Htons(etherType(addrs[0]))}))
}

// Close does not wait for the kernel, which takes an RCU grace period for each socket.
func (c *Capture) Close() {
	for _, fd := range c.fds {
		go func() { _ = unix.Close(fd) }()
	}
}

// Read returns the segments that have arrived. It does not wait.
func (c *Capture) Read() (list stranded.Answers) {
	var buf [maxAnswer]byte
	for _, fd := range c.fds {
		for range maxRead {
			n, err := unix.Read(fd, buf[:])
			if err != nil {
				break
			}
			if a, valid := parseAnswer(buf[:n]); valid {
				list = append(list, a)
			}
		}
	}
	return list
}

func parseAnswer(packet []byte) (a stranded.Answer, valid bool) {
	from, to, tcp := rawtcp.Split(packet)
	if tcp == nil {
		return a, false
	}
	be, flags := binary.BigEndian, tcp[13]
	a.Conn = stranded.ConnOf(netip.AddrPortFrom(to, be.Uint16(tcp[2:])), netip.AddrPortFrom(from, be.Uint16(tcp)))
	a.Ends, a.Expects = flags&(rawtcp.RST|rawtcp.SYN) != 0, be.Uint32(tcp[8:])
	return a, a.Ends || flags&rawtcp.ACK != 0
}
