package agent

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
)

// A director that was restarted without quorum runs generation 3, and its copy of the store ends
// with 2: whoever asks for the file gets the newest there is, and is told what nobody can confirm.
// A store that does not open changes nothing about that.
func TestNewestGeneration(t *testing.T) {
	gen := func(n int64) cluster.Generation {
		g := cluster.Generation{Number: n, ID: fmt.Sprint(n), Author: "alice", Time: time.Unix(n, 0).UTC(),
			Main: "k.conf", Files: conf(fmt.Sprint("10.0.0.", n))}
		g.Hash = g.ComputeHash()
		return g
	}
	for _, tc := range []struct {
		name   string
		closed bool
		down   bool
		want   string // numbers with * for the active one and ? for each with a note
	}{
		{"restarted without quorum", false, true, "4? 3*? 2 1"},
		{"the store does not open", true, true, "4? 3*? 2 1"},
		{"the others have an older copy", false, false, "3? 2* 1"},
	} {
		st := newMemStorage()
		for n := int64(1); n <= 2; n++ {
			g := gen(n)
			st.m.Apply(cluster.Txn{Then: []cluster.Op{{Key: cluster.GenerationKey(n), Value: cluster.JSON(g)},
				{Key: cluster.KeyActive, Value: cluster.JSON(cluster.Pointer{Number: n, Hash: g.Hash})}}})
		}
		s := offlineServer(t, st)
		for n := int64(1); n <= 3; n++ {
			if err := s.self.Gens.Save(gen(n)); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.self.Gens.SetActive(3); err != nil {
			t.Fatal(err)
		}
		s.configs.Check(api.CheckRequest{Main: "k.conf", Files: conf("10.0.0.4"), Stage: 4, Author: "bob",
			Message: "the fourth"})
		s.follower.Load()
		if st.down = tc.down; tc.closed {
			s.store.Attach(nil, nil)
		}
		ask := func(path string, to any) {
			t.Helper()
			w := httptest.NewRecorder()
			s.api.Handler(everyone).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet,
				"/api/v1/generations"+path, nil))
			if err := json.Unmarshal(w.Body.Bytes(), to); err != nil || w.Code != http.StatusOK {
				t.Fatalf("%s: %d %s %v", tc.name, w.Code, w.Body, err)
			}
		}
		var list []api.GenerationInfo
		ask("", &list)
		got := ""
		for _, g := range list {
			if g.Number == 4 && (g.Author != "bob" || g.Message != "the fourth" ||
				time.Since(g.Time) > time.Minute) {
				t.Errorf("%s: of the generation that was being pushed history knows %+v", tc.name, g)
			}
			got += fmt.Sprint(" ", g.Number) + map[bool]string{true: "*"}[g.Active] +
				map[bool]string{true: "?"}[g.Note != ""]
		}
		var g api.Generation
		ask("/active", &g)
		if strings.TrimSpace(got) != tc.want || !strings.Contains(tc.want, fmt.Sprint(g.Number, "*")) ||
			(g.Note != "") != (tc.down) || !strings.Contains(g.Files["k.conf"],
			fmt.Sprint("10.0.0.", g.Number)) {
			t.Errorf("%s: history %s, want %s; active %d %q", tc.name, got, tc.want, g.Number, g.Note)
		}
		if ns := s.nodeStatus(); tc.down &&
			health.Merge("d1", []health.Report{{Member: s.self.ID().Self(), Status: &ns}},
				time.Now()).Generation != 3 {
			t.Errorf("%s: status shows %+v", tc.name, ns.Generation)
		}
	}
}
