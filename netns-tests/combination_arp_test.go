package netnstests

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"quorate/sim/netns"
)

// The sender of an arpWatch's requests.
var (
	watchMAC = net.HardwareAddr{2, 0, 0, 0, 0, 9}
	watchIP4 = net.IP{192, 168, 2, 9}
	watchIP6 = net.ParseIP("fd02::9")
)

// arpWatch records which hosts answer ARP or ND for some addresses. It asks at each host's switch port, so
// it can tell apart hosts that share a virtual MAC address.
type arpWatch struct {
	addrs    []netip.Addr
	interval time.Duration

	mu      sync.Mutex
	answers []arpAnswer
}

type arpAnswer struct {
	asked time.Time
	addr  netip.Addr
	host  string
}

// answered returns the hosts that answered a request sent since an instant, in the order of their last answers.
func (a *arpWatch) answered(addr netip.Addr, since time.Time) (hosts []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range slices.Backward(a.answers) {
		if r.addr == addr && !r.asked.Before(since) && !slices.Contains(hosts, r.host) {
			hosts = append(hosts, r.host)
		}
	}
	slices.Reverse(hosts)
	return hosts
}

// watch asks a host until ctx ends or the host is removed.
func (a *arpWatch) watch(ctx context.Context, l *netns.Lab, host string) error {
	toWatch, err := bpf.Assemble([]bpf.Instruction{ // the switch floods the answers to the other ports too
		bpf.LoadExtension{Num: bpf.ExtType}, bpf.JumpIf{Val: unix.PACKET_OUTGOING, SkipTrue: 3},
		bpf.LoadAbsolute{Off: 2, Size: 4}, bpf.JumpIf{Val: uint32(watchMAC[5]), SkipFalse: 1},
		bpf.RetConstant{Val: 256}, bpf.RetConstant{}})
	if err != nil {
		return err
	}
	var conn *packet.Conn
	if err := l.Switch().Do(func() error {
		port, err := net.InterfaceByName(host)
		if err == nil {
			conn, err = packet.Listen(port, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: toWatch})
		}
		return err
	}); err != nil {
		return err
	}
	go func() {
		defer conn.Close()
		for frame := make([]byte, 256); ctx.Err() == nil; {
			asked := time.Now()
			for _, addr := range a.addrs {
				_, err := conn.WriteTo(whoHas(addr), &packet.Addr{HardwareAddr: layers.EthernetBroadcast})
				if errors.Is(err, unix.ENXIO) || errors.Is(err, unix.ENODEV) { // any other error loses only this request
					return
				}
			}
			for _ = conn.SetReadDeadline(time.Now().Add(a.interval)); ; {
				n, _, err := conn.ReadFrom(frame)
				if err != nil {
					break
				}
				if addr, ok := answeredAddress(frame[:n]); ok {
					a.mu.Lock()
					a.answers = append(a.answers, arpAnswer{asked, addr, host})
					a.mu.Unlock()
				}
			}
		}
	}()
	return nil
}

func whoHas(addr netip.Addr) []byte {
	ethernet := &layers.Ethernet{SrcMAC: watchMAC, DstMAC: layers.EthernetBroadcast, EthernetType: layers.EthernetTypeARP}
	parts := []gopacket.SerializableLayer{ethernet, &layers.ARP{AddrType: layers.LinkTypeEthernet,
		Protocol: layers.EthernetTypeIPv4, Operation: layers.ARPRequest, SourceHwAddress: watchMAC,
		SourceProtAddress: watchIP4, DstHwAddress: make([]byte, 6), DstProtAddress: addr.AsSlice()}}
	if target := addr.AsSlice(); addr.Is6() {
		group := append(net.ParseIP("ff02::1:ff00:0")[:13], target[13:]...)
		ethernet.DstMAC, ethernet.EthernetType = append(net.HardwareAddr{0x33, 0x33}, group[12:]...), layers.EthernetTypeIPv6
		ip := &layers.IPv6{Version: 6, HopLimit: 255, NextHeader: layers.IPProtocolICMPv6, SrcIP: watchIP6, DstIP: group}
		icmp := &layers.ICMPv6{TypeCode: layers.CreateICMPv6TypeCode(layers.ICMPv6TypeNeighborSolicitation, 0)}
		_ = icmp.SetNetworkLayerForChecksum(ip) // fails only for other layers
		parts = []gopacket.SerializableLayer{ethernet, ip, icmp, &layers.ICMPv6NeighborSolicitation{TargetAddress: target,
			Options: layers.ICMPv6Options{{Type: layers.ICMPv6OptSourceAddress, Data: watchMAC}}}}
	}
	buf := gopacket.NewSerializeBuffer()
	if err := gopacket.SerializeLayers(buf, gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true},
		parts...); err != nil {
		panic(err)
	}
	return buf.Bytes()
}

func answeredAddress(frame []byte) (netip.Addr, bool) {
	for _, l := range gopacket.NewPacket(frame, layers.LayerTypeEthernet, gopacket.NoCopy).Layers() {
		switch l := l.(type) {
		case *layers.ARP:
			if l.Operation == layers.ARPReply {
				return netip.AddrFromSlice(l.SourceProtAddress)
			}
		case *layers.ICMPv6NeighborAdvertisement:
			return netip.AddrFromSlice(l.TargetAddress)
		}
	}
	return netip.Addr{}, false
}
