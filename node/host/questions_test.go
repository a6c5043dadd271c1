package host

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"quorate/config"
	"quorate/ipvs/ipvstest"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/query"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/judge"
	"quorate/node/host/supervisor"
)

// The checker worker answers in parts what does not fit into one message, with what the kernel
// counts, and says so when it has no IPVS.
func TestQuestions(t *testing.T) {
	t.Parallel()
	table := &workertest.Table{Memory: ipvstest.New(nil)}
	_, _, port := server(t)
	conf := fmt.Sprintf(workertest.CheckerConf, port)
	for k := range 200 {
		conf += strings.ReplaceAll(fmt.Sprintf(workertest.CheckerConf, port), "10.0.0.100",
			fmt.Sprintf("10.0.1.%d", k+1))
	}
	p, _ := runTestChecker(t, table, conf)
	hosttest.Eventually(t, 15*time.Second, func() bool { return strings.Count(table.Text(), "/4") == 201 },
		func() string { return p.log.String() })
	table.Locked(func() {
		have, err := table.Memory.Table()
		hosttest.Must(t, errors.Join(err, table.Memory.SetConns(have[0].Service.Key, have[0].Destinations[0], 7, 3)))
	})

	var a Asker
	var answers atomic.Int32
	go func() {
		for {
			m, err := p.c.Recv(t.Context())
			if err != nil {
				return
			}
			if m.Kind == supervisor.KindAnswer {
				answers.Add(1)
				a.Take(m)
			}
		}
	}()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var page node.ServicePage
	hosttest.Must(t, a.Ask(ctx, p.c.Send, supervisor.Question{Services: &node.ServiceQuery{}}, &page))
	if len(page.Services) < 100 || !page.More || answers.Load() < 2 {
		t.Errorf("%d services in %d messages, more: %t", len(page.Services), answers.Load(), page.More)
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
	if want := judge.Lacking(errands, nil, judge.AnyDirector); len(q.Errands) < 2*query.PartSize || len(want) != 4 ||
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
