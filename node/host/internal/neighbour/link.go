package neighbour

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const (
	answerWait = 500 * time.Millisecond
	// maxVIPs keeps a socket filter within the kernel's limits.
	maxVIPs = 512
	// The filter tells where a packet has arrived by the number of bytes that it passes.
	fromLink, fromElsewhere = 1, 2
)

// Link is an interface to ask on.
type Link struct {
	net.Interface
	// Own are its addresses without the VIPs. A request updates the receiver's cache, so it must not come
	// from a VIP.
	Own []netip.Prefix
}

// Gateway returns the router of the default route on the link, if any. A valid vip selects the routing table.
func (l Link) Gateway(vip netip.Addr, is6 bool) netip.Addr {
	far := netip.MustParseAddr("198.19.255.254") // reserved for benchmarks; no packet is sent there
	if is6 {
		far = netip.MustParseAddr("2001:2::fffe")
	}
	routes, _ := netlink.RouteGetWithOptions(far.AsSlice(), // it fails without a route
		&netlink.RouteGetOptions{OifIndex: l.Index, SrcAddr: vip.AsSlice()})
	if len(routes) == 0 || routes[0].LinkIndex != l.Index {
		return netip.Addr{}
	}
	gateway, _ := netip.AddrFromSlice(routes[0].Gw)
	return gateway.Unmap()
}

// Misses reports whether a host leaves a request unanswered. It is false if the host cannot be asked.
func (l Link) Misses(host netip.Addr) bool {
	if !host.IsValid() || Cached(l.Index, host).Static {
		return false
	}
	from := netip.IPv4Unspecified() // routers ignore a sender from another subnet, but answer a probe
	if at := slices.IndexFunc(l.Own, func(p netip.Prefix) bool { return p.Contains(host) }); at >= 0 {
		from = l.Own[at].Addr()
	} else if host.Is6() {
		return false
	}
	senders, err := Solicit(Question{Link: &l.Interface, From: from, To: host, MACs: [][6]byte{{}}, Timeout: answerWait})
	return err == nil && len(senders) == 0
}

// Listen calls heard if an IP or ARP packet arrives on the link in time, or a packet for a VIP
// on another interface. It also does if it cannot listen. provoke runs once it listens.
func (l Link) Listen(vips []netip.Addr, wait time.Duration, provoke func(), heard func(elsewhere bool)) {
	filter, _ := bpf.Assemble(l.filter(vips)) // every instruction is valid
	conn, err := packet.Listen(&net.Interface{}, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: filter})
	if err != nil {
		heard(false)
		return
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetReadDeadline(time.Now().Add(wait))
	go provoke()
	if n, _, err := conn.ReadFrom(make([]byte, fromElsewhere)); err == nil {
		heard(n == fromElsewhere)
	}
}

// filter passes the packets of Listen. A blocked switch port still sends multicast, such as BPDUs, LLDP and a
// hypervisor's MLD reports. A VIP is recognized by its last four bytes.
func (l Link) filter(vips []netip.Addr) []bpf.Instruction {
	const lastOfIPv4, lastOfIPv6 = 16, 36 // in the destination address
	drop := bpf.RetConstant{}
	program := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpGreaterThan, Val: unix.PACKET_BROADCAST, SkipTrue: 6}, // only PACKET_HOST is less
		bpf.LoadExtension{Num: bpf.ExtLinkLayerType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ARPHRD_LOOPBACK, SkipTrue: 4},
		bpf.LoadExtension{Num: bpf.ExtProto},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IPV6, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IP, SkipTrue: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_ARP, SkipTrue: 4},
		drop,
		bpf.LoadAbsolute{Off: lastOfIPv6, Size: 4},
		bpf.Jump{Skip: 1},
		bpf.LoadAbsolute{Off: lastOfIPv4, Size: 4},
		bpf.TAX{},
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(l.Index), SkipFalse: 1},
		bpf.RetConstant{Val: fromLink},
		bpf.TXA{},
	}
	for _, vip := range vips[:min(len(vips), maxVIPs)] {
		last := vip.As16()
		program = append(program,
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(last[12:]), SkipFalse: 1},
			bpf.RetConstant{Val: fromElsewhere})
	}
	return append(program, drop)
}
