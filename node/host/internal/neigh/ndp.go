package neigh

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/ndp"
)

// The multicast groups that announcements are sent to.
var (
	AllHosts    = netip.MustParseAddr("224.0.0.1")
	AllNodes    = netip.MustParseAddr("ff02::1")
	allNodesMAC = net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1}
)

// NeighbourFrame is an unsolicited neighbour advertisement as keepalived sends it: from the VIP
// itself to all nodes, hop limit 255, override, router if this host forwards (RFC 4861 7.2.6; RFC
// 9568 8.2.2).
func NeighbourFrame(mac net.HardwareAddr, vip netip.Addr, router bool) ([]byte, error) {
	body, err := ndp.MarshalMessageChecksum(&ndp.NeighborAdvertisement{
		Router: router, Override: true, TargetAddress: vip,
		Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: mac}},
	}, vip, AllNodes)
	if err != nil {
		return nil, fmt.Errorf("neighbour advertisement for %s from %s: %w", vip, mac, err)
	}
	return icmp6Frame(mac, allNodesMAC, vip, AllNodes, body), nil
}

// solicitationFrame is a duplicate address probe. It has no source address, so the reply goes to all
// nodes (RFC 4862 5.4.2).
func solicitationFrame(mac net.HardwareAddr, vip netip.Addr) ([]byte, error) {
	group, err := ndp.SolicitedNodeMulticast(vip)
	if err != nil {
		return nil, fmt.Errorf("neighbour solicitation for %s: %w", vip, err)
	}
	body, err := ndp.MarshalMessageChecksum(&ndp.NeighborSolicitation{TargetAddress: vip},
		netip.IPv6Unspecified(), group)
	if err != nil {
		return nil, fmt.Errorf("neighbour solicitation for %s from %s: %w", vip, mac, err)
	}
	to := MulticastMAC(group)
	return icmp6Frame(mac, to[:], netip.IPv6Unspecified(), group, body), nil
}

// SolicitationAt builds a neighbour solicitation to the host with MAC address to, or a multicast if
// to is zero. The receiver learns only the sender's MAC address, for its reply.
func SolicitationAt(to [6]byte, mac net.HardwareAddr, from, vip netip.Addr) ([]byte, error) {
	dst := vip
	if to == [6]byte{} {
		group, err := ndp.SolicitedNodeMulticast(vip)
		if err != nil {
			return nil, fmt.Errorf("neighbour solicitation for %s: %w", vip, err)
		}
		dst, to = group, MulticastMAC(group)
	}
	body, err := ndp.MarshalMessageChecksum(&ndp.NeighborSolicitation{TargetAddress: vip,
		Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: mac}}}, from, dst)
	if err != nil {
		return nil, fmt.Errorf("neighbour solicitation for %s from %s: %w", vip, mac, err)
	}
	return icmp6Frame(mac, to[:], from, dst, body), nil
}

// icmp6Frame puts the headers around an ICMPv6 message of neighbour discovery: hop limit 255 (RFC
// 4861 3.1).
func icmp6Frame(mac, to net.HardwareAddr, from, group netip.Addr, body []byte) []byte {
	f := make([]byte, 0, 14+40+len(body))
	f = append(f, to...)
	f = append(f, mac...)
	f = append(f, 0x86, 0xdd, 0x60, 0, 0, 0)
	f = binary.BigEndian.AppendUint16(f, uint16(len(body)))
	f = append(f, ProtocolICMPv6, 255)
	src, dst := from.As16(), group.As16()
	f = append(append(f, src[:]...), dst[:]...)
	return append(f, body...)
}

// IP protocol numbers and ICMP types.
const (
	ProtocolICMPv6         = 58
	NeighbourAdvertisement = 136
	NeighbourSolicitation  = 135
	ICMPEchoReply          = 0
)

// MulticastMAC is RFC 1112 6.4 and RFC 2464 7.
func MulticastMAC(a netip.Addr) [6]byte {
	if a.Is6() {
		v := a.As16()
		return [6]byte{0x33, 0x33, v[12], v[13], v[14], v[15]}
	}
	v := a.As4()
	return [6]byte{1, 0, 0x5e, v[1] & 0x7f, v[2], v[3]}
}
