package agent

import (
	"context"
	"fmt"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/internal/advertkeys"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
)

// The leader makes keys for adverts, and the next ones when every vrrp worker has the last; each
// director has them on its disk.
func TestAdvertKeysAreReplaced(t *testing.T) {
	dir := t.TempDir() + "/d1"
	mem := newMemStorage()
	now := time.Now()
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: "127.0.0.1:8470", StateDir: dir,
		Storage: mem, Now: now}); err != nil {
		t.Fatal(err)
	}
	s, err := newServer(Config{StateDir: dir, Storage: mem, Now: func() time.Time { return now }})
	if err != nil {
		t.Fatal(err)
	}
	st := &memReplica{s: mem}
	if !advertkeys.Urgent(st) {
		t.Error("nobody misses keys")
	}
	report := func(steps ...int64) (all []health.Report) {
		for n, step := range steps {
			r := health.Report{Member: cluster.Member{ID: uint64(n + 1), Name: fmt.Sprint("d", n+1)}}
			if step >= 0 {
				r.Status = &api.NodeStatus{Workers: []api.WorkerStatus{{Worker: "vrrp", Alive: true,
					Keys: step}}}
			}
			all = append(all, r)
		}
		return all
	}
	for k, c := range []struct {
		later time.Duration
		all   []health.Report
		want  string // step, which key signs, how many there are
	}{
		{0, report(0, -1, 0), "1 1 1"}, // nobody signs yet
		{0, report(1, 1, 1), "1 1 1"},
		{25 * time.Hour, report(1, -1, 1), "1 1 1"},
		{0, report(1, 0, 1), "1 1 1"},
		{0, report(1, 1, 1), "2 1 2"},
		{0, report(2, 1, 2), "2 1 2"},
		{0, report(2, 2, 2), "3 2 2"},
		{0, report(3, 3, 3), "4 2 1"},
		{0, report(4, 4, 4), "4 2 1"},
		{0, report(4, 4), "5 2 2"}, // d3 has left, and knows the key
	} {
		now = now.Add(c.later)
		s.keys.Rotate(context.Background(), st, c.all)
		_, err := s.keys.Save(context.Background(), st)
		saved, serr := s.self.Gens.AdvertKeys()
		if got := fmt.Sprint(saved.Number, saved.Active, len(saved.Keys)); err != nil || serr != nil ||
			got != c.want {
			t.Errorf("%d: %s, want %s; %v, %v", k, got, c.want, err, serr)
		}
	}
	if !advertkeys.Urgent(st) { // members have other ids here
		t.Error("who has the keys has left, and nobody minds")
	}
	mem.set(func() { mem.down = true })
	if _, err := s.keys.Save(context.Background(), st); err == nil {
		t.Error("without a majority")
	}
	if k, err := s.self.Gens.AdvertKeys(); err != nil || k.Number != 5 {
		t.Error("the saved ones are gone", k, err)
	}
}
