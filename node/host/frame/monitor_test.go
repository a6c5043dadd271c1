package frame

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mdlayher/packet"

	"quorate/internal/harness/testenv/oldkernel"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/neigh"
	"quorate/vrrp"
)

// TestMonitor: what a monitor tells of frames that come in, by the cable of a real interface.
func TestMonitor(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	wire := hosttest.OpenTap(t, v1)
	var mu sync.Mutex
	var got []string
	out := func(v any) {
		mu.Lock()
		defer mu.Unlock()
		switch v := v.(type) {
		case node.Heard:
			got = append(got, fmt.Sprintf("heard %s %s vrid %d v%d prio %d %v %v", v.Src, node.MAC(v.MAC),
				v.VRID,
				v.Version, v.Priority, v.VIPs, v.Auth))
		case node.Claimed:
			got = append(got, fmt.Sprintf("claimed %s %s %s", v.Addr, node.MAC(v.MAC), v.What))
		case node.Looped:
			got = append(got, "looped "+node.MAC(v.MAC))
		}
	}
	text := func() string {
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(slices.Sorted(slices.Values(got)), "\n")
	}
	var vips atomic.Pointer[map[netip.Addr]bool]
	vips.Store(&map[netip.Addr]bool{netip.MustParseAddr("10.9.0.100"): true})
	m, err := OpenMonitor("v0", v0.Attrs().Index, [6]byte{2, 0, 0, 0, 0, 1}, &vips, out)
	hosttest.Must(t, err)
	advert := func(src, vip string, vrid, prio uint8) []byte {
		a := vrrp.Advert{Version: 3, VRID: vrid, Priority: prio, Interval: time.Second,
			Addrs: []netip.Addr{netip.MustParseAddr(vip)}}
		b, err := a.Append(nil, netip.MustParseAddr(src), vrrp.Group(a.Addrs[0].Is6()), false)
		hosttest.Must(t, err)
		return b
	}
	raw := func(f []byte) {
		_, err := wire.C.WriteTo(f, &packet.Addr{HardwareAddr: f[:6]})
		hosttest.Must(t, err)
	}
	garp := func(mac byte, vip string) []byte {
		f, err := neigh.GratuitousARP([]byte{2, 0, 0, 0, 0, mac}, netip.MustParseAddr(vip))
		hosttest.Must(t, err)
		return f
	}
	tagged := func(f []byte) []byte { return slices.Concat(f[:12], []byte{0x81, 0, 0, 7}, f[12:]) }

	outgoing := garp(6, "10.9.0.100") // sent by this host, so no claim of another one
	_, err = hosttest.OpenTap(t, v0).C.WriteTo(outgoing, &packet.Addr{HardwareAddr: outgoing[:6]})
	hosttest.Must(t, err)
	raw(tagged(garp(7, "10.9.0.100"))) // of a VLAN interface
	raw(garp(8, "10.9.0.101"))         // no address of ours
	wire.Put("10.9.0.9", "224.0.0.18", 255, 112, "no advert")
	wire.Put("10.9.0.9", "224.0.0.18", 255, 17, string(advert("10.9.0.9", "10.9.0.200", 1, 1)))
	for range 3 {
		wire.Put("10.9.0.9", "224.0.0.18", 255, 112, string(advert("10.9.0.9", "10.9.0.200", 77, 50)))
	}
	six := vrrp.Packet{Src: netip.MustParseAddr("fe80::9"), Dst: vrrp.Group(true),
		Payload: advert("fe80::9", "fe80::200", 78, 50)}
	raw(appendFrame(nil, neigh.MulticastMAC(six.Dst), [6]byte{2, 0, 0, 0, 0, 2}, six))
	raw(garp(9, "10.9.0.100"))
	raw(garp(9, "10.9.0.100"))
	raw(garp(1, "10.9.0.100")) // our own Ethernet address
	for n := range 60 {        // cut anywhere: nothing happens
		raw(slices.Concat([]byte{1, 0, 0x5e, 0, 0, 0x12, 2, 0, 0, 0, 0, 2, 8, 0}, make([]byte, n)))
	}
	want := []string{
		"claimed 10.9.0.100 02:00:00:00:00:09 ARP request",
		"heard 10.9.0.9 02:00:00:00:00:02 vrid 77 v3 prio 50 [10.9.0.200] none",
		"heard fe80::9 02:00:00:00:00:02 vrid 78 v3 prio 50 [fe80::200] none",
		"looped 02:00:00:00:00:01",
	}
	hosttest.Eventually(t, 10*time.Second, func() bool { return text() == strings.Join(want, "\n") }, text)

	// A changed priority is news; the filter follows a new configuration.
	vips.Store(&map[netip.Addr]bool{netip.MustParseAddr("10.9.0.101"): true})
	hosttest.Must(t, m.Refilter())
	wire.Put("10.9.0.9", "224.0.0.18", 255, 112, string(advert("10.9.0.9", "10.9.0.200", 77, 60)))
	raw(garp(9, "10.9.0.100"))
	raw(garp(9, "10.9.0.101"))
	want = append(want, "claimed 10.9.0.101 02:00:00:00:00:09 ARP request",
		"heard 10.9.0.9 02:00:00:00:00:02 vrid 77 v3 prio 60 [10.9.0.200] none")
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return len(strings.Split(text(), "\n")) == len(want) }, text)
	for _, w := range want {
		if !strings.Contains(text(), w) {
			t.Errorf("not told: %s\n%s", w, text())
		}
	}
	hosttest.Must(t, m.Close())
}

func TestMonitorOnOldKernel(t *testing.T) {
	t.Parallel()
	oldkernel.Linux418.Run(t, "TestMonitor")
}

// Who is heard is told after growing pauses, and soon again after a takeover.
func TestMonitorRepeats(t *testing.T) {
	var vips atomic.Pointer[map[netip.Addr]bool]
	vips.Store(&map[netip.Addr]bool{})
	var got []string
	m := &Monitor{name: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, 1}, vips: &vips,
		heard:  map[heardKey]*heardSender{},
		claims: map[claimKey]time.Duration{}}
	m.out = func(any) { got = append(got, fmt.Sprint(int(m.now.Seconds()))) }
	src := netip.MustParseAddr("10.9.0.9")
	a := vrrp.Advert{Version: 3, VRID: 1, Priority: 100, Interval: time.Second,
		Addrs: []netip.Addr{netip.MustParseAddr("10.9.0.100")}}
	b, err := a.Append(nil, src, vrrp.Group(false), false)
	hosttest.Must(t, err)
	for second := range 46 {
		if second == 40 {
			m.Again()
		}
		m.now = time.Duration(second) * time.Second
		m.protocol([6]byte{2, 0, 0, 0, 0, 9}, src, vrrp.Group(false), vrrp.ProtocolNumber, b)
		m.tell()
	}
	if g, want := strings.Join(got, " "), "0 1 3 7 15 25 35 40 41 43"; g != want {
		t.Errorf("told at %s, want %s", g, want)
	}
}

// An owner that announces its address and answers a question right after that has done both.
func TestAnnouncedAndAnswered(t *testing.T) {
	var vips atomic.Pointer[map[netip.Addr]bool]
	vip := netip.MustParseAddr("10.9.0.100")
	vips.Store(&map[netip.Addr]bool{vip: true})
	var got []string
	m := &Monitor{name: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, 1}, vips: &vips,
		claims: map[claimKey]time.Duration{}, out: func(v any) { got = append(got, v.(node.Claimed).What) }}
	m.cards.list = func() ([]net.Interface, error) { return nil, nil }
	f, err := neigh.GratuitousARP([]byte{2, 0, 0, 0, 0, 9}, vip)
	hosttest.Must(t, err)
	m.frame(f)
	f[21] = 2 // a reply
	m.frame(f)
	m.frame(f)
	if want := []string{"ARP request", "ARP reply"}; !slices.Equal(got, want) {
		t.Errorf("told of %q, want %q", got, want)
	}
}

// A director with two cards on one LAN answers ARP for its virtual address on both. It does not
// accuse itself of claiming it.
func TestOwnCardClaims(t *testing.T) {
	var vips atomic.Pointer[map[netip.Addr]bool]
	vip := netip.MustParseAddr("10.9.0.100")
	vips.Store(&map[netip.Addr]bool{vip: true})
	var got []string
	lists := 0
	m := &Monitor{name: "eth0", MAC: [6]byte{2, 0, 0, 0, 0, 1}, vips: &vips,
		heard:  map[heardKey]*heardSender{},
		claims: map[claimKey]time.Duration{},
		out:    func(v any) { got = append(got, node.MAC(v.(node.Claimed).MAC)) }}
	m.cards.list = func() ([]net.Interface, error) {
		lists++
		return []net.Interface{{Name: "lo"}, {Name: "eth1", HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 2}},
			{Name: "vrrp.51", HardwareAddr: net.HardwareAddr{0, 0, 0x5e, 0, 1, 51}}}, nil
	}
	for _, mac := range [][]byte{{2, 0, 0, 0, 0, 2}, {2, 0, 0, 0, 0, 9}, {0, 0, 0x5e, 0, 1, 51}} {
		f, err := neigh.GratuitousARP(mac, vip)
		hosttest.Must(t, err)
		m.frame(f)
	}
	if want := []string{"02:00:00:00:00:09", "00:00:5e:00:01:33"}; !slices.Equal(got, want) || lists != 1 {
		t.Errorf("told of %v, want %v; %d lists", got, want, lists)
	}
}

// FuzzMonitor: frames are what anybody on the segment sends.
func FuzzMonitor(f *testing.F) {
	garp, err := neigh.GratuitousARP([]byte{2, 0, 0, 0, 0, 9}, netip.MustParseAddr("10.9.0.100"))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(garp)
	f.Add(slices.Concat(make([]byte, 12), []byte{0x08, 0x00, 0x45, 0xc0, 0, 28, 0, 0, 0, 0, 255, 112, 0, 0,
		10, 9, 0, 9,
		224, 0, 0, 18, 0x31, 77, 50, 1, 0, 100, 0, 0}))
	f.Add(slices.Concat(make([]byte, 12), []byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, 24, 58, 255}, make([]byte, 32),
		[]byte{136}, make([]byte, 23)))
	f.Fuzz(func(t *testing.T, b []byte) {
		var vips atomic.Pointer[map[netip.Addr]bool]
		vips.Store(&map[netip.Addr]bool{netip.MustParseAddr("10.9.0.100"): true})
		m := &Monitor{name: "v0", MAC: [6]byte{2, 0, 0, 0, 0, 1}, vips: &vips, out: func(any) {},
			heard: map[heardKey]*heardSender{}, claims: map[claimKey]time.Duration{}}
		m.frame(b)
		m.tell()
	})
}
