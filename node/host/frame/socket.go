package frame

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/internal/base/inetsum"
	"quorate/node"
	"quorate/node/host/internal/neigh"
	"quorate/vrrp"
)

// Socket hears and sends adverts as frames.
//
// A private macvlan takes every frame that comes in on its parent with its own Ethernet address as
// the source for one it has sent itself, and nobody else on the host gets it: with use_vmac, a
// backup would never hear an owner that sends from the same virtual address. Packet sockets for all
// protocols come before that. And one of them sends for all virtual routers of an interface, from
// whatever address each has.
type Socket struct {
	index int
	FD    int // non-blocking
}

// OpenSocket hears the adverts for a group on an interface, and sends.
func OpenSocket(name string, index int, kind node.Socket) (*Socket, error) {
	fail := func(err error) (*Socket, error) {
		return nil, fmt.Errorf("cannot open a packet socket on %s: %w", name, err)
	}
	// 0: nothing until bound
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fail(err)
	}
	skipOutgoing(fd)
	if err = errors.Join(
		Attach(fd, advertFilter(kind)),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PRIORITY, 7),
		GrowBuffer(fd),
		// Those for one protocol come after the macvlan.
		unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: Htons(unix.ETH_P_ALL), Ifindex: index}),
	); err != nil {
		_ = unix.Close(fd)
		return fail(err)
	}
	return &Socket{index: index, FD: fd}, nil
}

// skipOutgoing saves the kernel from cloning every transmitted packet for a packet socket. The option
// needs Linux 4.20 and is only an optimization: the socket's filter must reject those packets too.
func skipOutgoing(fd int) {
	_ = unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
}

// GrowBuffer has a socket keep what comes while this process does not run, as much as it may.
func GrowBuffer(fd int) error {
	const size = 1 << 20
	if unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size) == nil {
		return nil
	}
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUF, size)
}

// Attach gives a socket a filter.
func Attach(fd int, prog []bpf.Instruction) error {
	asm, err := bpf.Assemble(prog)
	if err != nil {
		return err
	}
	raw := make([]unix.SockFilter, len(asm))
	for k, p := range asm {
		raw[k] = unix.SockFilter{Code: p.Op, Jt: p.Jt, Jf: p.Jf, K: p.K}
	}
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER,
		&unix.SockFprog{Len: uint16(len(raw)), Filter: &raw[0]})
}

// PassNothing is a filter.
var PassNothing = []bpf.Instruction{bpf.RetConstant{Val: 0}}

// advertFilter passes adverts for a group. A tagged frame belongs to a VLAN interface, although the
// tap of the one below sees it too.
func advertFilter(kind node.Socket) []bpf.Instruction {
	proto, kindOf, protoAt, dstAt := uint32(vrrp.ProtocolNumber), uint32(unix.ETH_P_IP), uint32(14+9),
		uint32(14+16)
	if kind.AH {
		proto = unix.IPPROTO_AH
	}
	if kind.IPv6 {
		kindOf, protoAt, dstAt = unix.ETH_P_IPV6, 14+6, 14+24
	}
	prog := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: 0, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_MULTICAST, SkipTrue: 1}, // to the group by its Ethernet address, too
		bpf.RetConstant{Val: 0},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: kindOf, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
		bpf.LoadAbsolute{Off: protoAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: proto, SkipTrue: 1},
		bpf.RetConstant{Val: 0},
	}
	return append(prog, passAddress(dstAt, kind.Group)...)
}

// PassGroup6 is a filter for a raw IPv6 socket that passes only packets sent to group. Binding the
// socket is not enough: it then still receives every group that the host has joined, unless
// IPV6_MULTICAST_ALL is off, and that option needs Linux 4.20.
func PassGroup6(group netip.Addr) []bpf.Instruction {
	const ipHeader = 1<<32 - 0x100000 // SKF_NET_OFF; offset 0 is the payload on such a socket
	return passAddress(ipHeader+24, group)
}

// passAddress ends a filter: it passes the packets that have the address at the offset.
func passAddress(offset uint32, a netip.Addr) (prog []bpf.Instruction) {
	for word := range slices.Chunk(a.AsSlice(), 4) {
		prog = append(prog,
			bpf.LoadAbsolute{Off: offset, Size: 4},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(word), SkipTrue: 1},
			bpf.RetConstant{Val: 0})
		offset += 4
	}
	return append(prog, bpf.RetConstant{Val: 1 << 16})
}

// parseFrame takes a frame of the tap. What the kernel does for other sockets is done here: no
// fragment, no damaged header.
func Parse(f []byte, six bool) (vrrp.Packet, bool) {
	if len(f) < 14 {
		return vrrp.Packet{}, false
	}
	b := f[14:]
	if !six {
		head := 0
		if len(b) >= 20 {
			head = int(b[0]&15) * 4
		}
		if head < 20 || head > len(b) || binary.BigEndian.Uint16(b[6:])&0x3fff != 0 ||
			inetsum.Of(b[:head]) != 0 {
			return vrrp.Packet{}, false
		}
		return ParseIPv4(b)
	}
	if len(b) < 40 || b[0]>>4 != 6 || b[6] != vrrp.ProtocolNumber {
		return vrrp.Packet{}, false
	}
	size := int(binary.BigEndian.Uint16(b[4:]))
	if size > len(b)-40 {
		return vrrp.Packet{}, false
	}
	return vrrp.Packet{
		Src: netip.AddrFrom16([16]byte(b[8:24])), Dst: netip.AddrFrom16([16]byte(b[24:40])), TTL: b[7],
		Payload: b[40 : 40+size],
	}, true
}

// appendFrame puts the headers around a multicast advert: as keepalived 2.2.7 sends it, but for the
// identification of IPv4, which only fragments need (RFC 6864 4.1).
func appendFrame(b []byte, dst, mac [6]byte, p vrrp.Packet) []byte {
	b = append(append(b, dst[:]...), mac[:]...)
	if p.Dst.Is6() {
		src, to := p.Src.As16(), p.Dst.As16()
		b = append(b, 0x86, 0xdd, 0x60|vrrp.TOS>>4, vrrp.TOS<<4&0xff, 0, 0)
		b = binary.BigEndian.AppendUint16(b, uint16(len(p.Payload)))
		b = append(b, vrrp.ProtocolNumber, vrrp.TTL)
		b = append(append(b, src[:]...), to[:]...)
		return append(b, p.Payload...)
	}
	b = append(b, 8, 0)
	if whole := p.Whole(); p.Proto == vrrp.ProtocolAH && whole != nil {
		return append(b, whole...)
	}
	start := len(b)
	src, to := p.Src.As4(), p.Dst.As4()
	b = append(b, 0x45, vrrp.TOS)
	b = binary.BigEndian.AppendUint16(b, uint16(20+len(p.Payload)))
	b = append(b, 0, 0, 0, 0, vrrp.TTL, vrrp.ProtocolNumber, 0, 0)
	b = append(append(b, src[:]...), to[:]...)
	binary.BigEndian.PutUint16(b[start+10:], inetsum.Of(b[start:start+20]))
	return append(b, p.Payload...)
}

// Send transmits an advert from a virtual Ethernet address.
func (t *Socket) Send(mac [6]byte, p vrrp.Packet) error {
	return transmit(t.FD, t.index, neigh.MulticastMAC(p.Dst), mac, p)
}

func transmit(fd, index int, dst, mac [6]byte, p vrrp.Packet) error {
	frame := appendFrame(make([]byte, 0, 14+40+len(p.Header)+len(p.Payload)), dst, mac, p)
	return neigh.SendFrame(fd, index, frame, unix.MSG_DONTWAIT)
}

// ParseIPv4 takes a packet as a raw socket delivers it: with its IP header, checked by the kernel.
func ParseIPv4(b []byte) (vrrp.Packet, bool) {
	if len(b) < 20 || b[0]>>4 != 4 {
		return vrrp.Packet{}, false
	}
	head, total := int(b[0]&15)*4, int(binary.BigEndian.Uint16(b[2:]))
	if head < 20 || total < head || total > len(b) || b[9] != vrrp.ProtocolNumber &&
		b[9] != unix.IPPROTO_AH {
		return vrrp.Packet{}, false
	}
	p := vrrp.Packet{
		Src:     netip.AddrFrom4([4]byte(b[12:16])),
		Dst:     netip.AddrFrom4([4]byte(b[16:20])),
		TTL:     b[8],
		Payload: b[head:total],
	}
	if b[9] == unix.IPPROTO_AH {
		p.Proto, p.Header = vrrp.ProtocolAH, b[:head]
	}
	return p, true
}
