package wire

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"quorate/internal/base/inetsum"
)

// Builder makes frames, each in memory of its own. gopacket would be too slow for the adverts of a
// search, but a test compares the frames with gopacket's.
type Builder struct{}

// NewBuilder returns a builder.
func NewBuilder() *Builder { return &Builder{} }

// ethernet builds a frame. Like veth and virtio devices, it does not pad to 60 bytes.
func ethernet(dst, src MAC, etherType uint16, header, payload []byte) []byte {
	return slices.Concat(dst[:], src[:], []byte{byte(etherType >> 8), byte(etherType)}, header, payload)
}

// ipv4Header returns a header without its total length and checksum, which finishIPv4 sets.
func ipv4Header(h IP) (b [ipv4Min]byte) {
	b[0], b[1], b[8], b[9] = 0x45, h.TOS, h.TTL, h.Protocol
	binary.BigEndian.PutUint16(b[4:], h.ID)
	src, dst := h.Src.As4(), h.Dst.As4()
	copy(b[12:], src[:])
	copy(b[16:], dst[:])
	return b
}

func finishIPv4(header []byte, payloadLen int) {
	binary.BigEndian.PutUint16(header[2:], uint16(len(header)+payloadLen))
	header[10], header[11] = 0, 0
	binary.BigEndian.PutUint16(header[10:], inetsum.Of(header))
}

// Raw builds a frame around a given IPv4 header. It sets the length and the checksum, as Linux does
// for a raw socket with IP_HDRINCL.
func (b *Builder) Raw(dst, src MAC, header, payload []byte) []byte {
	f := ethernet(dst, src, EtherIPv4, header, payload)
	finishIPv4(f[EthernetHeader:][:len(header)], len(payload))
	return f
}

// Packet builds an IPv4 or IPv6 packet.
func (b *Builder) Packet(dst, src MAC, h IP, payload []byte) []byte {
	if h.Src.Is6() {
		return packet6(dst, src, h, payload)
	}
	header := ipv4Header(h)
	return b.Raw(dst, src, header[:], payload)
}

// Echo builds an ICMP or ICMPv6 echo message.
func (b *Builder) Echo(dst, src MAC, h IP, e Echo) []byte {
	h.Protocol = ProtoICMP
	if h.Src.Is6() {
		h.Protocol = ProtoICMP6
	}
	return b.Packet(dst, src, h, EchoMessage(e, h.Src.Is6()))
}

// EchoMessage returns an ICMP or ICMPv6 echo message for a raw socket. The kernel sets the checksum
// of ICMPv6.
func EchoMessage(e Echo, six bool) []byte {
	m := make([]byte, icmpHeader)
	binary.BigEndian.PutUint16(m[4:], e.ID)
	binary.BigEndian.PutUint16(m[6:], e.Seq)
	switch {
	case !six:
		m[0] = e.Type
		binary.BigEndian.PutUint16(m[2:], inetsum.Of(m))
	case e.Type == EchoReply:
		m[0] = echoReply6
	default:
		m[0] = echoRequest6
	}
	return m
}

// ARP builds an ARP packet in a frame to dst.
func (b *Builder) ARP(dst, src MAC, a ARP) []byte {
	header := []byte{0, 1, 8, 0, 6, 4, byte(a.Op >> 8), byte(a.Op)} // Ethernet, IPv4, and their address lengths
	spa, tpa := a.SenderIP.As4(), a.TargetIP.As4()
	return ethernet(dst, src, EtherARP, header, slices.Concat(a.SenderMAC[:], spa[:], a.TargetMAC[:], tpa[:]))
}

// GratuitousARP builds the announcement keepalived and FRR send: a broadcast ARP request
// whose sender and target protocol address are the VIP and whose target hardware address is
// ff:ff:ff:ff:ff:ff (keepalived 2.2.7 and FRR 8.4.4, captured).
func (b *Builder) GratuitousARP(src MAC, vip netip.Addr) []byte {
	return b.ARP(Broadcast, src, ARP{Op: ARPRequest, SenderMAC: src, SenderIP: vip, TargetMAC: Broadcast,
		TargetIP: vip})
}
