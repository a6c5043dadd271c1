package oldkernel

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// notification is struct seccomp_notif.
type notification struct {
	id   uint64
	pid  uint32
	_    [3]uint32 // flags, system call, architecture
	_    uint64    // instruction pointer
	args [6]uint64
}

// response is struct seccomp_notif_resp.
type response struct {
	id    uint64
	_     int64 // return value
	_     int32 // error
	flags uint32
}

// serve inspects each sendmsg and lets it continue. It returns only on failure.
func serve(listener int, k Kernel) error {
	for {
		var n notification
		err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(&n))
		if err == nil {
			err = inspect(k, int(n.pid), n.args[1])
			r := response{id: n.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			if err := ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&r)); err != nil {
				continue // the caller was killed or interrupted, so its memory may have been gone
			}
		}
		if err != nil && !errors.Is(err, unix.EINTR) && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("inspect sendmsg: %w", err)
		}
	}
}

func ioctl(fd int, request uintptr, arg unsafe.Pointer) error {
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(arg)); errno != 0 {
		return errno
	}
	return nil
}

// inspect reads the message of a struct msghdr in another process, and writes it back if it is an
// nftables transaction that the kernel has to refuse.
func inspect(k Kernel, pid int, msghdr uint64) error {
	word := func(b []byte, n int) uint64 { return binary.NativeEndian.Uint64(b[8*n:]) }
	header := make([]byte, unix.SizeofMsghdr) // name, its length, iov, its length, ...
	if err := transfer(unix.ProcessVMReadv, pid, msghdr, header); err != nil || word(header, 3) != 1 {
		return err
	}
	iov := make([]byte, unix.SizeofIovec)
	if err := transfer(unix.ProcessVMReadv, pid, word(header, 2), iov); err != nil || word(iov, 1) == 0 {
		return err
	}
	message := make([]byte, word(iov, 1))
	if err := transfer(unix.ProcessVMReadv, pid, word(iov, 0), message); err != nil || !k.reject(message) {
		return err
	}
	return transfer(unix.ProcessVMWritev, pid, word(iov, 0), message)
}

func transfer(do func(int, []unix.Iovec, []unix.RemoteIovec, uint) (int, error), pid int, at uint64, b []byte) error {
	local := unix.Iovec{Base: &b[0]}
	local.SetLen(len(b))
	_, err := do(pid, []unix.Iovec{local}, []unix.RemoteIovec{{Base: uintptr(at), Len: len(b)}}, 0)
	return err
}
