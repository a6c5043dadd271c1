package host

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/ipvs"
	"quorate/ipvs/ipvstest"
	"quorate/ipvs/kernel"
	"quorate/node/host/generations"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/workertest"
	"quorate/node/host/supervisor"
)

func runTestChecker(t *testing.T, table *workertest.Table, text string) (p *peer, stop func()) {
	t.Helper()
	return runTestCheckerIn(t, "", table, text)
}

func runTestCheckerIn(t *testing.T, dir string, table *workertest.Table, text string,
	change ...func(*CheckerConfig)) (p *peer, stop func()) {
	t.Helper()
	mine, theirs := workertest.Pair(t)
	p = &peer{t: t, c: theirs, log: &hosttest.LogBuffer{}}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	cfg := CheckerConfig{Node: "lb1", RunDir: dir, Conn: mine, Logger: p.log.Logger(), OpenIPVS: table.Open,
		Load: func() (*config.Config, int64, error) {
			c, err := (*generations.Dir)(nil).Parser(config.Options{ConfigID: "lb1"})(workertest.Generation(1, text))
			return c, 1, err
		}}
	for _, f := range change {
		f(&cfg)
	}
	go func() { done <- RunChecker(ctx, cfg) }()
	var once sync.Once
	stop = func() {
		once.Do(func() {
			cancel()
			if err := <-done; err != nil {
				t.Errorf("%v\n%s", err, p.log)
			}
		})
	}
	t.Cleanup(stop)
	return p, stop
}

// server listens on 127.0.0.1 and 127.0.0.2, same port.
func server(t *testing.T) (first, second net.Listener, port int) {
	t.Helper()
	for range 20 {
		a, err := net.Listen("tcp", "127.0.0.1:0")
		hosttest.Must(t, err)
		port = a.Addr().(*net.TCPAddr).Port
		if b, err := net.Listen("tcp", fmt.Sprintf("127.0.0.2:%d", port)); err == nil {
			t.Cleanup(func() { _ = a.Close(); _ = b.Close() })
			return a, b, port
		}
		_ = a.Close()
	}
	t.Fatal("no port is free on two addresses")
	return nil, nil, 0
}

func TestChecker(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, second, port := server(t)
	foreign := ipvs.Entry{Service: ipvs.Service{Key: ipvs.Key{Protocol: ipvs.TCP,
		Addr: netip.MustParseAddr("10.0.0.9"),
		Port: 9}, Scheduler: "rr"}}
	table := &workertest.Table{Memory: ipvstest.New(ipvs.Table{foreign})}
	p, stop := runTestChecker(t, table, fmt.Sprintf(workertest.CheckerConf, port))
	expect := func(want string) {
		t.Helper()
		hosttest.Eventually(t, 15*time.Second, func() bool { return table.Text() == want },
			func() string { return table.Text() + "want\n" + want + p.log.String() })
	}
	expect("10.0.0.9:9\n10.0.0.100:80 127.0.0.1/3 127.0.0.2/4\n")
	p.applied(1, "")
	hosttest.Must(t, second.Close())
	p.wait("check.down", func(m supervisor.Message, _ *supervisor.Status) bool {
		return m.Kind == supervisor.KindEntry && m.Entry.Event == "check.down" &&
			strings.Contains(m.Entry.Detail,
				"connection refused")
	})
	expect("10.0.0.9:9\n10.0.0.100:80 127.0.0.1/3\n")
	p.wait("a status that says so", func(_ supervisor.Message, s *supervisor.Status) bool {
		return s != nil && len(s.Services) == 1 && s.Services[0].Servers[0].Up &&
			!s.Services[0].Servers[1].Up &&
			!s.Services[0].Servers[1].Since.IsZero()
	})

	// While the kernel takes its time, verdicts go on.
	gate := make(chan struct{})
	table.Locked(func() { table.Gate = gate })
	again, err := net.Listen("tcp", second.Addr().String())
	hosttest.Must(t, err)
	defer func() { _ = again.Close() }()
	p.wait("check.up", func(m supervisor.Message, _ *supervisor.Status) bool {
		return m.Kind == supervisor.KindEntry && m.Entry.Event == "check.up"
	})
	if got := table.Text(); strings.Contains(got, "127.0.0.2") {
		t.Errorf("the slow kernel was not slow: %s", got)
	}
	close(gate)
	expect("10.0.0.9:9\n10.0.0.100:80 127.0.0.1/3 127.0.0.2/4\n")

	table.Locked(func() { table.Delay = 200 * time.Millisecond })
	stop() // waits for the removal, and leaves others' services alone
	if got := table.Text(); got != "10.0.0.9:9\n" {
		t.Errorf("after stopping:\n%s%s", got, p.log)
	}
}

// What a killed worker put into the kernel and the configuration no longer has is removed by the
// next one.
func TestCheckerRemovesLeftServices(t *testing.T) {
	t.Parallel()
	_, _, port := server(t)
	entry := func(addr string) ipvs.Entry {
		return ipvs.Entry{Service: ipvs.Service{Key: ipvs.Key{Protocol: ipvs.TCP,
			Addr: netip.MustParseAddr(addr),
			Port: 80}, Scheduler: "rr"}}
	}
	for _, tt := range []struct{ name, file, want string }{
		{"remembered", fmt.Sprintf(`{"boot":%q,"services":[{"Protocol":6,"Addr":"10.0.0.8","Port":80}]}`,
			supervisor.BootID()), "10.0.0.9:80\n10.0.0.100:80 127.0.0.1/3 127.0.0.2/4\n"},
		{"of another boot", `{"boot":"x","services":[{"Protocol":6,"Addr":"10.0.0.8","Port":80}]}`,
			"10.0.0.8:80\n10.0.0.9:80\n10.0.0.100:80 127.0.0.1/3 127.0.0.2/4\n"},
		{"torn", `{"boot":`, "10.0.0.8:80\n10.0.0.9:80\n10.0.0.100:80 127.0.0.1/3 127.0.0.2/4\n"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			hosttest.Must(t, os.WriteFile(checkpoint.ServicesPath(dir), []byte(tt.file), 0o600))
			table := &workertest.Table{Memory: ipvstest.New(ipvs.Table{entry("10.0.0.8"), entry("10.0.0.9")})}
			p, stop := runTestCheckerIn(t, dir, table, fmt.Sprintf(workertest.CheckerConf, port))
			hosttest.Eventually(t, 15*time.Second, func() bool { return table.Text() == tt.want },
				func() string { return table.Text() + "want\n" + tt.want + p.log.String() })
			left, err := checkpoint.RecoverServices(dir)
			if err != nil || !slices.ContainsFunc(left.Keys,
				func(k ipvs.Key) bool { return k.Addr.String() == "10.0.0.100" }) {
				t.Errorf("noted for the next worker: %v, %v", left, err)
			}
			stop()
			if left, err := checkpoint.RecoverServices(dir); err != nil || len(left.Keys) > 0 {
				t.Errorf("noted after an orderly end: %v, %v", left, err)
			}
		})
	}
}

// A server that failed its check under the worker that was killed gets no clients from the next
// one, not even until its first check.
func TestCheckerKeepsDeadServersOut(t *testing.T) {
	t.Parallel()
	_, second, port := server(t)
	dir := t.TempDir()
	table := &workertest.Table{Memory: ipvstest.New(nil)}
	_, kill := runTestCheckerIn(t, dir, table, fmt.Sprintf(workertest.CheckerConf, port))
	hosttest.Must(t, second.Close())
	const without = "10.0.0.100:80 127.0.0.1/3\n"
	hosttest.Eventually(t, 15*time.Second, func() bool { return table.Text() == without }, table.Text)
	note, err := os.ReadFile(checkpoint.ServicesPath(dir))
	hosttest.Must(t, err)
	kill()
	hosttest.Must(t, os.WriteFile(checkpoint.ServicesPath(dir), note, 0o600)) // as SIGKILL would have left it
	next := &workertest.Table{Memory: ipvstest.New(nil)}
	p, _ := runTestCheckerIn(t, dir, next, fmt.Sprintf(workertest.CheckerConf, port))
	hosttest.Eventually(t, 15*time.Second, func() bool { return next.Text() != "" }, next.Text)
	if got := next.Text(); got != without {
		t.Errorf("the first table of the next worker:\n%s%s", got, p.log)
	}
	again, err := net.Listen("tcp", second.Addr().String())
	hosttest.Must(t, err)
	defer func() { _ = again.Close() }()
	hosttest.Eventually(t, 15*time.Second,
		func() bool { return strings.Contains(next.Text(), "127.0.0.2/4") },
		next.Text)
}

func TestCheckerWithoutIPVS(t *testing.T) {
	t.Parallel()
	_, _, port := server(t)
	table := &workertest.Table{Memory: ipvstest.New(nil), OpenErrs: []error{kernel.ErrMissing}}
	p, _ := runTestChecker(t, table, fmt.Sprintf(workertest.CheckerConf, port))
	p.wait("ipvs.missing", func(m supervisor.Message, _ *supervisor.Status) bool {
		return m.Kind == supervisor.KindEntry && m.Entry.Event == "ipvs.missing" && m.Entry.Warn
	})
	p.wait("status", func(_ supervisor.Message, s *supervisor.Status) bool {
		return s != nil && len(s.Conditions) == 1 && strings.Contains(s.Conditions[0].Todo, "modprobe ip_vs")
	})
}
