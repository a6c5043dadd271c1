package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/rules/fitness"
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

// A server that stays down is explained by its latest failure.
func TestReasonFollowsTheFailure(t *testing.T) {
	c, _ := config.Parse("k", config.Files{"k": "virtual_server 10.0.0.1 80 {\n lb_algo rr\n lb_kind DR\n protocol TCP\n" +
		" real_server 10.0.1.1 80 {\n TCP_CHECK {\n }\n }\n}\n"}, config.Options{})
	s, now := NewServices(), time.Duration(0)
	s.Step(0, event.Configure{Config: c})
	for _, reason := range []string{"connection refused", "status 500"} {
		for end := now + 3*time.Minute; now < end; now += time.Second {
			s.Step(now, event.Tick{})
			for _, a := range s.Ready() {
				if p, is := a.(event.RunProbe); is {
					s.Step(now, event.ProbeResult{ID: p.ID, Result: checker.Result{Detail: reason}})
				}
			}
		}
		if rows, _ := s.Status(nil); rows[0].Servers[0].Detail != reason {
			t.Errorf("got %q, want %q", rows[0].Servers[0].Detail, reason)
		}
	}
}

// A director that has not reached a server for a long time does not replace the reason for which the others removed it.
func TestSharedReasonOutlastsAnOldFailure(t *testing.T) {
	c, _ := config.Parse("k", config.Files{"k": "global_defs {\n shared_checks 3\n}\nvirtual_server 10.0.0.1 80 {\n" +
		" lb_algo rr\n lb_kind DR\n protocol TCP\n real_server 10.0.1.1 80 {\n TCP_CHECK {\n }\n }\n}\n"}, config.Options{})
	names, now := []string{"d1", "d2", "d3"}, time.Duration(0)
	directors := map[string]*Services{}
	for _, name := range names {
		directors[name] = NewServices()
		directors[name].Step(0, event.Members{Self: name, Names: names})
		directors[name].Step(0, event.Configure{Config: c})
	}
	for _, others := range []checker.Result{{OK: true, Detail: "connected"}, {Detail: "connection refused"}} {
		results := map[string]checker.Result{"d1": {Detail: "no route to host"}, "d2": others, "d3": others}
		for end := now + 3*time.Minute; now < end; now += time.Second {
			for at, name := range names {
				directors[name].Step(now, event.Tick{})
				for _, a := range directors[name].Ready() {
					switch a := a.(type) {
					case event.RunProbe:
						directors[name].Step(now, event.ProbeResult{ID: a.ID, Result: results[name]})
					case event.Publish:
						for _, peer := range []string{names[(at+1)%3], names[(at+2)%3]} {
							directors[peer].Step(now, event.Published{Member: name, Topic: a.Topic, Data: a.Data})
						}
					}
				}
			}
		}
	}
	const want = "connection refused"
	if rows, _ := directors["d1"].Status(nil); rows[0].Servers[0].Up || rows[0].Servers[0].Detail != want {
		t.Errorf("got %+v", rows[0].Servers[0])
	}
}

// A director would serve a virtual server only if its checks are newer than the failure on the owner.
func TestWouldServe(t *testing.T) {
	c, _ := config.Parse("k", config.Files{"k": "virtual_server 10.0.0.1 80 {\n lb_algo rr\n lb_kind DR\n protocol TCP\n" +
		" real_server 10.0.1.1 80 {\n TCP_CHECK {\n }\n }\n}\n"}, config.Options{})
	s, now, service := NewServices(), time.Duration(0), netip.MustParseAddrPort("10.0.0.1:80")
	s.Step(0, event.Configure{Config: c})
	run := func(result checker.Result) {
		for end := now + 3*time.Minute; now < end; now += time.Second {
			s.Step(now, event.Tick{})
			for _, a := range s.Ready() {
				if p, is := a.(event.RunProbe); is {
					s.Step(now, event.ProbeResult{ID: p.ID, Result: result})
				}
			}
		}
	}
	expect := func(since time.Duration, want fitness.Verdict) {
		t.Helper()
		if got, balanced := s.WouldServe(service, since); got != want || !balanced {
			t.Errorf("at %v, since %v: got %s, want %s", now, since, got, want)
		}
	}
	run(checker.Result{OK: true})
	expect(now, fitness.Unknown)
	expect(now-2*time.Minute, fitness.Fit)
	run(checker.Result{})
	expect(0, fitness.Unfit)
	if _, balanced := s.WouldServe(netip.MustParseAddrPort("10.0.0.1:81"), 0); balanced {
		t.Error("port 81 has no virtual server")
	}
}
