package host

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/ipvs/ipvstest"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/hosttest"
	"quorate/node/host/judge"
	"quorate/node/host/supervisor"
)

// manyServices runs n virtual servers with four real servers each, of which every second service
// has lost all.
func manyServices(t *testing.T, n int) *node.Services {
	t.Helper()
	var b strings.Builder
	b.WriteString("vrrp_instance V {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 10.1.0.1\n }\n}\n")
	for k := range n {
		fmt.Fprintf(&b, "virtual_server 10.1.0.1 %d {\n lb_algo wlc\n lb_kind DR\n protocol TCP\n", k+1)
		for r := range 4 {
			fmt.Fprintf(&b, " real_server 10.2.0.%d %d {\n TCP_CHECK {\n retry 0\n alpha\n }\n }\n", r+1, k+1)
		}
		b.WriteString("}\n")
	}
	c, ds := config.Parse("c", config.Files{"c": b.String()}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	m := node.NewServices()
	m.Step(0, node.Configure{Config: c})
	m.Step(time.Hour, node.Tick{})
	for _, a := range m.Ready() {
		if p, ok := a.(node.RunProbe); ok {
			var port, server int
			_, _ = fmt.Sscanf(string(p.ID), "tcp 10.1.0.1:%d > 10.2.0.%d:", &port, &server)
			m.Step(time.Hour, node.ProbeResult{ID: p.ID, Result: checker.Result{OK: port%2 == 0,
				Detail: "connection refused by the one who should answer"}})
		}
	}
	return m
}

// fastest is the shortest of several runs: what a loaded machine adds is not what is measured.
func fastest(f func()) time.Duration {
	best := time.Hour
	for range 10 {
		began := time.Now()
		f()
		best = min(best, time.Since(began))
	}
	return best
}

// With ten thousand services of four real servers a regular status has the size that it has with a
// hundred, and neither that nor a page of details keeps the event loop for longer than a few
// milliseconds. All pages together have every service once, in order.
func TestStatusOfManyServices(t *testing.T) {
	const n = 10000
	m := manyServices(t, n)
	here := func(a netip.Addr) bool { return a.String() == "10.1.0.1" }
	var st supervisor.Status
	took := fastest(func() { st.Services, st.Counts = m.Status(here) })
	parts := supervisor.SplitStatus(supervisor.Message{Worker: "checker", Counts: st.Counts}, nil,
		st.Services, nil)
	size := 0
	for _, p := range parts {
		size += supervisor.JSONLen(p)
	}
	t.Logf("regular status: %v, %d messages, %d bytes", took, len(parts), size)
	if took > 5*time.Millisecond || size > 64<<10 {
		t.Errorf("it took %v and has %d bytes", took, size)
	}
	if want := (node.ServiceCounts{All: n, Here: node.ServiceTally{Services: n,
		Dead: n / 2}}); st.Counts != want ||
		len(st.Services) != 20 || st.Services[19].Up != 0 {
		t.Errorf("counts %+v, want %+v; the %dth worst: %+v", st.Counts, want, len(st.Services),
			st.Services[len(st.Services)-1])
	}
	m.Page(node.ServiceQuery{}, here) // sorts them once
	if took := fastest(func() {
		m.Page(node.ServiceQuery{Match: "*:9999", Down: true}, here)
	}); took > 5*time.Millisecond {
		t.Errorf("to find one service took %v", took)
	}
	if took := fastest(func() {
		m.Page(node.ServiceQuery{After: "tcp 10.1.0.1:5000"}, here)
	}); took > 5*time.Millisecond {
		t.Errorf("a page took %v", took)
	}
	seen, pages := 0, 0
	for q := (node.ServiceQuery{}); ; pages++ {
		p := m.Page(q, here)
		for _, v := range p.Services {
			if seen++; v.Service != fmt.Sprintf("tcp 10.1.0.1:%d", seen) {
				t.Fatalf("place %d has %s", seen, v.Service)
			}
		}
		if !p.More {
			break
		}
		q.After = p.Services[len(p.Services)-1].Service
	}
	if seen != n || pages < 50 {
		t.Errorf("%d services on %d pages", seen, pages)
	}
}

// The checker worker answers in parts what does not fit into one message, with what the kernel
// counts, and says so when it has no IPVS.
func TestQuestions(t *testing.T) {
	table := &slowTable{m: ipvstest.New(nil)}
	_, _, port := server(t)
	conf := fmt.Sprintf(checkerConf, port)
	for k := range 200 {
		conf += strings.ReplaceAll(fmt.Sprintf(checkerConf, port), "10.0.0.100",
			fmt.Sprintf("10.0.1.%d", k+1))
	}
	p, _ := runTestChecker(t, table, conf)
	hosttest.Eventually(t, 15*time.Second, func() bool { return strings.Count(table.text(), "/4") == 201 },
		func() string { return p.log.String() })
	table.set(func() {
		have, err := table.m.Table()
		hosttest.Must(t, errors.Join(err, table.m.SetConns(have[0].Service.Key, have[0].Destinations[0], 7, 3)))
	})

	var a Asker
	answers := 0
	go func() {
		for {
			m, err := p.c.Recv(t.Context())
			if err != nil {
				return
			}
			if m.Kind == supervisor.KindAnswer {
				answers++
				a.Take(m)
			}
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var page node.ServicePage
	hosttest.Must(t, a.Ask(ctx, p.c.Send, supervisor.Question{Services: &node.ServiceQuery{}}, &page))
	if len(page.Services) < 100 || !page.More || answers < 2 {
		t.Errorf("%d services in %d messages, more: %t", len(page.Services), answers, page.More)
	}
	if s := page.Services[0]; s.Service != "tcp 10.0.0.100:80" || s.Fronts[0].Missing ||
		s.Servers[0].Kernel == nil ||
		s.Servers[0].Kernel.Active != 7 ||
		s.Servers[0].Kernel.Inactive != 3 || s.Servers[0].Since.IsZero() {
		t.Errorf("the first: %+v", s)
	}

	// about the host, for who is not root: a long question has parts as well
	var b strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&b, "virtual_server 10.0.0.1 %d {\n real_server 10.0.0.2 80 {\n MISC_CHECK {\n misc_path \"/nowhere/check%d\"\n }\n }\n}\n",
			i+1, i%3)
	}
	cfg, _ := config.Parse("k.conf", config.Files{"k.conf": b.String()}, config.Options{})
	errands := judge.ErrandsOf(cfg)
	for i := range 2000 {
		errands.Programs = append(errands.Programs, errands.Programs[i%3])
	}
	q, err := judge.Question(errands)
	hosttest.Must(t, err)
	var found config.Diagnostics
	hosttest.Must(t, a.Ask(ctx, p.c.Send, q, &found))
	if want := judge.Lacking(errands, nil, judge.AnyDirector); len(q.Errands) < 2*answerPart || len(want) != 4 ||
		found.Text(nil) != want.Text(nil) {
		t.Errorf("%d bytes were answered by\n%s\nwant\n%s", len(q.Errands), found.Text(nil), want.Text(nil))
	}
	var networks map[string][]netip.Prefix
	here, device := "", "/dev/null"
	if err := a.Ask(ctx, p.c.Send, supervisor.Question{Networks: &here}, &networks); err != nil ||
		networks["lo"] == nil {
		t.Errorf("networks: %v, %v", networks, err)
	}
	if err := a.Ask(ctx, p.c.Send, supervisor.Question{Networks: &device}, &networks); err == nil ||
		!strings.Contains(err.Error(), `"/dev/null" is not a valid network namespace name`) {
		t.Errorf("a device was opened: %v", err)
	}

	short, end := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer end()
	if err := a.Ask(short, func(supervisor.Message) error { return nil }, supervisor.Question{},
		&page); !errors.Is(err,
		ErrNoAnswer) {
		t.Errorf("of a dead worker: %v", err)
	}
	// which nobody waits for
	a.Take(supervisor.Message{Kind: supervisor.KindAnswer, ID: 99, Part: 1, Last: true})
}

// What a service lacks has been so since it was found, also across a new configuration.
func TestLackingSince(t *testing.T) {
	a := netip.MustParseAddr("192.0.2.1")
	s := &services{homeless: []netip.Addr{a}, here: floating{}}
	began := clock.Instant()
	s.findLacking()
	if len(s.lacking) != 1 || s.lacking[0].SinceAt < began {
		t.Fatalf("%+v, began %v", s.lacking, began)
	}
	since := s.lacking[0].SinceAt
	s.here = nil // not known yet
	s.findLacking()
	s.here = floating{}
	s.findLacking()
	if len(s.lacking) != 1 || s.lacking[0].SinceAt != since {
		t.Errorf("%+v, want since %v", s.lacking, since)
	}
	s.here[a] = true
	s.findLacking()
	if len(s.lacking) != 0 {
		t.Errorf("%+v", s.lacking)
	}
}
