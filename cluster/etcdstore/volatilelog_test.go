package etcdstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

type testLog = Log[*cluster.Keyspace]

// second opens another log of the member's cluster.
func (m *testMember) second() *testLog {
	m.l.t.Helper()
	fresh := func() *cluster.Keyspace { return cluster.NewKeyspace(cluster.HistoryLimit{}, nil) }
	s, err := OpenLog(m.store, "second", fresh, fresh)
	if err != nil {
		m.l.t.Fatal(err)
	}
	m.l.t.Cleanup(func() { _ = s.Close() })
	return s
}

func keysOf(s *testLog) (keys []string) {
	s.View(func(k *cluster.Keyspace) {
		for _, kv := range k.Range("") {
			keys = append(keys, kv.Key)
		}
	})
	return keys
}

// put has a key written, trying again as long as that fails.
func (l *lab) put(s *testLog, key string) {
	l.t.Helper()
	poll.Eventually(l.t, key+" is written", func() error {
		done := make(chan error, 1)
		entry := cluster.Command{Txn: write(key, "a secret word")}.Encode()
		s.Propose(func(cluster.RequestID) []byte { return entry }, func(_ any, err error) { done <- err })
		return <-done
	})
}

func (l *lab) alike(logs ...*testLog) {
	l.t.Helper()
	poll.Eventually(l.t, "all have the same", func() error {
		for _, s := range logs {
			if a, b := keysOf(logs[0]), keysOf(s); !slices.Equal(a, b) || !s.Joined() {
				return fmt.Errorf("%v and %v, joined %v", a, b, s.Joined())
			}
		}
		return nil
	})
}

// TestSecondLog: what one member writes all have, also who comes late, who was there when a member
// was removed, and when the etcd has lost the log. Who was removed learns nothing more.
func TestSecondLog(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]etcdtest.Config{"Oldest": {Auth: true},
		"RootStatus": {Version: etcdtest.RootStatus, Auth: true, ByCert: true},
		"Current":    {Version: etcdtest.Current, Auth: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, cfg, 4)
			a, b, gone := l.members[0].second(), l.members[1].second(), l.members[3].second()
			l.put(a, "/1")
			l.put(b, "/2")
			l.alike(a, b, gone)
			c := l.members[2].second()
			l.alike(a, b, c)

			if err := l.members[0].store.RemoveMember(ctxT(t), 4); err != nil {
				t.Fatal(err)
			}
			poll.Eventually(l.t, "another secret is in use", func() error {
				a.mu.Lock()
				defer a.mu.Unlock()
				if a.secret.epoch != 2 || a.At.Rev == 0 {
					return errors.New("not yet")
				}
				return nil
			})
			l.put(a, "/3")
			l.alike(a, b, c)
			if k := keysOf(gone); slices.Contains(k, "/3") {
				t.Errorf("the removed member reads %v", k)
			}

			root, below := l.etcd.Client(), prefix+"second/"
			all, err := root.Get(ctxT(t), below, clientv3.WithPrefix())
			if err != nil || len(all.Kvs) < 3 {
				t.Fatalf("%d keys, %v", len(all.Kvs), err)
			}
			for _, kv := range all.Kvs {
				if kv.Lease == 0 || strings.Contains(string(kv.Value), "secret word") {
					t.Errorf("%s: lease %d, %q", kv.Key, kv.Lease, kv.Value)
				}
			}
			if _, err := root.Delete(ctxT(t), below, clientv3.WithPrefix()); err != nil {
				t.Fatal(err)
			}
			l.put(b, "/4")
			l.alike(a, b, c)
			if k := keysOf(a); !slices.Equal(k, []string{"/1", "/2", "/3", "/4"}) {
				t.Errorf("after all they have %v", k)
			}
			l.checkPermissions()
		})
	}
}

// TestLogWithoutSnapshot: if the head points to a snapshot that no longer exists, a member that needs
// the snapshot starts a new log instead of asking for it forever.
func TestLogWithoutSnapshot(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 2)
	a, b := l.members[0].second(), l.members[1].second()
	l.put(a, "/1")
	l.alike(a, b)
	_, err := l.etcd.Client().Txn(ctxT(t)).Then(
		clientv3.OpDelete(prefix+"second/"+keySnap, clientv3.WithPrefix()),
		clientv3.OpDelete(prefix+"second/"+keyLog, clientv3.WithPrefix())).Commit()
	if err != nil {
		t.Fatal(err)
	}
	l.put(b, "/2")
	l.alike(a, b)
	if k := keysOf(a); !slices.Equal(k, []string{"/1", "/2"}) {
		t.Errorf("keys %v, want /1 and /2", k)
	}
}

// TestLogLimits: while the etcd is half full nothing more is written into a log that may be lost,
// and what others have written there is replaced.
func TestLogLimits(t *testing.T) {
	t.Parallel()
	for name, version := range testedVersions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testLogLimits(t, version)
		})
	}
}

func testLogLimits(t *testing.T, version string) {
	l := &lab{t: t, cfg: func(c *Config) { c.usageInterval = 500 * time.Millisecond },
		etcd: etcdtest.Start(t, etcdtest.Config{Version: version, Auth: true, Prefix: prefix, Quota: 32 << 20})}
	l.create(2)
	a, b, root := l.members[0].second(), l.members[1].second(), l.etcd.Client()
	l.put(a, "/1")
	l.alike(a, b)
	a.mu.Lock()
	next := a.key(keyLog, a.At.Index+1)
	a.mu.Unlock()
	if _, err := root.Put(ctxT(t), next, "nonsense"); err != nil {
		t.Fatal(err)
	}
	l.put(b, "/2")
	l.alike(a, b)

	// Small values, because etcd copies a page with several of them at each commit, which would use up
	// the other half of the quota.
	for range 150 {
		if _, err := root.Put(ctxT(t), "x", strings.Repeat("x", 128<<10)); err != nil {
			t.Fatal(err)
		}
	}
	try := func() error {
		done := make(chan error, 1)
		entry := cluster.Command{Txn: write("/3", "v")}.Encode()
		a.Propose(func(cluster.RequestID) []byte { return entry }, func(_ any, err error) { done <- err })
		return <-done
	}
	poll.Eventually(l.t, "it is refused", func() error {
		if err := try(); !errors.Is(err, cluster.ErrFull) {
			return fmt.Errorf("told %w", err)
		}
		return nil
	})
	if _, err := l.members[0].store.Txn(ctxT(t), write("/k", "v")); err != nil {
		t.Errorf("the store: %v", err)
	}
	now, err := root.Get(ctxT(t), "x")
	if err == nil {
		_, err = root.Compact(ctxT(t), now.Header.Revision, clientv3.WithCompactPhysical())
	}
	if err != nil {
		t.Fatal(err)
	}
	poll.Eventually(l.t, "it goes on", func() error {
		if _, err := root.Put(ctxT(t), "y", "y"); err != nil { // room is counted when something is written
			t.Fatal(err)
		}
		return try()
	})
}

// slowKeys takes as long for each entry as a distant etcd does.
type slowKeys struct{ *cluster.Keyspace }

func (k slowKeys) Apply(e cluster.Entry) (any, error) {
	time.Sleep(15 * time.Millisecond)
	return k.Keyspace.Apply(e)
}

// A member that has the snapshot, but not yet the entries after it, has not joined.
func TestJoinsAfterReplay(t *testing.T) {
	t.Parallel()
	const entries = 200
	l := newLab(t, etcdtest.Config{}, 2)
	a := l.members[0].second()
	l.put(a, "/0")
	for k := 1; k < entries; k++ {
		entry := cluster.Command{Txn: write(fmt.Sprint("/", k), "")}.Encode()
		if _, err := a.propose(t.Context(), kindCommand, entry, 0); err != nil {
			t.Fatal(err)
		}
	}
	fresh := func() slowKeys { return slowKeys{cluster.NewKeyspace(cluster.HistoryLimit{}, nil)} }
	b, err := OpenLog(l.members[1].store, "second", fresh, fresh)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	poll.Eventually(t, "the second member joins", func() error {
		if !b.Joined() {
			return errors.New("not yet")
		}
		return nil
	})
	b.View(func(k slowKeys) {
		if n := len(k.Range("")); n != entries {
			t.Errorf("it joined with %d of %d keys", n, entries)
		}
	})
}
