package neigh

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/mdlayher/arp"
	"golang.org/x/sys/unix"
)

const etherTypeARP = 0x0806

// GratuitousARP is a gratuitous ARP as keepalived and FRR send it: a request from and for the VIP,
// everything broadcast, 42 octets (RFC 5944 4.6 and RFC 9568 8.1.2 allow requests).
func GratuitousARP(mac net.HardwareAddr, vip netip.Addr) ([]byte, error) {
	broadcast := net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	return requestFrame(mac, vip, broadcast, vip)
}

// probeFrame is an ARP probe (RFC 5227 1.1).
func probeFrame(mac net.HardwareAddr, vip netip.Addr) ([]byte, error) {
	return requestFrame(mac, netip.IPv4Unspecified(), make(net.HardwareAddr, 6), vip)
}

// RequestAt builds an ARP request to the host with MAC address to, or a broadcast if to is zero.
func RequestAt(to [6]byte, mac net.HardwareAddr, from, vip netip.Addr) ([]byte, error) {
	if !from.Is4() {
		from = netip.IPv4Unspecified()
	}
	f, err := requestFrame(mac, from, make(net.HardwareAddr, 6), vip)
	if err == nil && to != [6]byte{} {
		copy(f, to[:])
	}
	return f, err
}

// requestFrame is a broadcast ARP request.
func requestFrame(mac net.HardwareAddr, from netip.Addr, target net.HardwareAddr,
	vip netip.Addr) ([]byte, error) {
	p, err := arp.NewPacket(arp.OperationRequest, mac, from, target, vip)
	if err != nil {
		return nil, fmt.Errorf("gratuitous ARP for %s from %s: %w", vip, mac, err)
	}
	b, err := p.MarshalBinary()
	if err != nil {
		return nil, err
	}
	frame := make([]byte, 0, 14+len(b))
	frame = append(frame, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff)
	frame = append(frame, mac...)
	frame = append(frame, etherTypeARP>>8, etherTypeARP&0xff)
	return append(frame, b...), nil
}

// takeoverFrame announces an IPv4 VIP at the IP layer, for the fence of a dead predecessor: its inet
// table cannot see a gratuitous ARP. The frame is an ICMP echo reply from the VIP to all hosts with
// TTL 1. Every interface receives that group, and every other host ignores a reply that it did not
// ask for.
func takeoverFrame(mac net.HardwareAddr, vip netip.Addr) []byte {
	group := MulticastMAC(AllHosts)
	header := slices.Concat([]byte{0x45, 0, 0, 28, 0, 0, 0x40, 0, 1, unix.IPPROTO_ICMP, 0, 0},
		vip.AsSlice(), AllHosts.AsSlice())
	var sum uint32 // RFC 1071
	for word := range slices.Chunk(header, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	binary.BigEndian.PutUint16(header[10:], ^uint16(sum))
	return slices.Concat(group[:], mac, []byte{8, 0}, header, []byte{ICMPEchoReply, 0, 0xff, 0xff, 0, 0, 0, 0})
}
