package synprobe

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	flagFIN, flagSYN, flagRST, flagACK = 0x01, 0x02, 0x04, 0x10
	ipv4Len, ipv6Len, tcpLen           = 20, 40, 20
	hopLimit                           = 64
	probeMSS, probeWindow              = 1220, 0xffff
)

// segment returns an IP packet with an empty TCP segment.
func segment(from, to netip.AddrPort, seq uint32, flags byte) []byte {
	be := binary.BigEndian
	tcp := make([]byte, tcpLen)
	if flags == flagSYN {
		tcp = be.AppendUint16(append(tcp, 2, 4), probeMSS) // some firewalls drop a SYN without an MSS option
	}
	be.PutUint16(tcp, from.Port())
	be.PutUint16(tcp[2:], to.Port())
	be.PutUint32(tcp[4:], seq)
	tcp[12], tcp[13] = byte(len(tcp)/4)<<4, flags
	be.PutUint16(tcp[14:], probeWindow)
	addrs, size := slices.Concat(from.Addr().AsSlice(), to.Addr().AsSlice()), byte(len(tcp))
	be.PutUint16(tcp[16:], checksum(slices.Concat(addrs, []byte{0, unix.IPPROTO_TCP, 0, size}, tcp)))
	if to.Addr().Is6() {
		return slices.Concat([]byte{0x60, 0, 0, 0, 0, size, unix.IPPROTO_TCP, hopLimit}, addrs, tcp)
	}
	ip := slices.Concat([]byte{0x45, 0, 0, ipv4Len + size, 0, 0, 0x40, 0, hopLimit, unix.IPPROTO_TCP, 0, 0}, addrs)
	be.PutUint16(ip[10:], checksum(ip))
	return append(ip, tcp...)
}

// isProbe reports whether a TCP header is that of a probe's SYN. Real clients send more options.
func isProbe(tcp []byte) bool {
	be := binary.BigEndian
	onlyMSS := len(tcp) == tcpLen+4 && be.Uint16(tcp[tcpLen+2:]) == probeMSS
	return onlyMSS && tcp[13] == flagSYN && be.Uint16(tcp[14:]) == probeWindow
}

// checksum is the Internet checksum (RFC 1071) of an even number of bytes.
func checksum(b []byte) uint16 {
	var sum uint32
	for ; len(b) > 1; b = b[2:] {
		sum += uint32(binary.BigEndian.Uint16(b))
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// forThisHost begins a filter. It drops frames for other hosts, such as a probe that a switch floods.
func forThisHost() []bpf.Instruction {
	return []bpf.Instruction{bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_HOST, SkipTrue: 1}, bpf.RetConstant{}}
}

// replyFilter passes the packets that have or acknowledge seq.
func replyFilter(six bool, seq uint32) []bpf.Instruction {
	var header bpf.Instruction = bpf.LoadMemShift{}
	if six {
		header = bpf.LoadConstant{Dst: bpf.RegX, Val: ipv6Len}
	}
	return []bpf.Instruction{header,
		bpf.LoadIndirect{Off: 4, Size: 4}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: seq, SkipTrue: 2},
		bpf.LoadIndirect{Off: 8, Size: 4}, bpf.JumpIf{Cond: bpf.JumpEqual, Val: seq + 1, SkipFalse: 1},
		bpf.RetConstant{Val: 128}, bpf.RetConstant{}}
}

// reply is what a packet says about a SYN.
type reply uint8

const (
	noReply reply = iota
	accepted
	refused
	// returned is the SYN itself. No reply would follow, because Linux discards a packet from its own address.
	returned
)

// splitSegment returns the addresses and the TCP segment of an IP packet. The segment is nil if there is no whole header.
func splitSegment(b []byte) (from, to netip.Addr, tcp []byte) {
	if len(b) < ipv4Len+tcpLen {
		return from, to, nil
	}
	header, proto := int(b[0]&0xf)*4, b[9]
	from, to = netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:]))
	if b[0]>>4 == 6 {
		header, proto = ipv6Len, b[6]
		from, to = netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:]))
	}
	if proto != unix.IPPROTO_TCP || len(b) < header+tcpLen {
		return from, to, nil
	}
	return from, to, b[header:]
}

// parseReply returns the local port of a reply to the SYN with seq. It ignores the source: a NAT server in this
// director's subnet replies from its own address.
func parseReply(b []byte, seq uint32) (port uint16, kind reply) {
	_, _, tcp := splitSegment(b)
	if tcp == nil {
		return 0, noReply
	}
	be := binary.BigEndian
	switch flags, acknowledges := tcp[13]&(flagSYN|flagRST|flagACK), be.Uint32(tcp[8:]) == seq+1; {
	case flags == flagSYN && be.Uint32(tcp[4:]) == seq:
		return be.Uint16(tcp), returned
	case flags == flagSYN|flagACK && acknowledges:
		return be.Uint16(tcp[2:]), accepted
	case flags == flagRST|flagACK && acknowledges:
		return be.Uint16(tcp[2:]), refused
	}
	return 0, noReply
}
