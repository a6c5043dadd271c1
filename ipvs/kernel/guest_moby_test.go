package kernel

import (
	"encoding/binary"
	"net"
	"net/netip"
	"testing"
	"time"

	moby "github.com/moby/ipvs"
	"golang.org/x/sys/unix"

	"quorate/ipvs"
)

// mobyTable reads the table with moby/ipvs, whose decoder shares no code with ours. Destinations
// are in the kernel's order.
func mobyTable(t *testing.T) (table ipvs.Table) {
	t.Helper()
	h, err := moby.New("")
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	services, err := h.GetServices()
	if err != nil {
		t.Fatal(err)
	}
	addr := func(ip net.IP) netip.Addr {
		a, _ := netip.AddrFromSlice(ip)
		return a.Unmap()
	}
	forward := map[uint32]ipvs.Forward{moby.ConnectionFlagMasq: ipvs.NAT, moby.ConnectionFlagTunnel: ipvs.Tunnel,
		moby.ConnectionFlagDirectRoute: ipvs.Direct}
	for _, s := range services {
		e := ipvs.Entry{Service: ipvs.Service{
			Key:       ipvs.Key{Protocol: ipvs.Protocol(s.Protocol), Addr: addr(s.Address), Port: s.Port, FWMark: s.FWMark},
			Scheduler: s.SchedName, Persistence: time.Duration(s.Timeout) * time.Second,
			Flags:   ipvs.Flags(s.Flags) & ipvs.AllFlags,
			Netmask: addr(binary.NativeEndian.AppendUint32(nil, s.Netmask)),
		}}
		if s.AddressFamily == unix.AF_INET6 {
			e.Service.Netmask = ipvs.Mask(int(s.Netmask), true)
			if s.FWMark != 0 {
				e.Service.Addr = netip.IPv6Unspecified()
			}
		}
		destinations, err := h.GetDestinations(s)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range destinations {
			e.Destinations = append(e.Destinations, ipvs.Destination{Addr: addr(d.Address), Port: d.Port,
				Weight: d.Weight, Forward: forward[d.ConnectionFlags&moby.ConnectionFlagFwdMask],
				UpperThreshold: d.UpperThreshold, LowerThreshold: d.LowerThreshold})
		}
		table = append(table, e)
	}
	return table
}

// testMobyReads: moby/ipvs reads what the backend wrote. It cannot read tunnel types or persistence
// engines, which testProgram checks with ipvsadm.
func testMobyReads(t *testing.T, b ipvs.Backend, is6 bool) {
	defer flush(t)
	text := rich + "-a -u 192.168.2.241:53 -r 192.168.2.12:53 -g -w 1 -x 100 -y 50\n"
	if is6 {
		text += rich6
	}
	want := parse(t, text)
	apply1(t, b, want)
	if got := mobyTable(t); !got.Equal(want) || !want.Equal(got) {
		t.Errorf("moby/ipvs reads\n%swant\n%s", got, want)
	}
}

// testReorder: moves put the kernel's list into the wanted order and keep the settings.
func testReorder(t *testing.T, b ipvs.Backend) {
	defer flush(t)
	want := parse(t, `-A -t 10.0.0.1:80 -s mh
-a -t 10.0.0.1:80 -r 10.0.0.11:80 -g -w 0
-a -t 10.0.0.1:80 -r 10.0.0.12:8080 -m -w 2 -x 9 -y 3
-a -t 10.0.0.1:80 -r 10.0.0.13:80 -i -w 3`)
	list := want[0].Destinations
	list[0].ReservedWeight = 5
	apply1(t, b, want)
	list[0], list[2] = list[2], list[0]
	have, err := b.Entries([]ipvs.Key{want[0].Service.Key})
	if err != nil {
		t.Fatal(err)
	}
	if err := b.Apply(ipvs.Reorder(want, have)); err != nil {
		t.Fatal(err)
	}
	list[2].ReservedWeight = 0 // the kernel does not report it
	got := mobyTable(t)[0].Destinations
	if len(got) != 3 || got[0] != list[2] || got[1] != list[1] || got[2] != list[0] {
		t.Errorf("the kernel lists %v, want the reverse of %v", got, list)
	}
}
