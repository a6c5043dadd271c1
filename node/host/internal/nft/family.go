package nft

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// family is what the rules of a drain for IPv4 and IPv6 differ in.
type family struct {
	suffix            string
	number            byte
	etherType         []byte
	address           nftables.SetDatatype
	source, dest, ttl field
	tooBig            terms
}

func familyOf(a netip.Addr) family {
	const unreachable, needsFragmenting, packetTooBig = 3, 4, 2
	if a.Is4() {
		code := field{expr.PayloadBaseTransportHeader, 1, 1}
		return family{"4", unix.NFPROTO_IPV4, []byte{0x08, 0x00}, nftables.TypeIPAddr, ip4Source, ip4Dest,
			field{expr.PayloadBaseNetworkHeader, 8, 1},
			append(append(equals(ipProtocol, unix.IPPROTO_ICMP), equals(icmpType, unreachable)...),
				equals(code, needsFragmenting)...)}
	}
	return family{"6", unix.NFPROTO_IPV6, []byte{0x86, 0xdd}, nftables.TypeIP6Addr, ip6Source, ip6Dest,
		field{expr.PayloadBaseNetworkHeader, 7, 1},
		append(equals(ipProtocol, unix.IPPROTO_ICMPV6), equals(icmpType, packetTooBig)...)}
}

const flagSYN, flagRST = 0x02, 0x04

func hasFlag(flag byte) terms {
	return terms{field{expr.PayloadBaseTransportHeader, 13, 1}.load(),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{flag}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: []byte{0}}}
}

func (f field) set(value ...byte) terms {
	return terms{&expr.Immediate{Register: 1, Data: value}, &expr.Payload{OperationType: expr.PayloadWrite,
		SourceRegister: 1, Base: f.base, Offset: f.offset, Len: f.length}}
}

// setTTL writes two bytes for IPv4, because the kernel updates the checksum by words.
func (v family) setTTL(ttl byte) terms {
	const offChecksum = 10
	if v.number == unix.NFPROTO_IPV6 {
		return v.ttl.set(ttl)
	}
	word := field{v.ttl.base, v.ttl.offset, 2}
	return terms{word.load(),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: []byte{0, 0xff}, Xor: []byte{ttl, 0}},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: word.base, Offset: word.offset,
			Len: word.length, CsumType: expr.CsumTypeInet, CsumOffset: offChecksum}}
}

// connection loads the client's address and both ports as the key of a set.
func (v family) connection() terms {
	ports := unix.NFT_REG32_00 + v.source.length/4
	return terms{v.source.load(),
		&expr.Payload{DestRegister: ports, Base: expr.PayloadBaseTransportHeader, Offset: 0, Len: 2},
		&expr.Payload{DestRegister: ports + 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}}
}

func (v family) connectionType() nftables.SetDatatype {
	return nftables.MustConcatSetType(v.address, nftables.TypeInetService, nftables.TypeInetService)
}
