package neigh

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"quorate/internal/base/inetsum"

	"github.com/mdlayher/arp"
	"golang.org/x/sys/unix"
)

var broadcastMAC = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// GratuitousARP is a gratuitous ARP as keepalived and FRR send it: a request from and for the VIP,
// everything broadcast, 42 octets (RFC 5944 4.6 and RFC 9568 8.1.2 allow requests).
func GratuitousARP(mac net.HardwareAddr, vip netip.Addr) ([]byte, error) {
	return requestFrame(mac, vip, broadcastMAC, vip)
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
	return slices.Concat(broadcastMAC, mac, []byte{8, 6}, b), nil
}

// takeoverFrame announces an IPv4 VIP at the IP layer, for the fence of a dead predecessor: its inet
// table cannot see a gratuitous ARP. The frame is an ICMP echo reply from the VIP to all hosts with
// TTL 1. Every interface receives that group, and every other host ignores a reply that it did not
// ask for.
func takeoverFrame(mac net.HardwareAddr, vip netip.Addr) []byte {
	group := MulticastMAC(AllHosts)
	header := slices.Concat([]byte{0x45, 0, 0, 28, 0, 0, 0x40, 0, 1, unix.IPPROTO_ICMP, 0, 0},
		vip.AsSlice(), AllHosts.AsSlice())
	binary.BigEndian.PutUint16(header[10:], inetsum.Of(header))
	return slices.Concat(group[:], mac, []byte{8, 0}, header, []byte{ICMPEchoReply, 0, 0xff, 0xff, 0, 0, 0, 0})
}
