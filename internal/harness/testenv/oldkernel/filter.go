package oldkernel

import (
	"os"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// test compares a word of struct seccomp_data with a value.
type test struct {
	offset uint32
	cond   bpf.JumpTest
	value  uint32
}

func call(number uint32) test { return test{0, bpf.JumpEqual, number} }

// argument tests the low half of an argument, on a little-endian CPU.
func argument(n, value uint32) test { return test{16 + 8*n, bpf.JumpEqual, value} }

func (t test) orAbove() test { return test{t.offset, bpf.JumpGreaterOrEqual, t.value} }

// rule is the filter's verdict if all tests hold.
type rule struct {
	verdict uint32
	tests   []test
}

func refuse(errno unix.Errno, tests ...test) rule {
	return rule{unix.SECCOMP_RET_ERRNO | uint32(errno), tests}
}

func refuseOption(level uint32, name test) rule {
	return refuse(unix.ENOPROTOOPT, call(unix.SYS_SETSOCKOPT), argument(1, level), name)
}

// rules rely on the kernel numbering new system calls and most new options in ascending order, so they
// also catch features that the product starts to use later.
func rules() []rule {
	const ipv6MulticastAll = 29
	return []rule{
		refuse(unix.ENOSYS, call(unix.SYS_PIDFD_SEND_SIGNAL).orAbove()),                    // 5.1
		refuse(unix.EINVAL, call(unix.SYS_WAITID), argument(0, unix.P_PIDFD)),              // 5.4
		refuse(unix.EINVAL, call(unix.SYS_SOCKET), argument(2, unix.IPPROTO_MPTCP)),        // 5.6
		refuseOption(unix.SOL_SOCKET, argument(2, unix.SO_TXTIME).orAbove()),               // 4.19
		refuseOption(unix.SOL_PACKET, argument(2, unix.PACKET_IGNORE_OUTGOING).orAbove()),  // 4.20
		refuseOption(unix.SOL_IPV6, argument(2, ipv6MulticastAll)),                         // 4.20
		refuseOption(unix.SOL_NETLINK, argument(2, unix.NETLINK_GET_STRICT_CHK).orAbove()), // 4.20
		refuseOption(unix.SOL_NETLINK, argument(2, unix.NETLINK_CAP_ACK)),                  // 4.3
		{unix.SECCOMP_RET_USER_NOTIF, []test{call(unix.SYS_SENDMSG), argument(2, 0)}},
	}
}

// installFilter filters the calling thread and returns the descriptor for notifications.
func installFilter() (listener int, err error) {
	var prog []bpf.Instruction
	for _, r := range rules() {
		for k, t := range r.tests {
			prog = append(prog, bpf.LoadAbsolute{Off: t.offset, Size: 4},
				bpf.JumpIf{Cond: t.cond, Val: t.value, SkipFalse: uint8(2*(len(r.tests)-k) - 1)})
		}
		prog = append(prog, bpf.RetConstant{Val: r.verdict})
	}
	raw, err := bpf.Assemble(append(prog, bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW}))
	if err != nil {
		return 0, err
	}
	filter := unix.SockFprog{Len: uint16(len(raw)), Filter: (*unix.SockFilter)(unsafe.Pointer(&raw[0]))}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(&filter)))
	if errno != 0 {
		return 0, os.NewSyscallError("seccomp", errno)
	}
	return int(fd), nil
}
