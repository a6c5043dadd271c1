package etcdstore

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

func TestMain(m *testing.M) {
	// The tests mostly wait for elections, leases and timeouts, so run more of them than there are CPUs.
	_ = flag.Set("test.parallel", "8")
	m.Run()
}

const prefix = "/quorate/test/"

// lab is a cluster whose members are in this process, and its etcd.
type lab struct {
	t       testing.TB
	etcd    *etcdtest.Cluster
	members []*testMember
	cfg     func(*Config)
	prefix  string // in the etcd; empty: the usual one
}

type testMember struct {
	l     *lab
	dir   string
	self  cluster.Member
	key   ed25519.PrivateKey
	store *Store
}

func (l *lab) access() Access {
	e := l.etcd
	return Access{Endpoints: e.Endpoints, CA: e.CA, Cert: e.Cert, Key: e.Key, User: e.User,
		Password: e.Password,
		Prefix:   cmp.Or(l.prefix, prefix)}
}

func (l *lab) member() *testMember {
	l.t.Helper()
	n := len(l.members) + 1
	pub, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		l.t.Fatal(err)
	}
	m := &testMember{l: l, dir: l.t.TempDir(), key: key, self: cluster.Member{ID: uint64(n),
		Name: fmt.Sprintf("lb%d", n), Address: fmt.Sprintf("10.0.0.%d:7", n), Key: cluster.Key(pub)}}
	l.members = append(l.members, m)
	return m
}

func (m *testMember) start() {
	m.l.t.Helper()
	cfg := Config{Dir: m.dir, Self: m.self, Key: m.key, LeaderTTL: 2 * time.Second,
		Poll: 500 * time.Millisecond}
	if testing.Verbose() {
		cfg.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", m.self.Name)
	}
	if m.l.cfg != nil {
		m.l.cfg(&cfg)
	}
	s, err := Open(cfg)
	if err != nil {
		m.l.t.Fatal(err)
	}
	m.store = s
	m.l.t.Cleanup(func() { _ = s.Close() })
}

func (m *testMember) stop() {
	m.l.t.Helper()
	if err := m.store.Close(); err != nil {
		m.l.t.Error(err)
	}
}

// newLab starts an etcd and a cluster of n members on it.
func newLab(t testing.TB, cfg etcdtest.Config, n int) *lab {
	t.Helper()
	cfg.Prefix = prefix
	l := &lab{t: t, etcd: etcdtest.Start(t, cfg)}
	l.create(n)
	return l
}

func (l *lab) create(n int) {
	l.t.Helper()
	first := l.member()
	keys := cluster.NewKeyspace(cluster.HistoryLimit{}, nil)
	keys.Machine.Apply(write("/boot", "1"))
	a := l.access()
	roster := cluster.Roster{Cluster: 1}
	roster.Put(first.self)
	if err := a.Prepare(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
	if err := Create(l.t.Context(), first.dir, first.self, &a, roster, keys); err != nil {
		l.t.Fatal(err)
	}
	first.start()
	for range n - 1 {
		l.join()
	}
}

// join admits another member and starts it.
func (l *lab) join() *testMember {
	l.t.Helper()
	m, by := l.member(), l.members[0].store
	if err := by.AddMember(ctxT(l.t), m.self); err != nil {
		l.t.Fatal(err)
	}
	if err := Join(m.dir, m.self, by.Access()); err != nil {
		l.t.Fatal(err)
	}
	m.start()
	poll.Eventually(l.t, m.self.Name+" has the state", func() error { return m.store.Barrier(ctxT(l.t)) })
	return m
}

func ctxT(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func write(k, v string) cluster.Txn {
	return cluster.Txn{Then: []cluster.Op{{Key: k, Value: []byte(v)}}}
}

type keyValue = mvccpb.KeyValue
