package nowait

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// maxWrite is the longest write that is made without the runtime. The kernel may be busy for a
// while with a longer one.
const maxWrite = 4 << 10

// Conn returns a connection that behaves like c, and reads and writes with the calls of this
// package. Anything but TCP is returned as it is.
func Conn(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	return &conn{tcp, raw}
}

type conn struct {
	*net.TCPConn
	raw syscall.RawConn
}

func (c *conn) Read(b []byte) (n int, err error) {
	if len(b) == 0 {
		return c.TCPConn.Read(b)
	}
	if ended := c.raw.Read(func(fd uintptr) bool {
		n, err = Read(int(fd), b)
		return !errors.Is(err, unix.EAGAIN)
	}); ended != nil {
		return 0, c.failed("read", errors.Unwrap(ended))
	}
	switch {
	case err != nil:
		return 0, c.failed("read", os.NewSyscallError("read", err))
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

func (c *conn) Write(b []byte) (n int, err error) {
	if len(b) > maxWrite {
		return c.TCPConn.Write(b)
	}
	if ended := c.raw.Write(func(fd uintptr) bool {
		for err = nil; err == nil && n < len(b); {
			var sent int
			sent, err = Send(int(fd), b[n:])
			n += sent
		}
		return !errors.Is(err, unix.EAGAIN)
	}); ended != nil {
		return n, c.failed("write", errors.Unwrap(ended))
	}
	if err != nil {
		return n, c.failed("write", os.NewSyscallError("write", err))
	}
	return n, nil
}

// failed returns the error that package net would.
func (c *conn) failed(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}
