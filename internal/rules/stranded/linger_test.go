package stranded

import (
	"net/netip"
	"testing"
	"time"
)

// afterCutMove returns a bench on which the VIP has moved two minutes ago, while no client was reachable.
// Each client has its own address.
func afterCutMove(t *testing.T, count int) (*bench, []Conn) {
	b, conns := newBench(t, 1, testSite), make([]Conn, count)
	for k := range conns {
		client := netip.AddrFrom4([4]byte{10, 1, byte(k >> 8), byte(k)})
		conns[k] = ConnOf(netip.AddrPortFrom(vip4, 5432), netip.AddrPortFrom(client, 1))
		b.pathOf(conns[k]).isCut = true
	}
	b.connect(b.d1, conns)
	b.run(time.Second)
	b.become(b.d1, Standby)
	b.become(b.d2, Serving)
	b.run(2 * time.Minute)
	return b, conns
}

// Half of the clients are behind a router that returns. The others have gone, and do not delay the report.
func TestRouterReturns(t *testing.T) {
	for _, count := range []int{2, 200, 5000} {
		for _, dropsSYNACK := range []bool{false, true} {
			b, conns := afterCutMove(t, count)
			for _, c := range conns[:count/2] {
				*b.paths[c] = path{dropsSYNACK: dropsSYNACK}
			}
			if b.run(10 * time.Second); len(b.open) != count/2 {
				t.Errorf("%d of %d clients wait; SYN+ACK dropped: %t", len(b.open), count, dropsSYNACK)
			}
			if b.run(2 * lateReportWait); b.d2.total().Released != count/2 {
				t.Errorf("the reports about %d clients are %+v", count, b.d2.reports)
			}
		}
	}
}

// Clients that have gone cost about a packet a minute each, and are forgotten. One that returns is found.
func TestGoneClientsCauseNoFlood(t *testing.T) {
	const count = 10_000
	b, conns := afterCutMove(t, count)
	for range 120 {
		before := b.d2.packets
		if b.run(time.Second); b.d2.packets-before > count/50+100 {
			t.Fatalf("%d packets in a second", b.d2.packets-before)
		}
	}
	b.paths[conns[0]].isCut = false
	if b.run(time.Minute); b.open[conns[0]] {
		t.Error("a client that has returned still waits")
	}
	if b.run(lingerFor); b.d2.release.clients != nil || b.d2.release.rounds.turns != nil {
		t.Error("the clients' addresses are still in memory")
	}
}

// After a power loss, one client is reached at once, and the next hop of the others only much later.
func TestLateNextHop(t *testing.T) {
	s := afterSilence(testSite, serves, Host{}, func(s *segment) {
		s.reaches = func(a netip.Addr) bool { return a == s.conns[0].Client().Addr() }
	})
	s.run(time.Second)
	s.step(Answers{{Conn: s.conns[0], Kind: Ended}})
	s.run(lingerFor - time.Minute)
	s.reaches = everyClient
	if s.run(5 * time.Second); len(s.tickled) != 3 {
		t.Errorf("the tickles are %v", s.tickled)
	}
}

// The former owner may return with its connections long after its list would have been dropped.
func TestReturningOwnerStopsRounds(t *testing.T) {
	s := afterSilence(testSite, serves, Host{}, func(*segment) {})
	s.run(10 * time.Minute)
	s.hasVIP = true
	s.run(firstSeekPause) // a Seek may just have missed it
	clear(s.tickled)
	if s.run(time.Minute); len(s.tickled) > 0 {
		t.Errorf("%d clients have had a tickle", len(s.tickled))
	}
}
