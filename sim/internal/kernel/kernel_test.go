package kernel

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/sim/internal/journal"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
)

// noPrograms ignores the events that ARP causes.
type noPrograms struct{ Userspace }

func (noPrograms) Announced(netip.Addr)                       {}
func (noPrograms) Claimed(*NIC, netip.Addr, wire.MAC, string) {}
func (noPrograms) NeighbourChanged(*NIC, Neighbour)           {}

// locktime protects an entry from a second answer, not from a gratuitous ARP.
func TestNeighbourLocktime(t *testing.T) {
	s := sched.New(1, false, nil)
	nw := NewNetwork(1, s, journal.New(s), func() {})
	nw.LANs = []*wire.LAN{wire.NewLAN("lan0", 1, wire.Range{})}
	vip := netip.MustParseAddr("10.0.0.100")
	c1 := nw.Attach(Config{Name: "c1", NICs: []Interface{{Name: "eth0", MAC: wire.MAC{2, 0, 0, 0, 0, 201},
		Base: netip.MustParsePrefix("10.0.0.201/24")}}}, noPrograms{})
	n := c1.nics[0]
	mac := func(host string) wire.MAC { return wire.MAC{2, 0, 0, 0, 0, host[1]} }
	reply := func(from string) {
		c1.inputARP(n, wire.ARP{Op: wire.ARPReply, SenderMAC: mac(from), SenderIP: vip, TargetMAC: n.MAC,
			TargetIP: n.Base.Addr()})
	}
	garp := func(from string) {
		c1.inputARP(n, wire.ARP{Op: wire.ARPRequest, SenderMAC: mac(from), SenderIP: vip,
			TargetMAC: wire.Broadcast,
			TargetIP:  vip})
	}
	garp("d1")
	if n.neigh[vip] != nil {
		t.Fatal("a gratuitous ARP made an entry; arp_accept is 0")
	}
	c1.Ping(vip, nil, 1, 1)
	reply("d1")
	reply("d2")
	if e := n.neigh[vip]; e.mac != mac("d1") || e.state != neighReachable {
		t.Errorf("the second answer within locktime counted: %v %v", e.mac, e.state)
	}
	garp("d2")
	if e := n.neigh[vip]; e.mac != mac("d2") || e.state != neighStale {
		t.Errorf("a gratuitous ARP within locktime did not count: %v %v", e.mac, e.state)
	}
	s.Run(2 * time.Second)
	reply("d1")
	if e := n.neigh[vip]; e.mac != mac("d1") {
		t.Errorf("an answer after locktime did not count: %v", e.mac)
	}
}

// Linux's order: primaries in order of arrival, then secondaries.
func TestAddressOrder(t *testing.T) {
	n := &NIC{addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}}
	for _, s := range []string{"10.0.0.100/24", "10.0.0.101/32", "10.0.0.102/24", "192.168.7.1/24",
		"10.0.0.100/24"} {
		n.add(netip.MustParsePrefix(s))
	}
	want := "[10.0.0.1/24 10.0.0.101/32 192.168.7.1/24 10.0.0.100/24 10.0.0.102/24]"
	if got := strings.TrimSpace(joinPrefixes(n.addrs)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if n.remove(netip.MustParsePrefix("10.0.0.100/32")) || !n.remove(netip.MustParsePrefix("10.0.0.100/24")) {
		t.Error("an address goes with its own prefix length only")
	}
}

func joinPrefixes(list []netip.Prefix) string {
	s := make([]string, len(list))
	for i, p := range list {
		s[i] = p.String()
	}
	return "[" + strings.Join(s, " ") + "]"
}
