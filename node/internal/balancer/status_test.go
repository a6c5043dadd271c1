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

func TestStatusOfManyServicesListsTheWorstFirst(t *testing.T) {
	s := startOnEmptyTable(benchConfig(t, 30, 2, ""), nil)
	s.Step(0, event.ServerOrders{List: []event.ServerOrder{{Server: "10.2.0.44", Mode: "drain"}}})
	s.Step(10*time.Second, event.Tick{})
	for _, a := range s.Ready() {
		if p, is := a.(event.RunProbe); is {
			fails := slices.Contains([]string{"10.2.0.50", "10.2.0.56", "10.2.0.57"}, p.Check.ConnectIP.V.String())
			s.Step(10*time.Second, event.ProbeResult{ID: p.ID, Result: checker.Result{OK: !fails}})
		}
	}
	rows, counts := s.Status(nil)
	if want := (ServiceTally{Services: 30, Partly: 1, Dead: 1}); counts.Anywhere != want || len(rows) != maxStatusServices {
		t.Fatalf("%d rows and %+v, want %d and %+v", len(rows), counts.Anywhere, maxStatusServices, want)
	}
	// Dead, half down, drained, and then in file order.
	for k, host := range []int{28, 25, 22, 0, 1} {
		if want := fmt.Sprintf("tcp 10.1.0.%d:80", host); rows[k].Service != want {
			t.Errorf("row %d is %s, want %s", k, rows[k].Service, want)
		}
	}
}

// With DR both servers get the service's port, so their checks have the same ProbeID.
func TestServersWithOneEndpointBothGoDown(t *testing.T) {
	const check = " {\n TCP_CHECK {\n }\n }\n"
	c, ds := config.Parse("k", config.Files{"k": "virtual_server 10.0.0.1 80 {\n lb_algo rr\n lb_kind DR\n protocol TCP\n" +
		" real_server 10.0.1.1 80" + check + " real_server 10.0.1.1 81" + check + "}\n"}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	s := NewServices()
	s.Step(0, event.Configure{Config: c})
	for now := time.Duration(0); now < 5*time.Minute; now += time.Second {
		s.Step(now, event.Tick{})
		for _, a := range s.Ready() {
			if p, is := a.(event.RunProbe); is {
				s.Step(now, event.ProbeResult{ID: p.ID, Result: checker.Result{Detail: "refused"}})
			}
		}
	}
	if rows, _ := s.Status(nil); rows[0].Up != 0 {
		t.Errorf("every probe failed, but the status has %+v", rows[0].Servers)
	}
}
