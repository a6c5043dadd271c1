package nowait

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// Read is read(2) on a non-blocking descriptor, or on a file that is in memory.
func Read(fd int, b []byte) (int, error) { return call(unix.SYS_READ, fd, b, 0) }

// Write is write(2) on a non-blocking descriptor.
func Write(fd int, b []byte) (int, error) { return call(unix.SYS_WRITE, fd, b, 0) }

// Send is send(2) with MSG_DONTWAIT and MSG_NOSIGNAL.
func Send(fd int, b []byte) (int, error) {
	return call(unix.SYS_SENDTO, fd, b, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

// Receive is recv(2) with MSG_DONTWAIT.
func Receive(fd int, b []byte, flags int) (int, error) {
	return call(unix.SYS_RECVFROM, fd, b, flags|unix.MSG_DONTWAIT)
}

// SendQueue returns the used and the total size of a socket's send buffer, or zeros if it cannot be read.
func SendQueue(fd int) (used, size int) {
	var info [unix.SK_MEMINFO_VARS]uint32
	length := uint32(unsafe.Sizeof(info))
	_, _, _ = unix.RawSyscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&length)), 0)
	return int(info[unix.SK_MEMINFO_WMEM_ALLOC]), int(info[unix.SK_MEMINFO_SNDBUF])
}

// ReadStart reads from the start of a file that is in memory.
func ReadStart(fd int, b []byte) (int, error) { return call(unix.SYS_PREAD64, fd, b, 0) }

// WriteStart writes to the start of a file that is in memory.
func WriteStart(fd int, b []byte) (int, error) { return call(unix.SYS_PWRITE64, fd, b, 0) }

// Rewind has the next Read of a file begin at its start.
func Rewind(fd int) { _, _, _ = unix.RawSyscall(unix.SYS_LSEEK, uintptr(fd), 0, unix.SEEK_SET) }

// Signal wakes the receiver of a buffered channel, unless a signal is already pending.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func call(trap uintptr, fd int, b []byte, flags int) (int, error) {
	for {
		n, _, errno := unix.RawSyscall6(trap, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(b))),
			uintptr(len(b)), uintptr(flags), 0, 0)
		switch errno {
		case 0:
			return int(n), nil
		case unix.EINTR:
		default:
			return 0, errno
		}
	}
}
