package raftstore

import (
	"errors"
	"strings"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// TestLeaseNeedsAllMembers: an older program would skip what has to do with leases, and hold other
// keys than the rest. Once there has been a lease it is kept out.
func TestLeaseNeedsAllMembers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	ms := l.members(3)
	for _, m := range ms[:2] { // a later handshake would overwrite the version that older sets
		poll.Eventually(l.t, m.self.Name+" is connected to lb3", func() error {
			if ok, why := m.store.tr.reachable(3); !ok {
				return errors.New(why)
			}
			return nil
		})
	}
	older := func(version int) {
		for _, m := range ms[:2] {
			p := m.store.tr.peers[3]
			p.mu.Lock()
			p.reads = version
			p.mu.Unlock()
		}
	}
	older(0) // what an answer without it means
	for _, m := range ms[:2] {
		const want = "lb3 is not connected, or runs an older version"
		if _, err := m.store.Grant(ctxT(t), time.Minute); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Grant at %s: %v", m.self.Name, err)
		}
		if _, err := m.store.Txn(ctxT(t), put("/k", "x")); err != nil {
			t.Error(err)
		}
	}
	older(cluster.CommandVersion)
	id, err := ms[0].store.Grant(ctxT(t), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	older(0)
	if err := ms[0].store.KeepAlive(ctxT(t), id); err != nil {
		t.Error(err)
	}
	const want = "lb3 runs an older version that cannot read the current raft log format"
	h := ms[2].store.hello(1)
	if a := ms[0].store.admit(h); !a.OK {
		t.Errorf("its present program is refused: %s", a.Reason)
	}
	h.Reads = 0
	if a := ms[0].store.admit(h); a.OK || !strings.Contains(a.Reason, want) {
		t.Errorf("when it calls: %+v", a)
	}
	if err := ms[0].store.vet(3, answer{OK: true, From: ms[2].self}); err == nil ||
		!strings.Contains(err.Error(), want) {
		t.Errorf("when it is called: %v", err)
	}
}
