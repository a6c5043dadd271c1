package agent

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

func migrate(t *testing.T, m *member, to *storage.EtcdAccess) (res MigrateResult, err error) {
	t.Helper()
	err = m.Call(t.Context(), http.MethodPost, "/api/v1/store", MigrateRequest{Etcd: to}, &res)
	return res, err
}

// TestMigrate: a cluster moves into an etcd and back with its history. Directors that were off
// follow, and those that run go on running what they ran.
func TestMigrate(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{})
	ms := storedCluster(t, 3, nil)
	push := func(m *member, name, vip string) {
		t.Helper()
		poll.Eventually(t, "push "+name, func() error { _, _, err := m.push(t, request(name, vip)); return err })
	}
	push(ms[0], "a", "10.0.0.100")
	push(ms[1], "b", "10.0.0.101")
	runs(t, ms, 2)

	wrong := onEtcd(e)
	wrong.Endpoints = []string{"http://127.0.0.1:1"}
	if _, err := migrate(t, ms[0], wrong); err == nil || !strings.Contains(api.AsError(err).Hint,
		"nothing was changed") {
		t.Errorf("to an etcd that is not there: %v", err)
	}
	away := func(i int, f func()) { // while member i is off
		t.Helper()
		ms[i].stop()
		f()
		ms[i] = startMember(t, nil, ms[i].dir, nil)
	}
	moved := func(m *member, to *storage.EtcdAccess, done ...string) {
		t.Helper()
		res, err := migrate(t, m, to)
		if slices.Sort(res.Done); err != nil || !slices.Equal(res.Done, done) {
			t.Fatalf("%+v, %v", res, err)
		}
	}
	away(2, func() {
		moved(ms[0], onEtcd(e), "d1", "d2")
		push(ms[1], "c", "10.0.0.102")
	})
	runs(t, ms, 3)
	for _, m := range ms {
		gens, err := m.Generations(t.Context())
		if err != nil || len(gens) != 3 || gens[2].Message != "a" && gens[2].Number != 1 {
			t.Errorf("%s: history in the etcd: %+v, %v", m.name, gens, err)
		}
		poll.Eventually(t, m.name+" is on the etcd", func() error {
			n, err := m.Node(t.Context())
			if err != nil || n.Store.Etcd == nil || !n.Store.HasQuorum || len(n.Store.Members) != 3 {
				return fmt.Errorf("%+v %w", n, err)
			}
			return nil
		})
	}

	away(0, func() {
		moved(ms[1], nil, "d2", "d3")
		e.Kill(0) // who was away cannot learn of it there
		push(ms[2], "d", "10.0.0.103")
	})
	runs(t, ms, 4)
	voters(t, ms[0], 3)
	ms[1].stop()
	push(ms[0], "e", "10.0.0.104") // it has a vote again
	if _, err := migrate(t, ms[0], nil); err == nil {
		t.Error("to where it is already")
	}
	var told rules.Migration
	if err := ms[0].Call(t.Context(), http.MethodGet, "/api/v1/store", nil, &told); err == nil ||
		!errors.As(err, new(*api.Error)) {
		t.Errorf("who is no director is told %+v, %v", told, err)
	}
}

// TestMigratedWhilePushing: of pushes at the moment of a migration each is in the next store, or
// was refused.
func TestMigratedWhilePushing(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{})
	ms := storedCluster(t, 2, nil)
	acked, moved := make(chan int, 1), make(chan struct{})
	go func() {
		n := 0
		defer func() { acked <- n }()
		for i := 0; ; i++ {
			if _, _, err := ms[1].push(t, request(fmt.Sprint("p", i), fmt.Sprintf("10.0.0.%d", 100+i%100))); err == nil {
				n++
			}
			select {
			case <-moved:
				return
			case <-t.Context().Done():
				return
			case <-time.After(10 * time.Millisecond): // pushes fail at once while the store is closed
			}
		}
	}()
	poll.Eventually(t, "two pushes", func() error {
		if n, err := ms[0].Node(t.Context()); err != nil || n.Generation.Committed < 2 {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
	res, err := migrate(t, ms[0], onEtcd(e))
	close(moved)
	if err != nil || len(res.Done) != 2 {
		t.Fatalf("%+v, %v", res, err)
	}
	n := <-acked
	gens, err := ms[0].Generations(t.Context())
	if err != nil || len(gens) < n || n < 1 {
		t.Fatalf("%d pushes were acknowledged, %d generations are there, %v", n, len(gens), err)
	}
	// The push that the migration interrupted may be rolled back at any moment.
	poll.Eventually(t, "both run the newest generation", func() error {
		gens, err := ms[0].Generations(t.Context())
		if err != nil {
			return err
		}
		return errors.Join(ms[0].running(t, gens[0].Number), ms[1].running(t, gens[0].Number))
	})
}

// TestEtcdLost: when the etcd has burnt down the directors go on with what they have, one after the
// other.
func TestEtcdLost(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{})
	ms := storedCluster(t, 3, onEtcd(e))
	poll.Eventually(t, "push", func() error { _, _, err := ms[1].push(t, request("a", "10.0.0.100")); return err })
	runs(t, ms, 1)
	lost := func(m *member) error {
		return m.Call(t.Context(), http.MethodPost, "/api/v1/store", MigrateRequest{Lost: true},
			&MigrateResult{})
	}
	if err := lost(ms[0]); err == nil || !strings.Contains(err.Error(), "etcd is still responding") {
		t.Errorf("while it answers: %v", err)
	}
	settled(t, ms...) // or d1 would refuse because another copy is newer
	e.Kill(0)
	for _, m := range ms[:2] { // the third believes two
		poll.Eventually(t, m.name+" goes on without the etcd", func() error { return lost(m) })
	}
	poll.Eventually(t, "push", func() error { _, _, err := ms[0].push(t, request("b", "10.0.0.101")); return err })
	runs(t, ms, 2)
	voters(t, ms[2], 3)
	ms[0].stop()
	poll.Eventually(t, "push", func() error { _, _, err := ms[2].push(t, request("c", "10.0.0.102")); return err })
}

// TestEtcdRebuilt: when the etcd was set up anew beneath them, directors run what they ran, status
// has the way out, and that leads back into the new etcd.
func TestEtcdRebuilt(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	e := etcdtest.Start(t, etcdtest.Config{})
	ms := storedCluster(t, 2, onEtcd(e))
	poll.Eventually(t, "push", func() error { _, _, err := ms[1].push(t, request("a", "10.0.0.100")); return err })
	runs(t, ms, 1)
	settled(t, ms...) // or d1 would refuse because another copy is newer
	e.Kill(0)
	e.Forget(0)
	e.Restart(0)
	const way = "clusterctl migrate --to raft --etcd-lost"
	poll.Eventually(t, "status says what to do", func() error {
		s, err := health.Of(t.Context(), ms[0].Client)
		if err != nil || s.Quorum || !slices.ContainsFunc(s.Problems, func(p health.Problem) bool {
			return strings.Contains(p.Text, "a different etcd cluster than before") && strings.Contains(p.Todo, way)
		}) {
			return fmt.Errorf("%+v %w", s.Problems, err)
		}
		return nil
	})
	if _, _, err := ms[0].push(t, request("b", "10.0.0.101")); err == nil ||
		!strings.Contains(api.AsError(err).Hint, way) {
		t.Errorf("a push is told %+v", err)
	}
	runs(t, ms, 1)
	losesQuorum(t, ms[1])
	for _, m := range ms {
		if err := m.Call(t.Context(), http.MethodPost, "/api/v1/store", MigrateRequest{Lost: true},
			&MigrateResult{}); err != nil && !strings.Contains(err.Error(), "already") {
			t.Fatal(err)
		}
	}
	poll.Eventually(t, "back to the etcd", func() error { _, err := migrate(t, ms[1], onEtcd(e)); return err })
	poll.Eventually(t, "push", func() error { _, _, err := ms[0].push(t, request("b", "10.0.0.101")); return err })
	runs(t, ms, 2)
}
