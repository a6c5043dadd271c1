package synprobe

import (
	"encoding/binary"

	"golang.org/x/net/bpf"

	"quorate/node/host/internal/rawtcp"
)

// isProbe reports whether a TCP header is that of a probe's SYN. Real clients send more options.
func isProbe(tcp []byte) bool {
	be := binary.BigEndian
	onlyMSS := len(tcp) == rawtcp.TCPLen+4 && be.Uint16(tcp[rawtcp.TCPLen+2:]) == rawtcp.MSS
	return onlyMSS && tcp[13] == rawtcp.SYN && be.Uint16(tcp[14:]) == rawtcp.Window
}

// replyFilter passes the packets that have or acknowledge seq.
func replyFilter(six bool, seq uint32) []bpf.Instruction {
	var header bpf.Instruction = bpf.LoadMemShift{}
	if six {
		header = bpf.LoadConstant{Dst: bpf.RegX, Val: rawtcp.IPv6Len}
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

// parseReply returns the local port of a reply to the SYN with seq. It ignores the source: a NAT server in this
// director's subnet replies from its own address.
func parseReply(b []byte, seq uint32) (port uint16, kind reply) {
	_, _, tcp := rawtcp.Split(b)
	if tcp == nil {
		return 0, noReply
	}
	be := binary.BigEndian
	switch flags, acknowledges := tcp[13]&(rawtcp.SYN|rawtcp.RST|rawtcp.ACK), be.Uint32(tcp[8:]) == seq+1; {
	case flags == rawtcp.SYN && be.Uint32(tcp[4:]) == seq:
		return be.Uint16(tcp), returned
	case flags == rawtcp.SYN|rawtcp.ACK && acknowledges:
		return be.Uint16(tcp[2:]), accepted
	case flags == rawtcp.RST|rawtcp.ACK && acknowledges:
		return be.Uint16(tcp[2:]), refused
	}
	return 0, noReply
}
