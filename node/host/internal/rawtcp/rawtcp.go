package rawtcp

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"quorate/internal/base/inetsum"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// The flags of a segment, and the lengths of headers without options.
const (
	FIN, SYN, RST, ACK       = 0x01, 0x02, 0x04, 0x10
	IPv4Len, IPv6Len, TCPLen = 20, 40, 20
)

// MSS and Window are those of a Segment.
const MSS, Window = 1220, 0xffff

const hopLimit = 64

// Segment returns an IP packet with an empty TCP segment.
func Segment(from, to netip.AddrPort, seq, ack uint32, flags byte) []byte {
	be := binary.BigEndian
	tcp := make([]byte, TCPLen)
	if flags == SYN {
		tcp = be.AppendUint16(append(tcp, 2, 4), MSS) // some firewalls drop a SYN without an MSS option
	}
	be.PutUint16(tcp, from.Port())
	be.PutUint16(tcp[2:], to.Port())
	be.PutUint32(tcp[4:], seq)
	be.PutUint32(tcp[8:], ack)
	tcp[12], tcp[13] = byte(len(tcp)/4)<<4, flags
	be.PutUint16(tcp[14:], Window)
	addrs, size := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice()), byte(len(tcp))
	be.PutUint16(tcp[16:], inetsum.Of(slices.Concat(addrs, []byte{0, unix.IPPROTO_TCP, 0, size}, tcp)))
	if to.Addr().Is6() {
		return slices.Concat([]byte{0x60, 0, 0, 0, 0, size, unix.IPPROTO_TCP, hopLimit}, addrs, tcp)
	}
	ip := slices.Concat([]byte{0x45, 0, 0, IPv4Len + size, 0, 0, 0x40, 0, hopLimit, unix.IPPROTO_TCP, 0, 0}, addrs)
	be.PutUint16(ip[10:], inetsum.Of(ip))
	return append(ip, tcp...)
}

// Split returns the addresses and the TCP segment of an IP packet. The segment is nil if there is no whole header.
func Split(b []byte) (from, to netip.Addr, tcp []byte) {
	if len(b) < IPv4Len+TCPLen {
		return from, to, nil
	}
	header, proto := int(b[0]&0xf)*4, b[9]
	from, to = netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:]))
	if b[0]>>4 == 6 {
		header, proto = IPv6Len, b[6]
		from, to = netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:]))
	}
	if proto != unix.IPPROTO_TCP || len(b) < header+TCPLen {
		return from, to, nil
	}
	return from, to, b[header:]
}

// Require returns filter instructions that drop the packet unless the accumulator meets a condition.
func Require(cond bpf.JumpTest, val uint32) []bpf.Instruction {
	return []bpf.Instruction{bpf.JumpIf{Cond: cond, Val: val, SkipTrue: 1}, bpf.RetConstant{}}
}

func load(off uint32, size int) []bpf.Instruction {
	return []bpf.Instruction{bpf.LoadAbsolute{Off: off, Size: size}}
}

// ForThisHost drops frames for other hosts, such as those that a switch floods.
func ForThisHost() []bpf.Instruction {
	return append([]bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtType}}, Require(bpf.JumpEqual, unix.PACKET_HOST)...)
}

// OnlyTCP drops packets without a TCP header, and leaves the offset of that header in the index register.
func OnlyTCP(six bool) []bpf.Instruction {
	const fragmentOffset = 0x1fff
	if six {
		return append(slices.Concat(load(6, 1), Require(bpf.JumpEqual, unix.IPPROTO_TCP)),
			bpf.LoadConstant{Dst: bpf.RegX, Val: IPv6Len})
	}
	return slices.Concat(load(9, 1), Require(bpf.JumpEqual, unix.IPPROTO_TCP), load(6, 2),
		Require(bpf.JumpBitsNotSet, fragmentOffset), []bpf.Instruction{bpf.LoadMemShift{}})
}

// maxFiltered is the number of addresses up to which OnlyTo compares destinations.
const maxFiltered = 64

// OnlyTo drops most packets for other addresses than some of one family. It compares their last four bytes.
func OnlyTo(addrs []netip.Addr) []bpf.Instruction {
	if len(addrs) > maxFiltered {
		return nil
	}
	prog := load(16, 4)
	if addrs[0].Is6() {
		prog = load(36, 4)
	}
	for k, a := range addrs {
		b := a.As16()
		prog = append(prog, bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(b[12:]),
			SkipTrue: uint8(len(addrs) - k)})
	}
	return append(prog, bpf.RetConstant{})
}
