package etcdstore

import (
	"errors"
	"testing"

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
