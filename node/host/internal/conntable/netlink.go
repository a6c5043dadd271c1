package conntable

import (
	"encoding/binary"
	"errors"
	"iter"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// replyTimeout guards against a reply that the kernel has dropped.
const replyTimeout = 5 * time.Second

// socket is a netlink socket with one request at a time.
type socket struct {
	fd  int
	buf []byte
}

func open(protocol int) (*socket, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	_ = unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, new(unix.NsecToTimeval(int64(replyTimeout))))
	return &socket{fd, make([]byte, 32<<10)}, nil // the kernel's largest part of a dump
}

func (s *socket) close() { _ = unix.Close(s.fd) }

func aligned(n int) int { return (n + 3) &^ 3 }

// request passes the body of each reply to f, which must not keep it. flags is NLM_F_DUMP or NLM_F_ACK.
func (s *socket) request(kind, flags uint16, body []byte, f func([]byte)) error {
	ne := binary.NativeEndian
	head := make([]byte, unix.NLMSG_HDRLEN, unix.NLMSG_HDRLEN+len(body))
	ne.PutUint32(head, uint32(cap(head)))
	ne.PutUint16(head[4:], kind)
	ne.PutUint16(head[6:], unix.NLM_F_REQUEST|flags)
	if _, err := unix.Write(s.fd, append(head, body...)); err != nil {
		return err
	}
	for {
		n, err := unix.Read(s.fd, s.buf)
		if errors.Is(err, unix.EINTR) {
			continue
		} else if err != nil {
			return err
		}
		for b := s.buf[:n]; len(b) >= unix.NLMSG_HDRLEN; {
			size, kind := int(ne.Uint32(b)), ne.Uint16(b[4:])
			if size < unix.NLMSG_HDRLEN || size > len(b) {
				return unix.EBADMSG
			}
			reply := b[unix.NLMSG_HDRLEN:size]
			if kind == unix.NLMSG_DONE || kind == unix.NLMSG_ERROR {
				return statusOf(reply)
			}
			f(reply)
			b = b[min(aligned(size), len(b)):]
		}
	}
}

func statusOf(reply []byte) error {
	if len(reply) < 4 || binary.NativeEndian.Uint32(reply) == 0 {
		return nil
	}
	return unix.Errno(-int32(binary.NativeEndian.Uint32(reply)))
}

// attributes yields the type and the payload of each netlink attribute.
func attributes(b []byte) iter.Seq2[uint16, []byte] {
	return func(yield func(uint16, []byte) bool) {
		for ne := binary.NativeEndian; len(b) >= unix.NLA_HDRLEN; {
			size, kind := int(ne.Uint16(b)), ne.Uint16(b[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER)
			if size < unix.NLA_HDRLEN || size > len(b) || !yield(kind, b[unix.NLA_HDRLEN:size]) {
				return
			}
			b = b[min(aligned(size), len(b)):]
		}
	}
}

// attribute follows a path of nested attributes. It returns nil if there is none.
func attribute(b []byte, path ...uint16) []byte {
	if len(path) == 0 {
		return b
	}
	for kind, payload := range attributes(b) {
		if kind == path[0] {
			return attribute(payload, path[1:]...)
		}
	}
	return nil
}

func appendAttribute(b []byte, kind uint16, payload []byte) []byte {
	b = binary.NativeEndian.AppendUint16(b, uint16(unix.NLA_HDRLEN+len(payload)))
	b = append(binary.NativeEndian.AppendUint16(b, kind), payload...)
	return append(b, make([]byte, aligned(len(payload))-len(payload))...)
}
