package syncpipe

import (
	"net/netip"
	"testing"
	"time"

	"quorate/ipvs"
	"quorate/ipvs/connsync"
	"quorate/node/host/hosttest"
)

// udpService plays a kernel, whose counters are updated every two seconds.
type udpService struct {
	*testing.T
	datagrams
	second       int
	live, shown  ipvs.Traffic
	passed, next int
}

var dns = ipvs.Key{Protocol: ipvs.UDP, Addr: netip.MustParseAddr("10.0.0.100"), Port: 53}

func (s *udpService) report(flow int) bool {
	e, err := connsync.Conn{Protocol: 17, Virtual: netip.AddrPortFrom(dns.Addr, 53), Timeout: 300,
		Client: netip.AddrPortFrom(netip.AddrFrom4([4]byte{11, byte(flow >> 16), byte(flow >> 8), byte(flow)}), 999),
		Server: netip.MustParseAddrPort("10.0.0.1:53")}.Entry()
	hosttest.Must(s.T, err)
	return s.admit(time.Duration(s.second)*time.Second, dns, e)
}

// run starts so many flows in each second, and returns how many reports were passed on.
func (s *udpService) run(seconds, flows, packets int) int {
	s.passed = 0
	for range seconds {
		for range flows {
			if s.next++; s.report(s.next) {
				s.passed++
			}
			s.live.Conns, s.live.PacketsIn = s.live.Conns+1, s.live.PacketsIn+uint64(packets)
		}
		if s.second++; s.second%2 == 0 {
			s.shown = s.live
		}
		var table ipvs.Table
		for _, k := range s.wanted() {
			table = append(table, ipvs.Entry{Service: ipvs.Service{Key: k},
				Destinations: []ipvs.Destination{{Stats: &ipvs.Stats{Traffic: s.shown}}}})
		}
		for _, h := range s.tick(time.Duration(s.second)*time.Second, table) {
			s.passed += h.count
		}
	}
	return s.passed
}

func TestDatagrams(t *testing.T) {
	for _, c := range []struct {
		name           string
		flows, packets int
		all            bool
	}{{"queries", 5000, 1, false}, {"A and AAAA", 500, 2, false}, {"slow queries", 10, 1, false},
		{"rare queries", 2, 1, true}, {"bursts", 500, 3, true}, {"slow bursts", 5, 3, true}, {"QUIC", 2000, 20, true}} {
		s := udpService{T: t}
		for round := range 3 {
			got := s.run(31, c.flows, c.packets) + s.run(20, 0, 0)
			if c.all && got != 31*c.flows || !c.all && got > fewFlows {
				t.Errorf("%s, round %d: %d of %d first reports passed", c.name, round, got, 31*c.flows)
			}
		}
		if s.held != 0 || s.judged != 0 || s.skips(dns) == c.all {
			t.Errorf("%s: at rest, %d bytes are held, %d services judged, skips is %v", c.name, s.held, s.judged, s.skips(dns))
		}
	}
}

func TestStreamAmongQueries(t *testing.T) {
	s := udpService{T: t}
	s.run(10, 5000, 1)
	const stream = 1 << 23
	if s.report(stream) || !s.report(stream) {
		t.Error("a stream must pass at its second report, and not before")
	}
	if s.run(3, 50_000, 1); s.held > maxHeld+connsync.Size4 {
		t.Errorf("%d bytes are held", s.held)
	}
}

// The scan after an upgrade leaves out the queries that the kernel still has.
func TestScanSkipsQueries(t *testing.T) {
	for packets, want := range map[uint64]bool{1: true, 20: false} {
		var d datagrams
		d.beforeScan(ipvs.Table{{Service: ipvs.Service{Key: dns}, Destinations: []ipvs.Destination{{
			Stats: &ipvs.Stats{Traffic: ipvs.Traffic{Conns: 1e6, PacketsIn: packets * 1e6}}}}}})
		if d.skips(dns) != want {
			t.Errorf("with %d packets per flow, skips is %v", packets, !want)
		}
	}
}
