package etcdstore

import (
	"errors"
	"slices"
	"testing"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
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
	l.eventually("the first log entry is deleted", func() error {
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
	id := cluster.RequestID{1}
	p := &proposal{ctx: ctxT(t), id: id, done: make(chan outcome, 1),
		body: slices.Concat([]byte{byte(kindCommand)}, id[:], cluster.Command{Txn: write("/late", "v")}.Encode())}
	gone.mu.Lock()
	gone.waiters[id] = p
	gone.mu.Unlock()
	if err := s.RemoveMember(ctxT(t), 2); err != nil {
		t.Fatal(err)
	}
	for batch := []*proposal{p}; len(batch) > 0; {
		batch = gone.writeOnce(batch)
	}
	if _, err := s.Get(ctxT(t), "/late"); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("read on the remaining member: %v", err)
	}
	if o := <-p.done; !errors.Is(o.err, errRemoved) {
		t.Errorf("write on the removed member: %v", o.err)
	}
}
