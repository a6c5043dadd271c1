package agent

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

func onEtcd(e *etcdtest.Cluster) *storage.EtcdAccess {
	return &storage.EtcdAccess{Endpoints: e.Endpoints, CA: e.CA, Cert: e.Cert, Key: e.Key, User: e.User,
		Password: e.Password, Prefix: "/quorate/"}
}

// runs says whether all of them run that generation.
func runs(t *testing.T, ms []*member, generation int64) {
	t.Helper()
	for _, m := range ms {
		poll.Eventually(t, fmt.Sprintf("%s runs generation %d", m.name, generation),
			func() error { return m.running(t, generation) })
	}
}

// running returns an error unless the member has saved the generation and runs it.
func (m *member) running(t *testing.T, generation int64) error {
	n, err := m.Node(t.Context())
	if err == nil && (n.Generation.Saved != generation || !n.Workers[0].Runs(generation)) {
		err = fmt.Errorf("%+v", n)
	}
	return err
}

// TestEtcd: a cluster whose store is in an etcd behaves as any other. Without the etcd its
// directors run what they ran, also after a restart, and a push is told what is missing.
func TestEtcd(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{Members: 3, Auth: true, Prefix: "/quorate/"})
	ms := storedCluster(t, 3, onEtcd(e))
	poll.Eventually(t, "push", func() error { _, _, err := ms[1].push(t, request("a", "10.0.0.100")); return err })
	runs(t, ms, 1)
	poll.Eventually(t, "one leads", func() error {
		s, err := health.Of(t.Context(), ms[2].Client)
		if err != nil || !s.Quorum || s.Leader == "" || !strings.Contains(s.Etcd, e.Endpoints[0]) ||
			len(s.Nodes) != 3 {
			return fmt.Errorf("%+v %w", s, err)
		}
		// The one that leads is the one to go, and is told so.
		i := slices.IndexFunc(ms, func(m *member) bool { return m.name == s.Leader })
		ms[i], ms[2] = ms[2], ms[i]
		return nil
	})

	if _, err := ms[2].RemoveMember(t.Context(), ms[2].name); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "it knows that it was removed", func() error {
		n, err := ms[2].Node(t.Context())
		if err != nil || n.Removed == nil {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
	ms[2].stop()
	ms = ms[:2]

	for i := range e.Endpoints {
		e.Kill(i)
	}
	_, _, err := ms[0].push(t, request("b", "10.0.0.101"))
	var told *api.Error
	if !errors.As(err, &told) || told.Code != api.CodeNoQuorum ||
		!strings.Contains(told.Message, "etcd at "+e.Endpoints[0]) ||
		!strings.Contains(told.Hint, "etcdctl") {
		t.Errorf("push without the etcd: %+v", err)
	}
	for _, m := range ms {
		losesQuorum(t, m)
	}
	ms[1].stop()
	ms[1] = startMember(t, nil, ms[1].dir, nil)
	runs(t, ms, 1)
	poll.Eventually(t, "status names the missing etcd", func() error {
		s, err := health.Of(t.Context(), ms[1].Client)
		if err == nil && (s.Quorum || s.Verdict == health.Healthy) {
			t.Fatalf("status without the etcd: %+v", s)
		}
		if err == nil && (s.Verdict != health.Degraded || !strings.Contains(s.Problems[0].Text, "etcd at ")) {
			err = fmt.Errorf("%+v", s)
		}
		return err
	})
	for i := range e.Endpoints {
		e.Restart(i)
	}
	poll.Eventually(t, "push when the etcd is back", func() error {
		_, _, err := ms[1].push(t, request("b", "10.0.0.101"))
		return err
	})
	runs(t, ms, 2)
}

// TestEtcdFull: a push is told that the etcd has no room, and what makes some. It is not the file's
// fault.
func TestEtcdFull(t *testing.T) {
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{Quota: 16 << 20})
	ms := storedCluster(t, 1, onEtcd(e))
	var err error
	for i := 0; err == nil && i < 100; i++ {
		_, err = e.Client().Put(t.Context(), "x", strings.Repeat("x", 1<<20))
	}
	_, _, err = ms[0].push(t, request("a", "10.0.0.100"))
	if told := api.AsError(err); told.Code != api.CodeStore || !strings.Contains(told.Message,
		"nothing was changed: the store is full") || !strings.Contains(told.Hint, "alarm disarm") {
		t.Errorf("%+v", told)
	}
}
