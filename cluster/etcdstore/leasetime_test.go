package etcdstore

import (
	"slices"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

// The lease of a leader that died ends while that leader's key in etcd would still last for an hour.
func TestLeaseOfDeadLeader(t *testing.T) {
	t.Parallel()
	const ttl = 5 * time.Second
	l := &lab{t: t, etcd: etcdtest.Start(t, etcdtest.Config{}), cfg: func(c *Config) { c.LeaderTTL = time.Hour }}
	l.create(2)
	at := -1
	poll.Eventually(t, "a member leads", poll.True(func() bool {
		at = slices.IndexFunc(l.members, func(m *testMember) bool { return m.store.leads() != 0 })
		return at >= 0
	}))
	leader, other := l.members[at].store, l.members[1-at].store
	id, err := leader.Grant(ctxT(t), ttl)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := leader.Txn(ctxT(t), cluster.Txn{Then: []cluster.Op{{Key: "/leased", Value: []byte("x"), Lease: id}}}); err != nil {
		t.Fatal(err)
	}
	if err := other.Barrier(ctxT(t)); err != nil {
		t.Fatal(err)
	}
	renewed := time.Now()
	if err := leader.KeepAlive(ctxT(t), id); err != nil {
		t.Fatal(err)
	}
	_ = leader.client.Load().Close() // first, so that the leader cannot hand over
	leader.stop()
	poll.Eventually(t, "the lease ends", poll.True(func() bool {
		list, _ := other.LocalRange("/leased")
		return len(list) == 0
	}))
	if lasted := time.Since(renewed); lasted < ttl {
		t.Errorf("a lease of %v ended after %v", ttl, lasted)
	}
}
