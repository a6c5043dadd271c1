package nowait

import (
	"encoding/binary"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/unix"
)

// SendIP sends a packet with control messages on a raw IP socket. ifindex is the scope of an IPv6
// destination.
func SendIP(fd int, payload, oob []byte, to netip.Addr, ifindex, flags int) error {
	return sendTo(fd, payload, oob, netip.AddrPortFrom(to, 0), ifindex, flags)
}

// SendUDP sends a datagram with control messages.
func SendUDP(fd int, payload, oob []byte, to netip.AddrPort) error {
	return sendTo(fd, payload, oob, to, 0, 0)
}

func sendTo(fd int, payload, oob []byte, dest netip.AddrPort, ifindex, flags int) error {
	to, port := dest.Addr(), binary.NativeEndian.Uint16([]byte{byte(dest.Port() >> 8), byte(dest.Port())})
	data := unix.Iovec{Base: unsafe.SliceData(payload)}
	data.SetLen(len(payload))
	msg := unix.Msghdr{Iov: &data, Iovlen: 1, Control: unsafe.SliceData(oob)}
	msg.SetControllen(len(oob))
	if to.Is4() {
		name := unix.RawSockaddrInet4{Family: unix.AF_INET, Port: port, Addr: to.As4()}
		msg.Name, msg.Namelen = (*byte)(unsafe.Pointer(&name)), unix.SizeofSockaddrInet4
	} else {
		name := unix.RawSockaddrInet6{Family: unix.AF_INET6, Port: port, Addr: to.As16(), Scope_id: uint32(ifindex)}
		msg.Name, msg.Namelen = (*byte)(unsafe.Pointer(&name)), unix.SizeofSockaddrInet6
	}
	_, _, errno := unix.RawSyscall(unix.SYS_SENDMSG, uintptr(fd), uintptr(unsafe.Pointer(&msg)),
		uintptr(flags|unix.MSG_DONTWAIT))
	if errno != 0 {
		return errno
	}
	return nil
}

// ReceiveFrom reads one packet. from is valid for an IP socket.
func ReceiveFrom(fd int, buf []byte) (n int, from netip.Addr, err error) {
	var name unix.RawSockaddrAny
	size := uint32(unix.SizeofSockaddrAny)
	r, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, uintptr(fd), uintptr(unsafe.Pointer(unsafe.SliceData(buf))),
		uintptr(len(buf)), unix.MSG_DONTWAIT, uintptr(unsafe.Pointer(&name)), uintptr(unsafe.Pointer(&size)))
	if errno != 0 {
		return 0, from, errno
	}
	switch name.Addr.Family {
	case unix.AF_INET:
		from = netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(&name)).Addr)
	case unix.AF_INET6:
		from = netip.AddrFrom16((*unix.RawSockaddrInet6)(unsafe.Pointer(&name)).Addr)
	}
	return int(r), from, nil
}
