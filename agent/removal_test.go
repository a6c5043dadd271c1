package agent

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/internal/local"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node/host/generations"
)

// A removed director gives up what it runs and knows it after a restart. A lost quorum or a broken
// store does nothing of the kind.
func TestRemovedMemberGivesUp(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	st, ms := testCluster(t, 3)
	if _, _, err := ms[0].push(t, request("a", "10.0.0.100")); err != nil {
		t.Fatal(err)
	}
	runs := func(m *member) cluster.Generation {
		t.Helper()
		g, err := (&generations.Dir{Path: local.GenerationsDir(m.dir)}).Active()
		if err != nil {
			t.Fatal(err)
		}
		return g
	}
	st.set(func() { st.down, st.failed = true, "disk full" })
	poll.Eventually(t, "d3 closes its store", func() error {
		n, err := ms[2].Node(t.Context())
		if err == nil && !strings.Contains(n.StoreError, cluster.ErrFailed.Error()) {
			err = api.Errorf(api.CodeInternal, "store error %q", n.StoreError)
		}
		return err
	})
	st.set(func() { st.down, st.failed = false, "" })
	if g := runs(ms[2]); g.ID != "a" {
		t.Fatalf("without quorum and store it runs %q", g.ID)
	}
	poll.Eventually(t, "the store is open again", func() error {
		_, err := ms[0].RemoveMember(t.Context(), "d3")
		return err
	})
	gone := ms[2]
	for _, restarted := range []bool{false, true} {
		poll.Eventually(t, "d3 runs nothing", func() error {
			n, err := gone.Node(t.Context())
			if err != nil {
				return err
			}
			for _, w := range n.Workers {
				if n.Removed == nil || n.Generation.Saved != 2 || !w.Runs(2) {
					return api.Errorf(api.CodeInternal, "%+v", n)
				}
			}
			return nil
		})
		cfg, ds := config.Parse(runs(gone).Main, config.Files(runs(gone).Files),
			config.Options{ConfigID: "d3"})
		if ds.HasErrors() || len(cfg.Instances)+len(cfg.VirtualServers) != 0 {
			t.Errorf("%v: %+v", ds, cfg)
		}
		s, err := health.Of(t.Context(), gone.Client)
		if err != nil || !s.Removed || !strings.Contains(s.Problems[0].Text,
			"d3 was removed from cluster lab") ||
			!strings.Contains(s.Problems[0].Todo, "clusterctl join") {
			t.Errorf("%+v, %v", s, err)
		}
		if !restarted {
			gone.stop()
			gone.damaged = true
			gone = startMember(t, st, gone.dir, func(_ *Config, m *member) { m.damaged = true })
		}
	}
	gone.stop()
	tok, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := enroll.Join(t.Context(), enroll.JoinOptions{Token: tok.Token, Name: "d3", Address: gone.addr,
		StateDir: gone.dir,
		Storage:  st, Now: time.Now}); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(filepath.Join(gone.dir, "*")); strings.Contains(strings.Join(left, " "),
		"removed") ||
		strings.Contains(strings.Join(left, " "), "generations") {
		t.Errorf("left behind: %v", left)
	}
}

// away is a store that was cut off while others changed the member list: it learns of that when it
// asks the leader.
type away struct {
	*memReplica
	learn func()
}

func (a away) Get(ctx context.Context, key string) (cluster.KV, error) {
	a.learn()
	return a.memReplica.Get(ctx, key)
}

// TestStillMember: a director that does not know yet that another was removed asks the leader
// before it lets that one change anything.
func TestStillMember(t *testing.T) {
	st := newMemStorage()
	s := offlineServer(t, st)
	member := true
	s.store.Attach(away{&memReplica{s: st, self: s.self.ID().Self()}, func() { member = false }}, nil)
	h := s.api.Handler(func(*http.Request) api.Role {
		if member {
			return api.Admin
		}
		return api.Anybody
	})
	for _, path := range []string{"POST /api/v1/tokens", "DELETE /api/v1/members/d1", "POST /api/v1/push"} {
		member = true
		method, url, _ := strings.Cut(path, " ")
		r := httptest.NewRequest(method, "https://d1"+url, strings.NewReader(`{"ttl_ns":1000000000}`))
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), api.NotMember) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}
