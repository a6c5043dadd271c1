package rtnetlink

import (
	"math"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/node/host/internal/neigh"
)

// Offsets in a frame with an MLD message, which Linux sends after 8 bytes of hop-by-hop options.
const (
	mldOptionsAt = 14 + 40
	mldAt        = mldOptionsAt + 8
	mldGroupsAt  = mldAt + 8 // the group of version 1, or the first record of version 2
)

// ICMPv6 types (RFC 2710, RFC 3810).
const (
	mldReport  = 131
	mldDone    = 132
	mld2Report = 143
)

const (
	mldRecordSize = 20 // without sources, which solicited-node groups never have
	mldRecords    = (14 + 1500 - mldGroupsAt) / mldRecordSize
	mldLeave      = 3 // the record type CHANGE_TO_INCLUDE_MODE
	// solicitedMark is bytes 9 to 12 of a solicited-node group, ff02::1:ffxx:xxxx.
	solicitedMark, solicitedMarkAt = 0x000001ff, 9
)

// matchReports is a tc classifier that matches IGMP, and the MLD messages of a listener.
func matchReports() []bpf.Instruction {
	match, other := bpf.RetConstant{Val: math.MaxUint32}, bpf.RetConstant{Val: 0}
	return append(untilMLD(match, other), match)
}

// dropBackupReports is a tc classifier with direct action. Of the frames that matchReports matches, it
// passes only those that report a solicited-node group as joined. An interface is in such a group only
// while it has an IPv6 address, so a backup's virtual interface sends nothing, and snooping switches
// still deliver neighbour solicitations to the owner.
func dropBackupReports() []bpf.Instruction {
	pass, drop := bpf.RetConstant{Val: math.MaxUint32}, bpf.RetConstant{Val: 2} // TC_ACT_UNSPEC, TC_ACT_SHOT
	prog := append(untilMLD(drop, pass),
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: mld2Report, SkipTrue: 5},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: mldDone, SkipTrue: 3},
		bpf.LoadAbsolute{Off: mldGroupsAt + solicitedMarkAt, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: solicitedMark, SkipTrue: 1},
		pass,
		drop)
	for k := range uint32(mldRecords) { // classic BPF has no loops
		record := mldGroupsAt + k*mldRecordSize
		prog = append(prog,
			bpf.LoadExtension{Num: bpf.ExtLen},
			bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: record + mldRecordSize, SkipTrue: 1},
			drop,
			bpf.LoadAbsolute{Off: record + 4 + solicitedMarkAt, Size: 4},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: solicitedMark, SkipTrue: 3},
			bpf.LoadAbsolute{Off: record, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: mldLeave, SkipTrue: 1},
			pass)
	}
	return append(prog, drop)
}

// untilMLD begins a program. It returns igmp for IGMP, continues with the ICMPv6 type in the
// accumulator for a listener's MLD message, and returns other for the rest.
func untilMLD(igmp, other bpf.RetConstant) []bpf.Instruction {
	require := func(value uint32) []bpf.Instruction {
		return []bpf.Instruction{bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipTrue: 1}, other}
	}
	load := func(offset uint32) []bpf.Instruction {
		return []bpf.Instruction{bpf.LoadAbsolute{Off: offset, Size: 1}}
	}
	return slices.Concat(
		[]bpf.Instruction{
			bpf.LoadAbsolute{Off: 12, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IP, SkipTrue: 4},
		},
		load(14+9), require(unix.IPPROTO_IGMP), []bpf.Instruction{igmp},
		require(unix.ETH_P_IPV6),
		load(14+6), require(unix.IPPROTO_HOPOPTS),
		load(mldOptionsAt), require(neigh.ProtocolICMPv6),
		load(mldOptionsAt+1), require(0), // no more than 8 bytes
		load(mldAt),
		[]bpf.Instruction{
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: mldReport, SkipTrue: 3},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: mldDone, SkipTrue: 2},
		},
		require(mld2Report))
}
