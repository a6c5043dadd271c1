package leader

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/journal"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
)

// TestSkewsAreTold checks that a skew is reported once when it begins and once when it ends, and
// that a missing answer is neither.
func TestSkewsAreTold(t *testing.T) {
	self := &local.Self{Log: slog.New(slog.DiscardHandler), Now: time.Now, Journal: journal.New("d1", time.Now)}
	self.SetID(&identity.Identity{Name: "d1"})
	d := &Duties{Self: self}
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
		known = d.reportSkews(known, reports)
		if es := d.Self.Journal.List(time.Time{}); len(es) != c.told {
			t.Errorf("%d: told %+v", k, es)
		}
	}
}
