package nowait

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Epoll waits for sockets that are kept out of Go's poller, which wakes the process for every packet
// even if nobody is reading. Epoll reports a socket once, and then not until it is armed again.
type Epoll struct {
	f  *os.File
	rc syscall.RawConn
}

// NewEpoll returns an Epoll without sockets.
func NewEpoll() (*Epoll, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	err = unix.SetNonblock(fd, true) // required by Go's poller
	e := &Epoll{f: os.NewFile(uintptr(fd), "epoll")}
	if err == nil {
		e.rc, err = e.f.SyscallConn()
	}
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", errors.Join(err, e.Close()))
	}
	return e, nil
}

// Arm has Wait report a socket once, immediately if it is readable. op is EPOLL_CTL_ADD the first
// time, and then EPOLL_CTL_MOD.
func (e *Epoll) Arm(op, fd int) (err error) {
	closed := e.rc.Control(func(epoll uintptr) {
		err = unix.EpollCtl(int(epoll), op, fd, &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT, Fd: int32(fd)})
	})
	return os.NewSyscallError("epoll", errors.Join(closed, err))
}

// Wait fills events with the sockets that have a packet or an error, and returns their number. After
// Close it returns os.ErrClosed.
func (e *Epoll) Wait(events []unix.EpollEvent) (int, error) {
	var n uintptr
	var errno unix.Errno
	closed := e.rc.Read(func(fd uintptr) bool {
		n, _, errno = unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&events[0])),
			uintptr(len(events)), 0, 0, 0)
		return n != 0 && errno != unix.EINTR
	})
	switch {
	case errors.Is(closed, os.ErrDeadlineExceeded):
		return 0, closed
	case closed != nil:
		return 0, os.ErrClosed
	case errno != 0:
		return 0, errno
	}
	return int(n), nil
}

// SetReadDeadline limits Wait.
func (e *Epoll) SetReadDeadline(t time.Time) error { return e.f.SetReadDeadline(t) }

// Close interrupts Wait.
func (e *Epoll) Close() error { return e.f.Close() }
