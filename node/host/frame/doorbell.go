package frame

import (
	"errors"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// doorbell waits for a socket that is kept out of Go's poller. That poller wakes the process for
// every packet, even with no reader; a doorbell wakes it only while a caller is waiting.
type doorbell struct {
	f      *os.File // of epoll(7)
	rc     syscall.RawConn
	socket syscall.RawConn
}

func newDoorbell(socket syscall.RawConn) (*doorbell, error) {
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	err = unix.SetNonblock(fd, true) // or Go's poller would not take it
	d := &doorbell{f: os.NewFile(uintptr(fd), "doorbell"), socket: socket}
	if err == nil {
		d.rc, err = d.f.SyscallConn()
	}
	if err == nil {
		err = d.arm(uintptr(fd), unix.EPOLL_CTL_ADD)
	}
	if err != nil {
		return nil, errors.Join(err, d.f.Close())
	}
	return d, nil
}

func (d *doorbell) arm(epoll uintptr, op int) (err error) {
	closed := d.socket.Control(func(fd uintptr) {
		err = unix.EpollCtl(int(epoll), op, int(fd), &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLONESHOT})
	})
	return errors.Join(closed, os.NewSyscallError("epoll_ctl", err))
}

// wait returns when the socket has a packet or an error. It fails after close.
func (d *doorbell) wait() (err error) {
	armed := false
	closed := d.rc.Read(func(epoll uintptr) bool {
		if !armed {
			armed = true
			if err = d.arm(epoll, unix.EPOLL_CTL_MOD); err != nil {
				return true
			}
		}
		var event unix.EpollEvent
		n, _, errno := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, epoll, uintptr(unsafe.Pointer(&event)), 1, 0, 0, 0)
		return n > 0 || errno != 0
	})
	return errors.Join(closed, err)
}

func (d *doorbell) close() error { return d.f.Close() }
