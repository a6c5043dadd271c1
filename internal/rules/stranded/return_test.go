package stranded

import (
	"slices"
	"testing"
	"time"
)

var primarySite = Site{VIPs: []VIP{{Addr: vip4, Instance: "DB", byDefault: true}}}

// The standing and the addresses arrive separately, in any order and at any distance. The true primary keeps its
// clients through each visit of a stale one, also if its checker worker restarts meanwhile.
func TestVisitsOfStalePrimary(t *testing.T) {
	for seed := range uint64(200) {
		b := newBench(t, seed, primarySite)
		b.connect(b.d1, testConns(vip4, 0, 3))
		b.run(time.Second)
		pause := func() { b.run(time.Duration(b.rnd.IntN(4)) * 300 * time.Millisecond) }
		move := func(to, from *director) {
			steps := []func(){
				func() { b.step(to, Standings{vip4: Serving}) }, func() { b.step(to, Present{vip4: {1}}) },
				func() { b.step(from, Standings{vip4: Standby}) }, func() { b.step(from, Present{}) }}
			for _, k := range b.rnd.Perm(len(steps)) {
				steps[k]()
				pause()
			}
		}
		for life := range uint64(3) {
			move(b.d2, b.d1)
			if b.rnd.IntN(2) == 0 {
				b.d1.Machine = New(10 + life)
				b.step(b.d1, Configure{Site: primarySite})
				pause()
				b.become(b.d1, Standby)
			}
			move(b.d1, b.d2)
		}
		if b.d1.closed || len(b.open) != 3 {
			t.Fatalf("seed %d: closed: %t; %d connections are left", seed, b.d1.closed, len(b.open))
		}
	}
}

// The VIP visits a backup that cannot reach the clients. The owner has closed its side by the time that it returns.
func TestReturningOwnerReleasesWhatItClosed(t *testing.T) {
	for _, visit := range []time.Duration{2 * time.Second, 35 * time.Second, time.Hour} {
		b := newBench(t, 1, testSite)
		b.connect(b.d1, testConns(vip4, 0, 3))
		b.run(time.Second)
		b.d2.unrouted = true
		b.become(b.d1, Standby)
		b.become(b.d2, Serving)
		b.run(visit)
		b.become(b.d2, Standby)
		b.become(b.d1, Serving)
		if b.run(3 * time.Second); !b.d1.closed || len(b.open) > 0 {
			t.Errorf("after a visit of %v: closed: %t; %d clients still wait", visit, b.d1.closed, len(b.open))
		}
	}
}

// Clients that the successor has released get no tickle when the VIP returns later.
func TestReleasedClientsAreForgotten(t *testing.T) {
	b := newBench(t, 1, testSite)
	b.connect(b.d1, testConns(vip4, 0, 3))
	b.run(time.Second)
	b.become(b.d1, Standby)
	b.become(b.d2, Serving)
	b.run(time.Minute)
	b.become(b.d2, Standby)
	b.become(b.d1, Serving)
	if b.run(time.Minute); b.d1.packets > 0 {
		t.Errorf("%d packets", b.d1.packets)
	}
}

// The owner gets its VIP back in a new process. Only the backup remembers its clients. Those whose connections have
// survived get no tickle.
func TestRestartedOwnerReleasesLostClients(t *testing.T) {
	conns := testConns(vip4, 0, 3)
	for _, site := range []Site{primarySite, testSite} {
		for kept := range len(conns) + 1 {
			b := newBench(t, 1, site)
			b.become(b.d2, map[bool]Standing{true: Away, false: Standby}[site.VIPs[0].byDefault])
			b.connect(b.d1, conns)
			b.run(time.Second)
			b.d1 = &director{Machine: New(3), name: "d1", sockets: slices.Clone(conns[:kept])}
			b.step(b.d1, Configure{Site: site})
			b.run(time.Duration(len(conns)-kept) * time.Minute)
			b.become(b.d1, Serving)
			b.run(3 * time.Second)
			if tickled := b.d1.packets > 0; len(b.open) != kept || tickled != (kept < len(conns)) {
				t.Errorf("%d connections survive, but %d clients have one, after %d packets", kept, len(b.open), b.d1.packets)
			}
		}
	}
}

// The successor has reached no client, and the VIP has no owner for a while before it returns.
func TestClosedConnectionsOutlastVacancy(t *testing.T) {
	b := newBench(t, 1, testSite)
	b.connect(b.d1, testConns(vip4, 0, 3))
	b.run(time.Second)
	b.d2.unrouted = true
	b.become(b.d1, Away)
	b.become(b.d2, Serving)
	b.run(time.Minute)
	b.become(b.d2, Away)
	b.run(time.Hour)
	b.become(b.d1, Serving)
	if b.run(3 * time.Second); len(b.open) > 0 {
		t.Errorf("%d clients still wait", len(b.open))
	}
}

// Neither the successor nor the returned owner reaches the clients. The next owner does.
func TestClosedConnectionsPassOn(t *testing.T) {
	b := newBench(t, 1, testSite)
	b.connect(b.d1, testConns(vip4, 0, 3))
	b.run(time.Second)
	b.d1.unrouted, b.d2.unrouted = true, true
	for _, move := range [][2]*director{{b.d1, b.d2}, {b.d2, b.d1}} {
		b.become(move[0], Standby)
		b.become(move[1], Serving)
		b.run(time.Minute)
	}
	b.d2.unrouted = false
	b.become(b.d1, Standby)
	b.become(b.d2, Serving)
	if b.run(3 * time.Second); len(b.open) > 0 {
		t.Errorf("%d clients still wait", len(b.open))
	}
}

// The VIP returns to the owner that has closed the connections, but leaves again before that serves it.
func TestClosedConnectionsOutlastShortReturn(t *testing.T) {
	b := newBench(t, 1, testSite)
	b.connect(b.d1, testConns(vip4, 0, 3))
	b.run(time.Second)
	b.d2.unrouted = true
	b.become(b.d1, Standby)
	b.become(b.d2, Serving)
	b.run(time.Minute)
	b.become(b.d2, Standby)
	b.become(b.d1, Arriving)
	b.run(time.Second)
	b.d2.unrouted = false
	b.become(b.d1, Standby)
	b.become(b.d2, Serving)
	if b.run(3 * time.Second); len(b.open) > 0 {
		t.Errorf("%d clients still wait", len(b.open))
	}
}
