package probe

import (
	"encoding/binary"
	"net/netip"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// System calls on sockets that do not block. The runtime is told nothing of them: what it does
// around a system call that might wait costs a tenth of a check, and more on an idle host, where
// each wakes up the thread that looks after those that do (sysmon).

func socketRaw(family int) (int, unix.Errno) {
	fd, _, no := unix.RawSyscall(unix.SYS_SOCKET, uintptr(family),
		unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	return int(fd), no
}

// setRaw sets an option; a kernel without it works as well, at a higher price.
func setRaw(fd, level, name int, v int32) {
	_, _, _ = unix.RawSyscall6(unix.SYS_SETSOCKOPT, uintptr(fd), uintptr(level), uintptr(name),
		uintptr(unsafe.Pointer(&v)), unsafe.Sizeof(v), 0)
}

func closeRaw(fd int) { _, _, _ = unix.RawSyscall(unix.SYS_CLOSE, uintptr(fd), 0, 0) }

func readRaw(fd int, b []byte) (int, unix.Errno) {
	n, _, no := unix.RawSyscall(unix.SYS_READ, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)))
	if no != 0 {
		return 0, no
	}
	return int(n), 0
}

// writeRaw causes no SIGPIPE.
func writeRaw(fd int, b []byte) (int, unix.Errno) {
	n, _, no := unix.RawSyscall6(unix.SYS_SENDTO, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))),
		uintptr(len(b)), unix.MSG_NOSIGNAL, 0, 0)
	if no != 0 {
		return 0, no
	}
	return int(n), 0
}

// pollRaw looks and does not wait. If it fails nothing has happened.
func pollRaw(list []unix.PollFd) {
	var now unix.Timespec
	_, _, _ = unix.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(unsafe.SliceData(list))),
		uintptr(len(list)), uintptr(unsafe.Pointer(&now)), 0, 0, 0)
}

// epollRaw looks and does not wait.
func epollRaw(fd int, list []unix.EpollEvent) int {
	n, _, no := unix.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(fd),
		uintptr(unsafe.Pointer(unsafe.SliceData(list))), uintptr(len(list)), 0, 0, 0)
	if no != 0 {
		return 0
	}
	return int(n)
}

func epollCtlRaw(epoll, op, fd int, events uint32) unix.Errno {
	ev := unix.EpollEvent{Events: events, Fd: int32(fd)}
	_, _, no := unix.RawSyscall6(unix.SYS_EPOLL_CTL, uintptr(epoll), uintptr(op), uintptr(fd),
		uintptr(unsafe.Pointer(&ev)), 0, 0)
	return no
}

// connectRaw ends the connection that there is if the address is not valid.
func connectRaw(fd int, to netip.AddrPort) unix.Errno {
	var p unsafe.Pointer
	var size uintptr
	port := to.Port()<<8 | to.Port()>>8
	if binary.NativeEndian.Uint16([]byte{0, 1}) == 1 {
		port = to.Port()
	}
	switch {
	case !to.IsValid():
		sa := unix.RawSockaddr{Family: unix.AF_UNSPEC}
		p, size = unsafe.Pointer(&sa), unsafe.Sizeof(sa)
	case to.Addr().Is4():
		sa := unix.RawSockaddrInet4{Family: unix.AF_INET, Port: port, Addr: to.Addr().As4()}
		p, size = unsafe.Pointer(&sa), unsafe.Sizeof(sa)
	default:
		sa := unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: port, Addr: to.Addr().As16()}
		p, size = unsafe.Pointer(&sa), unsafe.Sizeof(sa)
	}
	_, _, no := unix.RawSyscall(unix.SYS_CONNECT, uintptr(fd), uintptr(p), size)
	return no
}

func sockaddr(a netip.Addr, port uint16) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4(), Port: int(port)}
	}
	return &unix.SockaddrInet6{Addr: a.As16(), Port: int(port)}
}

// sleepRaw keeps this goroutine's processor from the others, which costs less than to pass it on
// and get it back. It is for a millisecond.
func sleepRaw(d time.Duration) {
	t := unix.NsecToTimespec(int64(d))
	_, _, _ = unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&t)), 0, 0)
}
