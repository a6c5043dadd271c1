package supervisor

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node/host/hosttest"
)

// TestPulse: when a worker is given up. Each look is the state of its process, a sign of life ("+")
// before it, and the time since the look before.
func TestPulse(t *testing.T) {
	each := func(n int, look string) string { return strings.Repeat(look+" ", n) }
	for _, tt := range []struct {
		name, looks string
		want        prognosis
		at          int // look at which it is given up first
	}{
		{"works", each(50, "S+ S"), lives, 0},
		{"has not begun its loop", each(50, "S"), lives, 0},
		{"is stopped", "S+ " + each(9, "T"), stopped, 3},
		{"was stopped for a moment", each(9, "S+ T"), lives, 0},
		{"is traced", each(9, "S+ t"), lives, 0},
		{"hangs", "S+ S+ " + each(30, "S"), hangs, 22},
		{"runs and runs", "S+ S+ " + each(30, "R"), hangs, 22},
		{"machine was suspended", "S+ " + each(15, "S") + "S/1h S+ " + each(15, "S"), lives, 0},
		{"machine is so busy that the watchdog is late too", "S+ " + each(50, "R/1500ms"), lives, 0},
		{"looks that were missed are made up for at once", "S+ T " + each(50, "T/1ms"), lives, 0},
	} {
		p, now, got, at := &pulse{}, time.Now(), lives, 0
		for k, l := range strings.Fields(tt.looks) {
			l, after, _ := strings.Cut(l, "/")
			d, err := time.ParseDuration(after)
			if err != nil {
				d = lookEvery
			}
			if now = now.Add(d); strings.HasSuffix(l, "+") {
				p.beats.Add(1)
			}
			if got = p.look(now, l[0] == 'T'); got != lives {
				at = k + 1
				break
			}
		}
		if got != tt.want || at != tt.at {
			t.Errorf("%s: prognosis %d at look %d, want %d at %d", tt.name, got, at, tt.want, tt.at)
		}
	}
}

// A stopped worker is given up a second before backups with the default advert_int would take over.
func TestStoppedWorkerIsReplacedInTime(t *testing.T) {
	p, stop := &pulse{}, time.Now()
	p.beats.Add(1)
	p.look(stop, false)
	for after := lookEvery; p.look(stop.Add(after), true) != stopped; after += lookEvery {
		if after >= 2*time.Second {
			t.Fatalf("not given up after %v", after)
		}
	}
}

// A worker that is stopped, or whose loop hangs, is replaced; one that goes on is left alone.
func TestWatchReplacesFrozen(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "events")
	_, _, log := start(t, WatchConfig{Workers: []Worker{{Name: "vrrp", Args: []string{"steady", file}},
		{Name: "checker", Args: []string{"hangs"}}}})
	why := func() string { return hosttest.ReadAll(file) + log.String() }
	hosttest.Eventually(t, 10*time.Second, func() bool { return hosttest.ReadAll(file) != "" }, why)
	var pid int
	if _, err := fmt.Sscanf(hosttest.ReadAll(file), "start %d", &pid); err != nil {
		t.Fatal(err)
	}
	hosttest.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.Count(hosttest.ReadAll(file), "start ") == 2 }, why)
	if !strings.Contains(hosttest.ReadAll(file), " after the supervisor killed it because it was stopped") {
		t.Errorf("the next one does not know why\n%s", why())
	}
	hosttest.Eventually(t, 20*time.Second, func() bool {
		return strings.Contains(log.String(), "worker is hung") && strings.Contains(log.String(),
			`worker=checker`) &&
			strings.Contains(log.String(), `how="exited with status 2"`)
	}, why)
	if n := strings.Count(hosttest.ReadAll(file), "start "); n != 2 {
		t.Errorf("the other worker was started %d times\n%s", n, why())
	}
}

// Workers notice a watchdog that is stopped, and that it goes on.
func TestFrozenWatchdog(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	file := filepath.Join(t.TempDir(), "events")
	cmd := exec.Command("/proc/self/exe", "--worker=watchdog", "watchdog", file, "watches")
	hosttest.Must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGCONT)
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	})
	noted := func() string { return hosttest.ReadAll(file) }
	hosttest.Eventually(t, 30*time.Second, func() bool { return noted() == "watching\n" }, noted)
	hosttest.Must(t, cmd.Process.Signal(syscall.SIGSTOP))
	hosttest.Eventually(t, 30*time.Second, func() bool { return noted() == "watching\nsilent true\n" }, noted)
	hosttest.Must(t, cmd.Process.Signal(syscall.SIGCONT))
	hosttest.Eventually(t, 30*time.Second, func() bool { return noted() == "watching\nsilent true\nsilent false\n" }, noted)
}
