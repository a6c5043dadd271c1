package replica

import (
	"testing"
	"time"

	"quorate/cluster"
)

// TestLeaseLasts: whatever becomes of the leaders, a lease never ends before its time. It ends soon
// after it while there is a leader, and never while there is none.
func TestLeaseLasts(t *testing.T) {
	const ttl = 10 * time.Second
	for seed := range uint64(30) {
		l := newLab(t, seed)
		l.run(4 * time.Second)
		do := func(n byte, c cluster.Command) {
			c.ID = cluster.RequestID{1, n}
			l.m[0].Step(l.now, Propose{ID: c.ID, Data: c.Encode()})
			l.rest(1)
			l.run(0)
		}
		do(1, cluster.Command{Lease: cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: ttl}})
		do(2, cluster.Command{Txn: cluster.Txn{Then: []cluster.Op{{Key: "/leased", Value: []byte("x"),
			Lease: 1}}}})
		l.run(ttl - time.Second - time.Duration(seed)*30*time.Millisecond) // the leader counts whole seconds
		do(3, cluster.Command{Lease: cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: 1}})
		kept, led := l.now, time.Duration(0)
		if len(l.acked) != 3 {
			t.Fatalf("seed %d: %d of 3 requests acknowledged\n%s", seed, len(l.acked), l.said.String())
		}
		leased := func(id int) bool { _, there := keys(l.m[id]).Get("/leased"); return there }

		// With most seeds the leader is cut off at some time, and ticks on. With some nobody leads
		// for a while.
		old, cutAt := l.leader(), time.Duration(seed%5)*time.Second
		if seed%3 == 1 {
			old = 0
		}
		alone := false
		l.cut = func(from, to uint64) bool {
			return alone || l.now-kept >= cutAt && (from == old || to == old)
		}
		for l.now-kept < 4*ttl {
			l.run(100 * time.Millisecond)
			alone = seed%3 == 0 && l.now-kept >= cutAt && l.now-kept < 2*ttl
			for id, r := range l.m {
				if !leased(id) && (l.now-kept < ttl || alone) {
					t.Fatalf("seed %d: %s has no key %v after its lease was kept alive", seed,
						r.cfg.Self.Name,
						l.now-kept)
				}
			}
			if now := l.leader(); !alone && now != 0 && now != old {
				led += 100 * time.Millisecond
			}
			if led > ttl+3*time.Second && (leased(0) && old != 1 || leased(1) && old != 2) {
				t.Fatalf("seed %d: a lease of %v lasts although there was a leader for %v", seed, ttl, led)
			}
		}
		if old != 0 && !leased(int(old-1)) {
			t.Fatalf("seed %d: the leader that was cut off has ended a lease", seed)
		}
		l.cut = func(uint64, uint64) bool { return false }
		l.run(3 * time.Second)
		for id, r := range l.m {
			if leased(id) || len(r.Status().Refused) > 0 {
				t.Fatalf("seed %d: %s still has the key, or refuses %+v", seed, r.cfg.Self.Name,
					r.Status().Refused)
			}
		}
	}
}

// The election after a leader's death does not prolong that leader's lease.
func TestLeaseOfDeadLeader(t *testing.T) {
	const ttl = 5 * time.Second
	for seed := range uint64(30) {
		l := newLab(t, seed)
		l.run(4 * time.Second)
		old := l.leader()
		do := func(n byte, c cluster.Command) {
			c.ID = cluster.RequestID{1, n}
			l.m[old-1].Step(l.now, Propose{ID: c.ID, Data: c.Encode()})
			l.rest(old)
			l.run(0)
		}
		do(1, cluster.Command{Lease: cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: ttl}})
		do(2, cluster.Command{Txn: cluster.Txn{Then: []cluster.Op{{Key: "/leased", Value: []byte("x"), Lease: 1}}}})
		l.run(time.Duration(seed) * 70 * time.Millisecond)
		do(3, cluster.Command{Lease: cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: 1}})
		kept := l.now
		l.run(time.Duration(seed%6) * 250 * time.Millisecond)
		died := l.now
		l.cut = func(from, to uint64) bool { return from == old || to == old }
		for there := true; there && l.now-died < 4*ttl; _, there = keys(l.m[old%3]).Get("/leased") {
			l.run(50 * time.Millisecond)
		}
		if l.now-kept < ttl || l.now-died > ttl+1100*time.Millisecond {
			t.Errorf("seed %d: the lease ended %v after its renewal and %v after the leader's death", seed,
				l.now-kept, l.now-died)
		}
	}
}

// A member that leads right after its start counts no time from before that start.
func TestLeaseAfterRestart(t *testing.T) {
	const ttl = 5 * time.Second
	for seed := range uint64(10) {
		l := newLab(t, seed)
		l.run(4 * time.Second)
		for n, c := range []cluster.Command{{Lease: cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: ttl}},
			{Txn: cluster.Txn{Then: []cluster.Op{{Key: "/leased", Value: []byte("x"), Lease: 1}}}}} {
			c.ID = cluster.RequestID{1, byte(n)}
			l.m[0].Step(l.now, Propose{ID: c.ID, Data: c.Encode()})
			l.rest(1)
			l.run(0)
		}
		for id := range uint64(3) {
			l.start(id + 1)
		}
		l.run(ttl - 100*time.Millisecond)
		if _, there := keys(l.m[0]).Get("/leased"); !there {
			t.Errorf("seed %d: the lease ended early", seed)
		}
	}
}

// TestLeasesOfOthers: a member could end the leases of all others. Only the leader tells the time,
// and the rules judge the rest.
func TestLeasesOfOthers(t *testing.T) {
	for _, change := range []cluster.LeaseChange{{Kind: cluster.LeaseElapse, Time: time.Hour},
		{Kind: cluster.LeaseRevoke, ID: 99}} {
		l := newLab(t, 1)
		l.run(4 * time.Second)
		liar := l.leader()%3 + 1
		id := cluster.RequestID{1, 1}
		l.m[liar-1].Step(l.now, Propose{ID: id, Data: cluster.Command{ID: id, Lease: change}.Encode()})
		l.rest(liar)
		l.run(time.Second)
		if list := l.m[l.leader()-1].Status().Refused; len(list) != 1 || len(l.acked) != 0 {
			t.Errorf("%+v: refused %+v, acknowledged %v", change, list, l.acked)
		}
	}
}
