package etcdstore

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

// within returns an error if more than limit has passed since began.
func within(limit time.Duration, began time.Time, what string) error {
	if took := time.Since(began); took > limit {
		return fmt.Errorf("%s took %v, the limit is %v", what, took, limit)
	}
	return nil
}

// TestEndpointsFail: with each member of the etcd gone in turn, writes and watches of all directors
// go on. With all gone requests are refused at once, and what was read stays.
func TestEndpointsFail(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{Members: 3, Auth: true}, 3)
	w := l.members[1].store.Watch("/k/", 0)
	defer w.Close()
	n := 0
	for i := range l.etcd.Endpoints {
		l.etcd.Kill(i)
		for _, m := range l.members {
			poll.Eventually(l.t, "the others have a leader", func() error { return m.store.Barrier(ctxT(t)) })
			n++
			if _, err := m.store.Txn(ctxT(t), write(fmt.Sprintf("/k/%02d", n), "v")); err != nil {
				t.Fatalf("%s, without endpoint %d: %v", m.self.Name, i, err)
			}
			if evs, err := w.Next(ctxT(t)); err != nil || evs[0].Key != fmt.Sprintf("/k/%02d", n) {
				t.Fatalf("watch without endpoint %d: %v, %v", i, evs, err)
			}
		}
		l.etcd.Restart(i)
		poll.Eventually(l.t, "the etcd is whole again", func() error {
			_, err := l.etcd.Client().MemberList(ctxT(t))
			return err
		})
	}
	for i := range l.etcd.Endpoints {
		l.etcd.Kill(i)
	}
	s := l.members[2].store
	if _, err := s.Txn(ctxT(t), write("/k/lost", "v")); !errors.Is(err, cluster.ErrNoQuorum) {
		t.Errorf("without any endpoint: %v", err)
	}
	testenv.Measure(t, 50*time.Millisecond, func() error {
		began := time.Now()
		if _, err := s.Get(ctxT(t), "/boot"); !errors.Is(err, cluster.ErrNoQuorum) ||
			!strings.Contains(err.Error(), l.etcd.Endpoints[0]) {
			t.Errorf("the second refusal: %v", err)
		}
		return within(100*time.Millisecond, began, "the second refusal")
	})
	l.members[2].stop()
	l.members[2].start() // a director boots without its etcd
	s = l.members[2].store
	if kvs, _ := s.LocalRange("/k/"); len(kvs) != n || s.Status().HasQuorum || len(s.Status().Members) != 3 {
		t.Errorf("%d of %d keys without the etcd, status %+v", len(kvs), n, s.Status())
	}
	for i := range l.etcd.Endpoints {
		l.etcd.Restart(i)
	}
	for _, m := range l.members { // their tokens are not valid any more
		poll.Eventually(l.t, m.self.Name+" writes when the etcd is back", func() error {
			_, err := m.store.Txn(ctxT(t), write("/k/back", "v"))
			return err
		})
	}
}

// TestHangs: a member of the etcd that hangs costs the directors connected to it some seconds.
func TestHangs(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{Members: 3}, 3)
	for i := range l.etcd.Endpoints {
		testenv.Measure(t, time.Second, func() (late error) {
			l.etcd.Freeze(i)
			defer l.etcd.Thaw(i)
			for _, m := range l.members {
				m.store.moving.Lock()
				m.store.left = time.Time{} // a minute ago
				m.store.moving.Unlock()
			}
			for _, m := range l.members {
				began, what := time.Now(), fmt.Sprintf("a write of %s without endpoint %d", m.self.Name, i)
				poll.Eventually(l.t, what, func() error {
					_, err := m.store.Txn(ctxT(t), write("/k", "v"))
					return err
				})
				late = errors.Join(late, within(12*time.Second, began, what))
			}
			return late
		})
	}
}

// TestQuota: an etcd without room is said to be full at once. What is there can be read, and writes
// go on when its operator has made room.
func TestQuota(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{Quota: 16 << 20}, 2)
	s, root := l.members[1].store, l.etcd.Client()
	if _, err := s.Txn(ctxT(t), write("/k", "v")); err != nil {
		t.Fatal(err)
	}
	var err error
	for i := 0; err == nil && i < 100; i++ { // whoever else uses it, and compacts no history
		_, err = root.Put(ctxT(t), "x", strings.Repeat("x", 1<<20))
	}
	testenv.Measure(t, 500*time.Millisecond, func() error {
		began := time.Now()
		_, err := s.Txn(ctxT(t), write("/k2", "v"))
		var told *cluster.StoreError
		if !errors.Is(err, cluster.ErrFull) || !errors.As(err, &told) ||
			!strings.Contains(told.Reason, "quota-backend-bytes") {
			t.Errorf("writing to a full etcd: %v", err)
		}
		return within(time.Second, began, "the refusal")
	})
	if _, err := s.Get(ctxT(t), "/k"); err != nil || !s.Status().HasQuorum {
		t.Errorf("reading from a full etcd: %v, %+v", err, s.Status())
	}
	now, err := root.Get(ctxT(t), "x")
	if err == nil {
		_, err = root.Compact(ctxT(t), now.Header.Revision, clientv3.WithCompactPhysical())
	}
	if err == nil {
		_, err = root.Defragment(ctxT(t), l.etcd.Endpoints[0])
	}
	if err == nil {
		_, err = root.AlarmDisarm(ctxT(t), &clientv3.AlarmMember{})
	}
	if err != nil {
		t.Fatal(err)
	}
	poll.Eventually(l.t, "it takes writes again", func() error {
		_, err := s.Txn(ctxT(t), write("/k2", "v"))
		return err
	})
}

// TestCompacted: a director that was away while the log was replaced by a snapshot, and the etcd
// compacted its history, has everything.
func TestCompacted(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 1)
	l.members[0].stop()
	l.cfg = func(c *Config) { c.SnapshotEvery = 10 }
	l.members[0].start()
	away := l.join()
	away.stop()
	s, root := l.members[0].store, l.etcd.Client()
	size := func(i int) int { return i % 10 / 9 * 3 << 20 } // some need several parts
	for i := range 60 {
		if _, err := s.Txn(ctxT(t),
			write(fmt.Sprintf("/k/%02d", i), strings.Repeat("x", size(i)))); err != nil {
			t.Fatal(err)
		}
		if i%20 == 19 { // the second snapshot ends the log before the first
			poll.Eventually(l.t, "the leader writes a snapshot", func() error {
				s.mu.Lock()
				defer s.mu.Unlock()
				if s.snapshot <= uint64(i)-10 {
					return fmt.Errorf("the last is of change %d, this is %d", s.snapshot, s.At.Index)
				}
				return nil
			})
		}
	}
	poll.Eventually(l.t, "the log is short", func() error {
		log, err := root.Get(ctxT(t), prefix+keyLog, clientv3.WithPrefix(), clientv3.WithKeysOnly())
		if err == nil && len(log.Kvs) > 45 {
			err = fmt.Errorf("%d entries", len(log.Kvs))
		}
		if err == nil {
			_, err = root.Compact(ctxT(t), log.Header.Revision)
		}
		return err
	})
	away.start()
	newcomer := l.join()
	for _, m := range []*testMember{away, newcomer} {
		kvs, rev, err := m.store.Range(ctxT(t), "/k/")
		if err != nil || len(kvs) != 60 || len(kvs[59].Value) != size(59) || rev != s.Status().Rev {
			t.Errorf("%s: %d of 60 keys, revision %d of %d, %v", m.self.Name, len(kvs), rev, s.Status().Rev, err)
		}
	}
}

// TestLeaderLost: who loses the lease does not lead, and somebody does soon.
func TestLeaderLost(t *testing.T) {
	t.Parallel()
	l := &lab{t: t, etcd: etcdtest.Start(t, etcdtest.Config{}),
		cfg: func(c *Config) { c.LeaderTTL = 10 * time.Second }}
	l.create(2)
	leader := func(not int64) (rev int64) {
		poll.Eventually(l.t, "one leads", func() error {
			a, b := l.members[0].store, l.members[1].store
			la, lb := a.leads(), b.leads()
			ended := a.ctx.Err() != nil || b.ctx.Err() != nil
			if rev = max(la, lb); rev == not || rev == 0 || la > 0 && lb > 0 ||
				a.Status().Leader != b.Status().Leader && !ended {
				return fmt.Errorf("%d and %d, %+v, %+v", la, lb, a.Status(), b.Status())
			}
			return nil
		})
		return rev
	}
	first, root := leader(0), l.etcd.Client()
	kv, err := root.Get(ctxT(t), prefix+keyLeader)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := root.Revoke(ctxT(t), clientv3.LeaseID(kv.Kvs[0].Lease)); err != nil {
		t.Fatal(err)
	}
	testenv.Measure(t, 500*time.Millisecond, func() error {
		leader(first)
		// A member that has lost a contest for the lead backs off until a tick shows it the winner.
		time.Sleep(2 * time.Second)
		second := leader(first)
		m := l.members[slices.IndexFunc(l.members, func(m *testMember) bool { return m.store.leads() == second })]
		began := time.Now()
		m.stop()
		defer m.start()
		leader(second)
		return within(5*time.Second, began, "replacing a leader that ends in order") // half of its lease
	})
}

// TestAnotherEtcd: one that was set up anew at the same address is refused, and the old one taken.
func TestAnotherEtcd(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 1)
	s := l.members[0].store
	if _, err := s.Txn(ctxT(t), write("/k", "v")); err != nil {
		t.Fatal(err)
	}
	l.etcd.Kill(0)
	old := l.etcd.Forget(0)
	l.etcd.Restart(0)
	refused := func(word string) {
		t.Helper()
		poll.Eventually(l.t, "it is refused", func() error {
			_, err := s.Get(ctxT(t), "/k")
			var told *cluster.StoreError
			if !errors.As(err, &told) || !strings.Contains(told.Reason, word) || told.Todo == "" {
				return fmt.Errorf("told %w, want %q", err, word)
			}
			if st := s.Status(); len(st.Refused) != 1 || st.HasQuorum {
				return fmt.Errorf("%+v", st)
			}
			return nil
		})
		if kvs, _ := s.LocalRange("/k"); len(kvs) == 0 {
			t.Errorf("own copy: %v", kvs)
		}
	}
	refused("a different etcd cluster than before")
	l.etcd.Kill(0)
	l.etcd.Restore(0, old)
	l.etcd.Restart(0)
	poll.Eventually(l.t, "the old one is taken again", func() error { return s.Barrier(ctxT(t)) })

	// The operator of the etcd puts back what was there before another change.
	root := l.etcd.Client()
	if _, err := s.Txn(ctxT(t), write("/k2", "v")); err != nil {
		t.Fatal(err)
	}
	last := s.key(keyLog, s.Status().Applied)
	if _, err := root.Delete(ctxT(t), last); err != nil {
		t.Fatal(err)
	}
	refused("restored to an older state")
}

// TestForged: whoever runs the etcd can neither read nor write anything that directors believe, nor
// exchange what they wrote.
func TestForged(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 2)
	s, root := l.members[0].store, l.etcd.Client()
	for i := range 3 {
		if _, err := s.Txn(ctxT(t), write(fmt.Sprintf("/k/%d", i), "a secret word")); err != nil {
			t.Fatal(err)
		}
	}
	all, err := root.Get(ctxT(t), prefix, clientv3.WithPrefix())
	if err != nil || len(all.Kvs) < 5 {
		t.Fatalf("%d keys, %v", len(all.Kvs), err)
	}
	if i := slices.IndexFunc(all.Kvs, func(kv *keyValue) bool {
		return strings.Contains(string(kv.Value), "secret word") || strings.Contains(string(kv.Value), "/k/")
	}); i >= 0 {
		t.Errorf("%s can be read: %q", all.Kvs[i].Key, all.Kvs[i].Value)
	}
	at := s.Status().Applied
	earlier, err := root.Get(ctxT(t), s.key(keyLog, at))
	if err != nil {
		t.Fatal(err)
	}
	next := s.key(keyLog, at+1)
	for what, value := range map[string]string{"nonsense": "nonsense",
		"an earlier entry": string(earlier.Kvs[0].Value)} {
		if _, err := root.Put(ctxT(t), next, value); err != nil {
			t.Fatal(err)
		}
		for _, m := range l.members {
			poll.Eventually(l.t, what+" is refused", func() error {
				if _, err := m.store.Get(ctxT(t), "/k/0"); !errors.Is(err, cluster.ErrFailed) {
					return fmt.Errorf("told %w", err)
				}
				return nil
			})
		}
		if _, err := root.Delete(ctxT(t), next); err != nil {
			t.Fatal(err)
		}
		for _, m := range l.members {
			poll.Eventually(l.t, "they go on without "+what, func() error {
				_, err := m.store.Txn(ctxT(t), write("/k/"+what, "v"))
				return err
			})
		}
		if err := s.Barrier(ctxT(t)); err != nil {
			t.Fatal(err)
		}
		next = s.key(keyLog, s.Status().Applied+1)
	}
}

// TestRemoved: a removed member learns of it, also when it was away, and reads nothing that was
// written since. A member that was away meanwhile does.
func TestRemoved(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 4)
	s := l.members[0].store
	gone, away, goneAway := l.members[1], l.members[2], l.members[3]
	away.stop()
	goneAway.stop()
	stolen := gone.store.Access()
	for _, m := range []*testMember{gone, goneAway} {
		if err := s.RemoveMember(ctxT(t), m.self.ID); err != nil {
			t.Fatal(err)
		}
		if err := s.RemoveMember(ctxT(t), m.self.ID); err != nil {
			t.Errorf("removed twice: %v", err)
		}
	}
	if _, err := s.Txn(ctxT(t), write("/after", "v")); err != nil {
		t.Fatal(err)
	}
	away.start()
	goneAway.start()
	if _, err := away.store.Get(ctxT(t), "/after"); err != nil {
		t.Errorf("who was away: %v", err)
	}
	for _, m := range []*testMember{gone, goneAway} {
		poll.Eventually(l.t, m.self.Name+" knows", func() error {
			if !m.store.Status().Removed {
				return errors.New("it does not")
			}
			return nil
		})
		if kvs, _ := m.store.LocalRange("/after"); len(kvs) > 0 {
			t.Errorf("%s reads on: %v", m.self.Name, kvs)
		}
		if _, err := m.store.Txn(ctxT(t), write("/late", "v")); err == nil {
			t.Errorf("%s writes on", m.self.Name)
		}
	}
	if err := s.AddMember(ctxT(t), gone.self); err == nil {
		t.Error("an id is used again")
	}
	// with what it has, it cannot begin anew either
	thief := l.member()
	thief.self, thief.key = gone.self, gone.key
	if err := Join(thief.dir, thief.self, stolen); err != nil {
		t.Fatal(err)
	}
	thief.start()
	poll.Eventually(l.t, "the thief is out", func() error {
		if st := thief.store.Status(); !st.Removed {
			return fmt.Errorf("%+v", st)
		}
		return nil
	})
	if kvs, _ := thief.store.LocalRange("/after"); len(kvs) > 0 {
		t.Errorf("the removed member reads %v", kvs)
	}
}

// TestRekeyed: who has a copy of a member's directory, with the key that was replaced since, reads
// nothing that was written after that. The member itself does, also with a copy from before.
func TestRekeyed(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 3)
	s, m := l.members[0].store, l.members[1]
	stolen, old := m.store.Access(), *m
	if err := s.RemoveMember(ctxT(t), l.members[2].self.ID); err != nil { // a secret for the old key
		t.Fatal(err)
	}
	m.stop()
	next := l.member()
	m.self.Key, m.key = next.self.Key, next.key
	l.cfg = func(c *Config) { c.Former = []ed25519.PrivateKey{old.key} }
	if err := os.RemoveAll(m.dir); err != nil {
		t.Fatal(err)
	}
	if err := Join(m.dir, m.self, stolen); err != nil {
		t.Fatal(err)
	}
	m.start()
	l.cfg = nil
	poll.Eventually(l.t, "the others know its key", func() error {
		if now := s.Status().Members[1]; now.Key != m.self.Key {
			return fmt.Errorf("%+v", now)
		}
		return nil
	})
	if _, err := s.Txn(ctxT(t), write("/after", "v")); err != nil {
		t.Fatal(err)
	}
	if _, err := m.store.Get(ctxT(t), "/after"); err != nil {
		t.Errorf("with the new key: %v", err)
	}
	thief := l.member()
	thief.self, thief.key = old.self, old.key
	if err := Join(thief.dir, thief.self, stolen); err != nil {
		t.Fatal(err)
	}
	thief.start()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if kv, err := thief.store.Get(ctx, "/after"); err == nil {
		t.Errorf("with the old key: %v", kv)
	}
	if _, err := s.Txn(ctxT(t), write("/later", "v")); err != nil {
		t.Errorf("the others go on: %v", err)
	}
}
