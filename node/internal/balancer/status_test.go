package balancer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/node/internal/event"
)

// A push is judged by the failures in the status. Old failures must not hide a new one.
func TestStatusListsTheLatestFailure(t *testing.T) {
	text := "virtual_server 10.0.0.100 80 {\n lb_algo rr\n lb_kind NAT\n protocol TCP\n delay_loop 2\n"
	for k := 1; k <= 40; k++ {
		text += fmt.Sprintf(" real_server 10.0.1.%d 80 {\n TCP_CHECK {\n connect_timeout 1\n }\n }\n", k)
	}
	c, ds := config.Parse("k", config.Files{"k": text + "}\n"}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	const last = "10.0.1.40:80"
	s := NewServices()
	s.Step(0, event.Configure{Config: c})
	for now := time.Duration(0); now < 2*time.Minute; now += time.Second {
		s.Step(now, event.Tick{})
		for _, a := range s.Ready() {
			if p, is := a.(event.RunProbe); is {
				ok := strings.Contains(string(p.ID), last) && now < time.Minute
				s.Step(now, event.ProbeResult{ID: p.ID, Result: checker.Result{OK: ok}})
			}
		}
	}
	rows, _ := s.Status(nil)
	if rows[0].Up != 0 || !slices.ContainsFunc(rows[0].Servers, func(r RealServerStatus) bool { return r.Server == last }) {
		t.Errorf("%s failed last, but the status has %+v", last, rows[0])
	}
}
