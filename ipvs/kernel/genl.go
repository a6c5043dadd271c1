package kernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// conn is a generic netlink socket for the family IPVS. It is not for several goroutines.
type conn struct {
	fd     int
	family uint16
	seq    uint32
	buf    []byte // of the last message received
}

const (
	genlHeader  = 4 // struct genlmsghdr: command, version, reserved
	genlVersion = 1
	// The kernel builds a dump in pieces of at most 32 KiB.
	receiveSize = 64 << 10
	// A batch of which every operation fails has an answer to each, and the kernel drops what does
	// not fit.
	receiveQueue = 2 << 20
)

// dial opens a socket in the network namespace of the calling thread. Receiving ends after timeout.
func dial(timeout time.Duration) (*conn, error) {
	family, err := netlink.GenlFamilyGet(genlFamily)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_GENERIC)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	c := &conn{fd: fd, family: family.ID, buf: make([]byte, receiveSize)}
	wait := unix.NsecToTimeval(timeout.Nanoseconds())
	err = errors.Join(
		unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &wait),
		unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}),
	)
	if err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveQueue) // it works with less, too
	// Before Linux 4.3, every error includes a copy of the request, which receive ignores.
	_ = unix.SetsockoptInt(fd, unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1)
	return c, nil
}

func (c *conn) close() error {
	err := unix.Close(c.fd)
	c.fd = -1
	return err
}

// begin adds a message to b. Its attributes follow; end closes it.
func (c *conn) begin(b []byte, cmd uint8, flags uint16) []byte {
	c.seq++
	b = binary.NativeEndian.AppendUint32(b, 0) // length, see end
	b = binary.NativeEndian.AppendUint16(b, c.family)
	b = binary.NativeEndian.AppendUint16(b, unix.NLM_F_REQUEST|flags)
	b = binary.NativeEndian.AppendUint32(b, c.seq)
	b = binary.NativeEndian.AppendUint32(b, 0) // the kernel knows whose socket it is
	return append(b, cmd, genlVersion, 0, 0)
}

// end closes the message that begins at start. All attributes are padded, so that the next message
// is aligned.
func end(b []byte, start int) { binary.NativeEndian.PutUint32(b[start:], uint32(len(b)-start)) }

// askAnswer has the kernel answer a message also when it succeeds.
func askAnswer(b []byte) {
	binary.NativeEndian.PutUint16(b[6:], binary.NativeEndian.Uint16(b[6:])|unix.NLM_F_ACK)
}

// send passes messages to the kernel, which handles them before this returns.
func (c *conn) send(b []byte) error {
	if c.fd < 0 {
		return ErrClosed
	}
	return os.NewSyscallError("sendto",
		unix.Sendto(c.fd, b, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}))
}

// receive calls got with the answers to the messages with numbers from first on, until last is
// answered. What came too late for an earlier request is dropped. data has the attributes of an
// answer; done says that it is the last one to its message.
func (c *conn) receive(first uint32, got func(seq uint32, data []byte, done bool, err error)) error {
	for last := c.seq; ; {
		n, _, err := unix.Recvfrom(c.fd, c.buf, 0)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.ENOBUFS): // ENOBUFS: the kernel had to drop an answer
			return ErrTimeout
		case err != nil:
			return os.NewSyscallError("recvfrom", err)
		}
		for b := c.buf[:n]; len(b) >= unix.NLMSG_HDRLEN; {
			size := int(binary.NativeEndian.Uint32(b))
			if size < unix.NLMSG_HDRLEN || size > len(b) {
				return fmt.Errorf("the kernel sent a malformed reply: it has %d bytes, but its "+
					"header says %d", len(b), size)
			}
			kind, seq, body := binary.NativeEndian.Uint16(b[4:]), binary.NativeEndian.Uint32(b[8:]),
				b[unix.NLMSG_HDRLEN:size]
			b = b[min(len(b), align(size)):]
			if seq-first > last-first {
				continue
			}
			var failed error
			done := kind == unix.NLMSG_ERROR || kind == unix.NLMSG_DONE
			switch {
			case done && len(body) >= 4:
				if no := int32(binary.NativeEndian.Uint32(body)); no != 0 {
					failed = unix.Errno(-no)
				}
				body = nil
			case !done && len(body) >= genlHeader:
				body = body[genlHeader:]
			default:
				return fmt.Errorf("the kernel sent a malformed reply: netlink message type %d has "+
					"only %d bytes", kind, len(body))
			}
			got(seq, body, done, failed)
			if done && seq == last {
				return nil
			}
		}
	}
}

// request sends one message that attributes adds to, and calls got with the attributes of each
// answer.
func (c *conn) request(cmd uint8, flags uint16, attributes func([]byte) []byte, got func([]byte)) error {
	b := c.begin(nil, cmd, flags)
	if attributes != nil {
		b = attributes(b)
	}
	end(b, 0)
	if err := c.send(b); err != nil {
		return err
	}
	var failed error
	err := c.receive(c.seq, func(_ uint32, data []byte, done bool, err error) {
		switch {
		case done:
			failed = err
		case got != nil:
			got(data)
		}
	})
	return errors.Join(err, failed)
}

func align(n int) int { return (n + unix.NLA_ALIGNTO - 1) &^ (unix.NLA_ALIGNTO - 1) }

// attr adds an attribute. mdlayher/netlink could do it, but allocates for each: the messages for
// 40,000 real servers take it 0.2 to 0.36 s instead of 0.02 s, where filling the table
// takes 0.5 s in all (measured in User Mode Linux).
func attr(b []byte, kind uint16, data ...byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(unix.NLA_HDRLEN+len(data)))
	b = binary.NativeEndian.AppendUint16(b, kind)
	b = append(b, data...)
	var padding [unix.NLA_ALIGNTO]byte
	return append(b, padding[:align(len(data))-len(data)]...)
}

func attr16(b []byte, kind, v uint16) []byte {
	var x [2]byte
	binary.NativeEndian.PutUint16(x[:], v)
	return attr(b, kind, x[:]...)
}

func attr32(b []byte, kind uint16, v uint32) []byte {
	var x [4]byte
	binary.NativeEndian.PutUint32(x[:], v)
	return attr(b, kind, x[:]...)
}

// attrPort adds a port, which is in network order.
func attrPort(b []byte, kind, port uint16) []byte { return attr(b, kind, byte(port>>8), byte(port)) }

// nest adds an attribute that has those which inside adds.
func nest(b []byte, kind uint16, inside func([]byte) []byte) []byte {
	start := len(b)
	b = inside(attr(b, kind|unix.NLA_F_NESTED))
	binary.NativeEndian.PutUint16(b[start:], uint16(len(b)-start))
	return b
}

// attrs are the attributes of a message by their numbers.
type attrs [32][]byte

// parseAttrs ends at the first attribute that is longer than what is there.
func parseAttrs(b []byte) (a attrs) {
	for len(b) >= unix.NLA_HDRLEN {
		size, kind := int(binary.NativeEndian.Uint16(b)),
			binary.NativeEndian.Uint16(b[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER)
		if size < unix.NLA_HDRLEN || size > len(b) {
			break
		}
		if int(kind) < len(a) {
			a[kind] = b[unix.NLA_HDRLEN:size]
		}
		b = b[min(len(b), align(size)):]
	}
	return a
}

// number is an attribute in the host's order, whatever its length; one that is not there is 0.
func (a *attrs) number(kind uint16) uint64 {
	switch v := a[kind]; len(v) {
	case 1:
		return uint64(v[0])
	case 2:
		return uint64(binary.NativeEndian.Uint16(v))
	case 4:
		return uint64(binary.NativeEndian.Uint32(v))
	case 8:
		return binary.NativeEndian.Uint64(v)
	}
	return 0
}

func (a *attrs) port(kind uint16) uint16 {
	if len(a[kind]) != 2 {
		return 0
	}
	return port([2]byte(a[kind]))
}
