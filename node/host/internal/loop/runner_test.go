package loop

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
)

// TestWatchRunner: the status and the log say that scripts run in the sandbox.
func TestWatchRunner(t *testing.T) {
	socket, log := filepath.Join(t.TempDir(), "s"), &hosttest.LogBuffer{}
	t.Setenv(spawn.RunnerEnv, socket)
	l := New(Config{Log: log.Logger()}, nil, nil)
	o := NewNotifiers(l)
	defer o.Close()
	var check func()
	l.WatchRunner(t.Context(), o, func(_ context.Context, _ time.Duration, f func()) { check = f })
	expect := func(when string, checks, want int) {
		t.Helper()
		for range checks {
			check()
		}
		for len(l.inbox) > 0 {
			if f, ok := (<-l.inbox).(func()); ok {
				f()
			}
		}
		if got := l.report.Conditions(); len(got) != want {
			t.Errorf("%s: %v", when, got)
		}
	}
	expect("without scripts", 3, 0)
	script := config.Command{Argv: []string{"/bin/true"}}
	o.Configure(&config.Config{Scripts: []*config.Script{{Command: script}}}, false)
	expect("after one failure", 1, 0)
	expect("without a runner", 1, 1)

	p, err := o.Scripts.Start(script, nil)
	hosttest.Must(t, err)
	<-p.Done()
	if !strings.Contains(log.String(), "script=/bin/true") {
		t.Errorf("the log does not name the script that ran in the sandbox:\n%s", log)
	}

	runner, err := net.Listen("unix", socket)
	hosttest.Must(t, err)
	defer func() { _ = runner.Close() }()
	expect("with a runner", 1, 0)
}
