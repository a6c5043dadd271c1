package checkworker

import (
	"fmt"
	"log/slog"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
	"quorate/ipvs/ipvstest"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/loop"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/notify"
	"quorate/node/host/statedir"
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

// cpuRatio returns the CPU time of f divided by that of reference, each the best of nine rounds.
// The two alternate, so that a change in the machine's speed affects both.
func cpuRatio(t *testing.T, f, reference func()) float64 {
	runtime.GC() // the garbage of the setup
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cpuTime := func(f func(), calls int) float64 {
		var before, after unix.Timespec
		hosttest.Must(t, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before))
		for range calls {
			f()
		}
		hosttest.Must(t, unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after))
		return float64(after.Nano()-before.Nano()) / float64(calls)
	}
	var costs, references []float64
	for range 9 {
		costs, references = append(costs, cpuTime(f, 10)), append(references, cpuTime(reference, 1))
	}
	return slices.Min(costs) / slices.Min(references)
}

// With ten thousand services of four real servers a regular status has the size that it has with a
// hundred, and neither that nor a page of details costs the event loop more than a fraction of a
// full listing. All pages together have every service once, in order.
func TestStatusOfManyServices(t *testing.T) {
	testenv.Slow(t)
	const n = 10000
	m := manyServices(t, n)
	here := func(a netip.Addr) bool { return a.String() == "10.1.0.1" }
	var st supervisor.Status
	st.Services, st.Counts = m.Status(here)
	parts := supervisor.SplitStatus(supervisor.Message{Worker: "checker", Counts: st.Counts}, nil,
		st.Services, nil)
	size := 0
	for _, p := range parts {
		size += supervisor.JSONLen(p)
	}
	if size > 64<<10 {
		t.Errorf("a regular status has %d bytes in %d messages", size, len(parts))
	}
	if want := (node.ServiceCounts{All: n, Here: node.ServiceTally{Services: n,
		Dead: n / 2}}); st.Counts != want ||
		len(st.Services) != 20 || st.Services[19].Up != 0 {
		t.Errorf("counts %+v, want %+v; the %dth worst: %+v", st.Counts, want, len(st.Services),
			st.Services[len(st.Services)-1])
	}
	eachPage := func(visit func(node.ServicePage)) {
		for q := (node.ServiceQuery{}); ; {
			p := m.Page(q, here)
			if visit(p); !p.More {
				return
			}
			q.After = p.Services[len(p.Services)-1].Service
		}
	}
	seen, pages := 0, 0
	eachPage(func(p node.ServicePage) {
		pages++
		for _, v := range p.Services {
			if seen++; v.Service != fmt.Sprintf("tcp 10.1.0.1:%d", seen) {
				t.Fatalf("place %d has %s", seen, v.Service)
			}
		}
	})
	if seen != n || pages <= 50 {
		t.Errorf("%d services on %d pages", seen, pages)
	}
	for what, f := range map[string]func(){
		"a regular status": func() { m.Status(here) },
		"a search":         func() { m.Page(node.ServiceQuery{Match: "*:9999", Down: true}, here) },
		"a page":           func() { m.Page(node.ServiceQuery{After: "tcp 10.1.0.1:5000"}, here) },
	} {
		ratio := cpuRatio(t, f, func() { eachPage(func(node.ServicePage) {}) })
		t.Logf("%s costs %.3f of a full listing", what, ratio)
		if ratio > 1.0/7 {
			t.Errorf("%s costs more than a seventh of a full listing", what)
		}
	}
}

// What a service lacks has been so since it was found, also across a new configuration.
func TestLackingSince(t *testing.T) {
	a := netip.MustParseAddr("192.0.2.1")
	v := &vips{unmanaged: []netip.Addr{a}, here: addrSet{}}
	began := clock.Instant()
	v.findMissing()
	if len(v.missing) != 1 || v.missing[0].SinceAt < began {
		t.Fatalf("%+v, began %v", v.missing, began)
	}
	since := v.missing[0].SinceAt
	v.here = nil // not known yet
	v.findMissing()
	v.here = addrSet{}
	v.findMissing()
	if len(v.missing) != 1 || v.missing[0].SinceAt != since {
		t.Errorf("%+v, want since %v", v.missing, since)
	}
	v.here[a] = true
	v.findMissing()
	if len(v.missing) != 0 {
		t.Errorf("%+v", v.missing)
	}
}

// TestChecksOfTheCloud: a check cannot find out what a cloud tells this host alone, unless root lets
// it. What it is not allowed to ask says nothing of the server.
func TestChecksOfTheCloud(t *testing.T) {
	if !hosttest.InNetns(t) { // if the guard fails, the request must not reach a real metadata service
		return
	}
	path, err := statedir.WritePolicy(t.TempDir(), false)
	hosttest.Must(t, err)
	cfg, ds := config.Parse("k", config.Files{"k": `virtual_server 192.0.2.1 80 {
    lb_algo rr
    lb_kind DR
    protocol TCP
    real_server 169.254.169.254 80 {
        HTTP_GET {
            url {
                path /latest/meta-data/iam/security-credentials/lb
                regex ^A
            }
        }
    }
}
`}, config.Options{})
	if ds.HasErrors() {
		t.Fatal(ds)
	}
	scripts := notify.NewScripts(slog.New(slog.DiscardHandler), nil)
	scripts.Spawn.Policy = scriptpolicy.New(path)
	defer scripts.Close()
	c := cfg.VirtualServers[0].RealServers[0].Checks[0]
	r := scripts.Probe(t.Context(), c)
	if isPlain(c) || !r.Skipped || !strings.Contains(r.Detail, "connect 169.254.169.254") {
		t.Errorf("%+v", r)
	}
}

// quiet is a worker that handles messages and performs no actions.
type quiet struct{ *worker }

func (quiet) Act(node.Action)          {}
func (quiet) AfterStep()               {}
func (quiet) Configure(*config.Config) {}

func FuzzClusterWorker(f *testing.F) {
	workertest.FuzzMessages(f, func(env workertest.Env) (workertest.Loop, func()) {
		w := newWorker(Config{Config: loop.Config{Name: "checker", Node: "lb1", Log: env.Log, Conn: env.Conn,
			Generations: env.Generations, Parse: env.Parse,
			Load:     func() (*config.Config, int64, error) { return env.Config, 0, nil },
			OpenIPVS: (&workertest.Table{Memory: ipvstest.New(nil)}).Open}})
		w.loop = loop.New(w.cfg.Config, w.machine, quiet{w})
		w.openKernel()
		if err := w.loop.Begin(); err != nil {
			panic(err) // Load does not fail
		}
		w.loop.Step(node.Members{Self: "a", Names: []string{"a", "b", "c"}})
		return w.loop, func() {
			w.machine.Step(clock.Instant()+time.Minute, node.Tick{})
			w.table.Close(time.Minute)
		}
	})
}
