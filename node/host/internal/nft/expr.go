package nft

import (
	"encoding/binary"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// terms is a part of an nftables rule.
type terms = []expr.Any

// operand is a header field or a piece of packet metadata.
type operand interface{ load() expr.Any }

// field is a position in a packet header.
type field struct {
	base           expr.PayloadBase
	offset, length uint32
}

func (f field) load() expr.Any {
	return &expr.Payload{DestRegister: 1, Base: f.base, Offset: f.offset, Len: f.length}
}

type metaKey expr.MetaKey

func (k metaKey) load() expr.Any { return &expr.Meta{Key: expr.MetaKey(k), Register: 1} }

var (
	etherDest    = field{expr.PayloadBaseLLHeader, 0, 6}
	etherSource  = field{expr.PayloadBaseLLHeader, 6, 6}
	arpProtocol  = field{expr.PayloadBaseNetworkHeader, 2, 2}
	arpOperation = field{expr.PayloadBaseNetworkHeader, 6, 2}
	arpSender    = field{expr.PayloadBaseNetworkHeader, 14, 4}
	arpTarget    = field{expr.PayloadBaseNetworkHeader, 24, 4}
	ip4Source    = field{expr.PayloadBaseNetworkHeader, 12, 4}
	ip4Dest      = field{expr.PayloadBaseNetworkHeader, 16, 4}
	ip6Source    = field{expr.PayloadBaseNetworkHeader, 8, 16}
	ip6Dest      = field{expr.PayloadBaseNetworkHeader, 24, 16}
	icmpType     = field{expr.PayloadBaseTransportHeader, 0, 1}
	firstWord    = field{expr.PayloadBaseTransportHeader, 0, 4}
)

const (
	ipFamily       = metaKey(expr.MetaKeyNFPROTO)
	ipProtocol     = metaKey(expr.MetaKeyL4PROTO)
	inDevice       = metaKey(expr.MetaKeyIIF)
	inType         = metaKey(expr.MetaKeyIIFTYPE)
	outDevice      = metaKey(expr.MetaKeyOIF)
	packetMark     = metaKey(expr.MetaKeyMARK)
	packetPriority = metaKey(expr.MetaKeyPRIORITY)

	loopback     = 1 // index of lo in every network namespace
	dynsetDelete = 2 // NFT_DYNSET_OP_DELETE, since Linux 5.4
)

func equals(o operand, value ...byte) terms {
	return terms{o.load(), &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: value}}
}

func differs(o operand, value ...byte) terms {
	return terms{o.load(), &expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: value}}
}

func below(o operand, value ...byte) terms {
	return terms{o.load(), &expr.Cmp{Op: expr.CmpOpLt, Register: 1, Data: value}}
}

// number encodes a value of packet metadata.
func number(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func isLoopback(device metaKey) terms { return equals(device, number(loopback)...) }

// toLocalAddress matches if the destination is an address of this host, or of the incoming interface.
func toLocalAddress(onInterface bool) terms {
	return terms{&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true, FlagIIF: onInterface},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: number(unix.RTN_LOCAL)}}
}

func fromEthernet() terms {
	return equals(inType, binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)...)
}

func inSet(o operand, s *nftables.Set) terms {
	return terms{o.load(), &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID}}
}

func notInSet(o operand, s *nftables.Set) terms {
	return terms{o.load(), &expr.Lookup{SourceRegister: 1, SetName: s.Name, SetID: s.ID, Invert: true}}
}

// addToSet adds the operand to a set for good. Many kernels before Linux 5.13 refuse the update
// operation on a set without timeouts.
func addToSet(o operand, s *nftables.Set) terms {
	return terms{o.load(), &expr.Dynset{SrcRegKey: 1, SetName: s.Name, SetID: s.ID,
		Operation: unix.NFT_DYNSET_OP_ADD}}
}

// updateSet adds the operand to a set, or restarts its timeout.
func updateSet(o operand, s *nftables.Set, timeout time.Duration) terms {
	return terms{o.load(), &expr.Dynset{SrcRegKey: 1, SetName: s.Name, SetID: s.ID,
		Operation: unix.NFT_DYNSET_OP_UPDATE, Timeout: timeout}}
}

func deleteFromSet(o operand, s *nftables.Set) terms {
	return terms{o.load(), &expr.Dynset{SrcRegKey: 1, SetName: s.Name, SetID: s.ID, Operation: dynsetDelete}}
}

func setMeta(k metaKey, value uint32) terms {
	return terms{&expr.Immediate{Register: 1, Data: number(value)},
		&expr.Meta{Key: expr.MetaKey(k), SourceRegister: true, Register: 1}}
}

func untrack() terms { return terms{&expr.Notrack{}} }

func accept() terms { return terms{&expr.Verdict{Kind: expr.VerdictAccept}} }

func drop() terms { return terms{&expr.Verdict{Kind: expr.VerdictDrop}} }

func jump(to *nftables.Chain) terms {
	return terms{&expr.Verdict{Kind: expr.VerdictJump, Chain: to.Name}}
}
