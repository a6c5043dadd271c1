package rtnetlink

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node/host/hosttest"
	"quorate/node/netstate"
)

// Whatever a netlink socket delivers: no panic, and an end.
func FuzzDeletes(f *testing.F) {
	b := binary.NativeEndian.AppendUint32(nil, 16)
	b = binary.NativeEndian.AppendUint16(b, unix.RTM_NEWROUTE)
	b = append(b, make([]byte, 10)...)
	f.Add(b)
	f.Add(append(b, b...))
	f.Add([]byte{})
	f.Fuzz(func(_ *testing.T, b []byte) { deletes(b) })
}

func TestAddresses(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, _ := hosttest.Cable(t)
	index := v0.Attrs().Index
	a, err := NewAddresses()
	hosttest.Must(t, err)
	defer a.Close()
	p := netip.MustParsePrefix
	tests := []struct {
		in   config.Address
		want string
	}{
		{config.Address{Prefix: p("10.9.0.100/32")}, "10.9.0.100/32 v0 scope 0 brd <nil>"},
		{config.Address{Prefix: p("10.9.0.101/24"), Label: "v0:vip", Broadcast: "+"}, "10.9.0.101/24 v0:vip scope 0 brd 10.9.0.255"},
		{config.Address{Prefix: p("10.9.8.1/20"), Scope: "200", Broadcast: "-"}, "10.9.8.1/20 v0 scope 200 brd 10.9.0.0"},
		{config.Address{Prefix: p("10.10.8.2/20"), Scope: "host", Broadcast: "10.9.1.2"}, "10.10.8.2/20 v0 scope 254 brd 10.9.1.2"},
		{config.Address{Prefix: p("10.9.8.3/32"), Scope: "link", Broadcast: "+"}, "10.9.8.3/32 v0 scope 253 brd <nil>"},
		{config.Address{Prefix: p("2001:db8::5/128")}, "2001:db8::5/128  scope 0 brd <nil>"},
	}
	list := func() (out []string) {
		addrs, err := netlink.AddrList(v0, netlink.FAMILY_ALL)
		hosttest.Must(t, err)
		for _, k := range addrs {
			if !k.IP.IsLinkLocalUnicast() {
				out = append(out, fmt.Sprintf("%s %s scope %d brd %v", k.IPNet, k.Label, k.Scope,
					k.Broadcast))
			}
		}
		return out
	}
	apply := func(remove bool, index int, dev string, c config.Address) error {
		return a.All([]Change{{&netstate.Op{Thing: netstate.Thing{Dev: dev, Address: c}, Remove: remove},
			index}})
	}
	before := list()
	for _, tt := range tests {
		for range 2 { // the second time it is there already
			if err := apply(false, index, "v0", tt.in); err != nil {
				t.Error(err)
			}
		}
		if !slices.Contains(list(), tt.want) {
			t.Errorf("want %s among\n%s", tt.want, strings.Join(list(), "\n"))
		}
	}
	for _, tt := range tests {
		tt.in.Label = "v0:other" // a label somebody else chose is no reason to keep it
		for range 2 {
			if err := apply(true, index, "v0", tt.in); err != nil {
				t.Error(err)
			}
		}
	}
	if got := list(); !slices.Equal(got, before) {
		t.Errorf("left behind:\n%s", strings.Join(got, "\n"))
	}
	for want, in := range map[string]config.Address{
		`scope "galactic"`:  {Prefix: p("10.9.0.1/32"), Scope: "galactic"},
		`broadcast "later"`: {Prefix: p("10.9.0.1/24"), Broadcast: "later"},
	} {
		if err := apply(false, index, "v0", in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", want, err)
		}
	}
	if err := apply(false, 4711, "gone", config.Address{Prefix: p("10.9.0.9/32")}); !errors.Is(err,
		unix.ENODEV) {
		t.Errorf("add to no interface: %v", err)
	}
	if err := apply(true, 4711, "gone", config.Address{Prefix: p("10.9.0.9/32")}); err != nil {
		t.Errorf("remove from no interface: %v", err)
	}
}

// news collects what links delivers.
type newsLog struct {
	mu   sync.Mutex
	last map[string]LinkNews
	n    int
	gate chan struct{} // nil: open
}

func (l *newsLog) take(n LinkNews) {
	l.mu.Lock()
	gate := l.gate
	l.mu.Unlock()
	if gate != nil {
		<-gate
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last[n.Link.Name] = n
	l.n++
}

func (l *newsLog) text(name string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	n, ok := l.last[name]
	if !ok {
		return "nothing"
	}
	return fmt.Sprintf("exists %v up %v mac %x addrs %v", n.Link.Exists, n.Link.Up, n.Link.MAC, n.Link.Addrs)
}

func TestLinks(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	v0, v1 := hosttest.Cable(t)
	got := &newsLog{last: map[string]LinkNews{}}
	log := &hosttest.LogBuffer{}
	l, err := NewLinks(slog.New(slog.NewTextHandler(log, nil)), got.take)
	hosttest.Must(t, err)
	done := make(chan struct{})
	go func() { l.Run(t.Context()); close(done) }()
	t.Cleanup(func() { <-done })
	expect := func(name, want string) {
		t.Helper()
		hosttest.Eventually(t, 10*time.Second, func() bool { return got.text(name) == want },
			func() string { return name + " is " + got.text(name) + ", want " + want + "\n" + log.String() })
	}
	l.Watch("v0")
	l.Watch("later")
	expect("v0", "exists true up true mac 020000000001 addrs [10.9.0.1/24]")
	expect("later", "exists false up false mac 000000000000 addrs []")

	hosttest.Must(t, netlink.LinkSetDown(v1)) // the cable is pulled at the other end: no carrier
	expect("v0", "exists true up false mac 020000000001 addrs [10.9.0.1/24]")
	hosttest.Must(t, netlink.LinkSetUp(v1))
	hosttest.AddIP(t, v0, "10.9.0.100/32")
	hosttest.AddIP(t, v0, "10.8.0.1/24")
	hosttest.AddIP(t, v0, "10.9.0.2/24") // a secondary: listed where the kernel has it
	expect("v0", "exists true up true mac 020000000001 addrs [10.9.0.1/24 10.9.0.100/32 10.8.0.1/24 10.9.0.2/24]")

	hosttest.Must(t, netlink.LinkAdd(&netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "later",
		HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 9}}, PeerName: "peer"}))
	expect("later", "exists true up false mac 020000000009 addrs []")
	hosttest.Must(t, netlink.LinkDel(v0))
	expect("v0", "exists false up false mac 000000000000 addrs []")

	// Far more notifications than fit while nobody reads them: the end must still be right.
	gate := make(chan struct{})
	got.mu.Lock()
	got.gate = gate
	got.mu.Unlock()
	later, err := netlink.LinkByName("later")
	hosttest.Must(t, err)
	hosttest.Must(t, netlink.LinkSetUp(later))
	peer, err := netlink.LinkByName("peer")
	hosttest.Must(t, err)
	hosttest.Must(t, netlink.LinkSetUp(peer))
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	hosttest.Must(t, err)
	defer h.Close()
	for i := range 12000 {
		a := &netlink.Addr{IPNet: &net.IPNet{IP: net.IPv4(10, 7, 0, byte(1+i/2%200)).To4(),
			Mask: net.CIDRMask(32, 32)}}
		if i%2 == 0 {
			hosttest.Must(t, h.AddrAdd(later, a))
		} else {
			hosttest.Must(t, h.AddrDel(later, a))
		}
	}
	hosttest.AddIP(t, later, "10.7.9.9/32")
	close(gate)
	expect("later", "exists true up true mac 020000000009 addrs [10.7.9.9/32]")
	hosttest.Eventually(t, 10*time.Second, func() bool { return strings.Contains(log.String(), "no buffer space") },
		func() string { return "the kernel dropped nothing, the test proves nothing:\n" + log.String() })
}
