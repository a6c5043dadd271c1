package etcdstore

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

// A removal changes the cluster secret. A member that joins afterwards has only the new secret, and
// must still be able to load the state.
func TestJoinAfterRemoval(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 2)
	if err := l.members[0].store.RemoveMember(ctxT(t), 2); err != nil {
		t.Fatal(err)
	}
	if _, err := l.join().store.Get(ctxT(t), "/boot"); err != nil {
		t.Error(err)
	}
}

// Snapshots continue after the secret has changed. Without them, the log would grow without limit.
func TestSnapshotAfterRemoval(t *testing.T) {
	t.Parallel()
	l := &lab{t: t, etcd: etcdtest.Start(t, etcdtest.Config{}), cfg: func(c *Config) { c.SnapshotEvery = 10 }}
	l.create(2)
	s, root := l.members[0].store, l.etcd.Client()
	if err := s.RemoveMember(ctxT(t), 2); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(l.t, "the first log entry is deleted", func() error {
		if _, err := s.Txn(ctxT(t), write("/k", "v")); err != nil {
			return err
		}
		first, err := root.Get(ctxT(t), s.key(keyLog, 0))
		if err == nil && len(first.Kvs) > 0 {
			err = errors.New("it is still there")
		}
		return err
	})
}

// A write that is queued on a member when that member is removed must not reach the log. It would be
// sealed with the old secret, and the other members would refuse the log from there on.
func TestQueuedWriteOfRemovedMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 2)
	s, gone := l.members[0].store, l.members[1].store
	p := queueWrite(t, gone)
	if err := s.RemoveMember(ctxT(t), 2); err != nil {
		t.Fatal(err)
	}
	wantDropped(t, p, gone, s)
}

// The same holds after a restart, when only the saved member list records the removal.
func TestWriteOfRestartedRemovedMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, etcdtest.Config{}, 2)
	s, gone := l.members[0].store, l.members[1]
	if err := s.RemoveMember(ctxT(t), 2); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(l.t, "the member learns of its removal", func() error {
		if !gone.store.Status().Removed {
			return errors.New("not yet")
		}
		return nil
	})
	gone.stop()
	gone.start()
	wantDropped(t, queueWrite(t, gone.store), gone.store, s)
}

// queueWrite returns a write that s has accepted but not yet sent.
func queueWrite(t *testing.T, s *Store) *proposal {
	id := cluster.RequestID{1}
	p := &proposal{ctx: ctxT(t), id: id, done: make(chan outcome, 1),
		body: slices.Concat([]byte{byte(kindCommand)}, id[:], cluster.Command{Txn: write("/late", "v")}.Encode())}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waiters[id] = p
	return p
}

// wantDropped makes the removed member send p, and checks that p does not reach the log.
func wantDropped(t *testing.T, p *proposal, gone, remaining *Store) {
	t.Helper()
	for batch := []*proposal{p}; len(batch) > 0; {
		batch = gone.writeOnce(batch)
	}
	if _, err := remaining.Get(ctxT(t), "/late"); !errors.Is(err, cluster.ErrNotFound) {
		t.Fatalf("read on the remaining member: %v", err)
	}
	if o := <-p.done; !errors.Is(o.err, errRemoved) {
		t.Errorf("write on the removed member: %v", o.err)
	}
}

// refusedLeases counts and refuses requests for an etcd lease.
type refusedLeases struct {
	clientv3.Lease
	asked int
}

func (l *refusedLeases) Grant(context.Context, int64) (*clientv3.LeaseGrantResponse, error) {
	l.asked++
	return nil, errors.New("refused")
}

// A removed member that restarts must not take a vacant lead. It cannot write, so no lease would expire.
func TestRestartedRemovedMemberDoesNotLead(t *testing.T) {
	for _, removed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			self := cluster.Member{ID: 2, Name: "lb2"}
			s := &Store{}
			s.connection = newConnection(Access{})
			s.init(Config{Self: self, Poll: time.Hour}, Access{}, secret{},
				func() *cluster.Keyspace { return cluster.NewKeyspace(cluster.HistoryLimit{}, nil) })
			s.At.Rev, s.contact.last = 1, time.Now()
			if s.Roster.Put(self); removed {
				s.Roster.Remove(self.ID)
			}
			leases := &refusedLeases{}
			s.client.Store(&clientv3.Client{Lease: leases})
			time.AfterFunc(time.Minute, s.stop)
			s.lead()
			if (leases.asked == 0) != removed {
				t.Errorf("removed=%t: %d attempts to take the lead", removed, leases.asked)
			}
		})
	}
}
