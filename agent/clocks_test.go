package agent

import (
	"fmt"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
)

// A clock that differs is told of once, and once when it is right again; silence is neither.
func TestSkewsAreTold(t *testing.T) {
	dir := t.TempDir() + "/d1"
	mem := newMemStorage()
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir,
		Storage: mem,
		Now:     time.Now()}); err != nil {
		t.Fatal(err)
	}
	s, err := newServer(Config{StateDir: dir, Storage: mem})
	if err != nil {
		t.Fatal(err)
	}
	known := map[string]time.Duration{}
	for k, c := range []struct {
		ahead  time.Duration // of d3
		silent bool
		told   int
	}{{0, false, 0}, {time.Minute, false, 1}, {time.Minute, false, 1}, {0, true, 1},
		{time.Second, false, 2}} {
		var reports []health.Report
		for n := range 3 {
			r := health.Report{Member: cluster.Member{Name: fmt.Sprint("d", n+1)}, Status: &api.NodeStatus{}}
			if n == 2 {
				if r.Ahead = c.ahead; c.silent {
					r.Status = nil
				}
			}
			reports = append(reports, r)
		}
		known = s.tellSkews(known, reports)
		if es := s.self.Journal.List(time.Time{}); len(es) != c.told {
			t.Errorf("%d: told %+v", k, es)
		}
	}
}
