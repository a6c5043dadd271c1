package host

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/packet"

	"quorate/internal/testenv/oldkernel"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/vrrp"
)

// TestOnOldKernel repeats the tests of code that falls back on Linux 4.18.
func TestOnOldKernel(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"TestIPv6Groups", "TestFence/stopped", "TestFence/killed_IPv6", "TestFenceFlushed"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			oldkernel.Linux418.Run(t, name)
		})
	}
}

// TestIPv6Groups: a socket receives the adverts of its own multicast group only, although the host has
// joined another group too.
func TestIPv6Groups(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	wire := hosttest.OpenTap(t, v1)
	groups := []netip.Addr{vrrp.Group(true), netip.MustParseAddr("ff02::13")}
	var sockets []*vrrpSocket
	for _, g := range groups {
		s, err := openVRRP("v0", v0.Attrs().Index, node.Socket{Group: g, IPv6: true})
		hosttest.Must(t, err)
		t.Cleanup(func() { _ = s.Close() })
		sockets = append(sockets, s)
	}
	got := make([][]netip.Addr, len(groups))
	hosttest.Eventually(t, 10*time.Second, func() bool { // IPv6 starts on the interface a little later
		for _, g := range groups {
			f := slices.Concat([]byte{0x33, 0x33}, g.AsSlice()[12:], []byte(v1.Attrs().HardwareAddr),
				[]byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 8, vrrp.ProtocolNumber, vrrp.TTL},
				netip.MustParseAddr("fe80::2").AsSlice(), g.AsSlice(), []byte("advert!!"))
			_, err := wire.C.WriteTo(f, &packet.Addr{HardwareAddr: f[:6]})
			hosttest.Must(t, err)
		}
		for k, s := range sockets {
			hosttest.Must(t, s.Receive(make([]byte, 1500), func(p vrrp.Packet) { got[k] = append(got[k], p.Dst) }))
		}
		return len(got[0]) > 2 && len(got[1]) > 2
	}, func() string { return "no adverts arrive" })
	for k, g := range groups {
		if !slices.Equal(slices.Compact(got[k]), []netip.Addr{g}) {
			t.Errorf("the socket for %s received adverts for %v", g, got[k])
		}
	}
}
