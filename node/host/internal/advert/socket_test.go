package advert

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/harness/testenv/oldkernel"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/vrrp"
)

var group = vrrp.Group(false)

func TestAdvertOnTheWire(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	hosttest.AddIP(t, v0, "10.9.0.77/24") // an advert must not take another address than the one it is told
	wire := hosttest.OpenTap(t, v1)
	s, err := Open("v0", v0.Attrs().Index, node.Socket{Group: group})
	hosttest.Must(t, err)
	for _, src := range []string{"10.9.0.1", "10.9.0.77"} {
		hosttest.Must(t, s.Send(vrrp.Packet{Src: netip.MustParseAddr(src), Dst: group,
			Payload: []byte("advert!!")}))
		f := wire.Next(0x0800, func([]byte) bool { return true })
		copy(f[18:20], "id")                // the kernel counts
		copy(f[24:26], "ck")                // and sums it
		a := netip.MustParseAddr(src).As4() //
		want := "01005e000012" + "020000000001" + "0800" +
			"45c0001c" + "6964" + "0000" + "ff70" + "636b" + hex.EncodeToString(a[:]) + "e0000012" +
			hex.EncodeToString([]byte("advert!!"))
		if got := hex.EncodeToString(f); got != want {
			t.Errorf("from %s\n got %s\nwant %s", src, got, want)
		}
	}
	advert := vrrp.Packet{Src: netip.MustParseAddr("10.9.0.1"), Dst: group, Payload: []byte("advert!!")}
	if n := testing.AllocsPerRun(100, func() { hosttest.Must(t, s.Send(advert)) }); n != 0 {
		t.Errorf("an advert that is sent costs %v allocations", n)
	}
	if err := s.Send(vrrp.Packet{Src: netip.MustParseAddr("10.9.0.9"), Dst: group,
		Payload: []byte("x")}); err == nil {
		t.Error("sent from an address this host does not have")
	}

	// What comes in: the group's packets of protocol 112 whatever their TTL, nothing else.
	wire.Put("10.9.0.2", "10.9.0.1", 255, 112, "unicast")
	wire.Put("10.9.0.2", "224.0.0.18", 255, 2, "another protocol")
	wire.Put("10.9.0.2", "224.0.0.251", 255, 112, "another group")
	wire.Put("10.9.0.2", "224.0.0.18", 254, 112, "through a router")
	wire.Put("10.9.0.3", "224.0.0.18", 255, 112, "good")
	buf := make([]byte, 2000)
	var got []string
	ears, err := NewPoller()
	hosttest.Must(t, err)
	hosttest.Must(t, ears.Add(s))
	for len(got) < 2 {
		fds, err := ears.wait()
		hosttest.Must(t, err)
		if !slices.Equal(fds, []int{s.fd}) {
			t.Fatalf("packets wait in %v, not in %d", fds, s.fd)
		}
		err = s.Receive(buf, func(p vrrp.Packet) {
			got = append(got, fmt.Sprintf("%s %s %d %s", p.Src, p.Dst, p.TTL, p.Payload))
		})
		hosttest.Must(t, err)
		ears.rearm(s.fd)
	}
	if want := []string{"10.9.0.2 224.0.0.18 254 through a router",
		"10.9.0.3 224.0.0.18 255 good"}; !slices.Equal(got,
		want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for range 100 {
		wire.Put("10.9.0.3", "224.0.0.18", 255, 112, "again")
	}
	heard := 0
	if n := testing.AllocsPerRun(99, func() {
		if _, ok, err := s.receiveOne(s.fd, buf); ok && err == nil {
			heard++
		}
	}); heard != 100 || n != 0 {
		t.Errorf("%d adverts heard, %v allocations for each", heard, n)
	}
	ended := make(chan error)
	go func() {
		for {
			fds, err := ears.wait()
			if err != nil {
				ended <- err
				return
			}
			if err = s.Receive(buf, func(vrrp.Packet) {}); err != nil && !errors.Is(err, unix.ENETDOWN) {
				t.Error(err)
			}
			ears.rearm(fds[0])
		}
	}()
	hosttest.Must(t, netlink.LinkSetDown(v0))
	if err := s.Send(vrrp.Packet{Src: netip.MustParseAddr("10.9.0.1"), Dst: group,
		Payload: []byte("x")}); err == nil {
		t.Error("sent on an interface that is down")
	}
	hosttest.Must(t, netlink.LinkSetUp(v0))
	hosttest.Eventually(t, 5*time.Second, func() bool {
		return s.Send(vrrp.Packet{Src: netip.MustParseAddr("10.9.0.1"), Dst: group,
			Payload: []byte("again")}) == nil
	}, func() string { return "the socket does not survive down and up" })
	ears.Close()
	if err := <-ended; !errors.Is(err, os.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	hosttest.Must(t, s.Close())
	if _, err := Open("none", 99, node.Socket{Group: group}); err == nil ||
		!strings.Contains(err.Error(), "none") {
		t.Errorf("on no interface: %v", err)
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
	var sockets []*Socket
	for _, g := range groups {
		s, err := Open("v0", v0.Attrs().Index, node.Socket{Group: g, IPv6: true})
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

func TestIPv6GroupsOnOldKernel(t *testing.T) {
	t.Parallel()
	oldkernel.Linux418.Run(t, "TestIPv6Groups")
}
