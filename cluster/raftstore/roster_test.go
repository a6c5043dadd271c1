package raftstore

import (
	"fmt"
	"sync"
	"testing"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// The member list names each member's key. It reaches the owner of the listener after every change
// and at each start, and no change of a member's address can slip it another key.
func TestRosterHoldsKeys(t *testing.T) {
	l := newLab(t)
	var mu sync.Mutex
	told := map[uint64]Roster{}
	l.cfg = func(c *Config) {
		c.Self.Key = cluster.Key{byte(c.Self.ID)}
		c.Roster = func(r Roster) {
			mu.Lock()
			defer mu.Unlock()
			told[c.Self.ID] = r
		}
	}
	knows := func(id uint64, want ...cluster.Key) {
		t.Helper()
		poll.Eventually(l.t, "the owner knows the keys", func() error {
			mu.Lock()
			defer mu.Unlock()
			r := told[id]
			if len(r.Members) != len(want) {
				return fmt.Errorf("%d was told %+v", id, r)
			}
			for i, m := range r.Members {
				if m.Key != want[i] {
					return fmt.Errorf("%d was told %+v", id, r)
				}
			}
			return nil
		})
	}
	first := l.member(1)
	first.self.Key = cluster.Key{1}
	if err := Bootstrap(first.dir, first.self, nil); err != nil {
		t.Fatal(err)
	}
	first.start()
	knows(1, cluster.Key{1})
	second := l.member(2)
	second.self.Key = cluster.Key{2}
	if err := InitMember(second.dir, second.self); err != nil {
		t.Fatal(err)
	}
	second.start()
	if err := first.store.AddMember(ctxT(t), second.self); err != nil {
		t.Fatal(err)
	}
	knows(1, cluster.Key{1}, cluster.Key{2})
	knows(2, cluster.Key{1}, cluster.Key{2})

	forged := second.self
	forged.Name, forged.Key = "lb2b", cluster.Key{9}
	if err := first.store.AddMember(ctxT(t), forged); err != nil {
		t.Fatal(err)
	}
	copied := cluster.Member{ID: 3, Name: "lb3", Address: "127.0.0.1:1", Key: cluster.Key{2}}
	if err := first.store.AddMember(ctxT(t), copied); err == nil {
		t.Error("a second member with the key of the first was accepted")
	}
	knows(2, cluster.Key{1}, cluster.Key{2})

	first.stop()
	mu.Lock()
	delete(told, 1)
	mu.Unlock()
	first.start()
	mu.Lock()
	r := told[1]
	mu.Unlock()
	if len(r.Members) == 0 { // how many depends on the commit index that the disk knows
		t.Error("a restarted store has told nothing before Open returned")
	}
	knows(1, cluster.Key{1}, cluster.Key{2})
}
