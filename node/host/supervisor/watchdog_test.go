package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/node/host/hosttest"
)

func start(t *testing.T, cfg WatchConfig) (sigs chan os.Signal, result chan error, log *hosttest.LogBuffer) {
	t.Helper()
	log = &hosttest.LogBuffer{}
	cfg.Logger = log.Logger()
	sigs, result = make(chan os.Signal, 4), make(chan error, 1)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		result <- watch(ctx, cfg, sigs)
	}()
	t.Cleanup(func() { cancel(); <-done })
	return sigs, result, log
}

func TestBackoff(t *testing.T) {
	var got []string
	last := time.Duration(-1)
	for _, ran := range []time.Duration{0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 59 * time.Second, time.Minute, 0} {
		last = backoff(last, ran >= time.Minute)
		got = append(got, last.String())
	}
	want := "0s 100ms 200ms 400ms 800ms 1.6s 3.2s 6.4s 12.8s 25.6s 30s 30s 0s 100ms"
	if g := strings.Join(got, " "); g != want {
		t.Errorf("got %s, want %s", g, want)
	}
}

func TestWatchSignals(t *testing.T) {
	file := filepath.Join(t.TempDir(), "events")
	sigs, result, log := start(t,
		WatchConfig{Workers: []Worker{{Name: "vrrp", Args: []string{"steady", file}}}})
	has := func(want string) func() bool {
		return func() bool { return strings.Contains(hosttest.ReadAll(file), want) }
	}
	hosttest.Eventually(t, 10*time.Second, has("start"), log.String)
	var pid int
	if _, err := fmt.Sscanf(hosttest.ReadAll(file), "start %d", &pid); err != nil {
		t.Fatal(err)
	}
	if b, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err != nil ||
		!strings.HasPrefix(string(b), "clusterd: vrrp\x00--worker=vrrp\x00") {
		t.Errorf("shown as %q, %v", b, err)
	}
	sigs <- syscall.SIGHUP
	hosttest.Eventually(t, 10*time.Second, has("hangup"), log.String)
	sigs <- syscall.SIGTERM
	if err := <-result; err != nil {
		t.Error(err)
	}
	if !has("terminated")() || !errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
		t.Errorf("not stopped in order: %s", hosttest.ReadAll(file))
	}
}

// A log that nobody reads, such as a hung journald, must not keep workers from restarting or stopping.
func TestWatchWithStalledLog(t *testing.T) {
	file := filepath.Join(t.TempDir(), "events")
	unread, log := io.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() {
		result <- Watch(ctx, WatchConfig{Logger: slog.New(slog.NewTextHandler(log, nil)),
			Workers: []Worker{{Name: "vrrp", Args: []string{"steady", file}}}})
	}()
	t.Cleanup(func() { _ = unread.Close(); hosttest.Must(t, <-result) })
	events := func() string { return hosttest.ReadAll(file) }
	await := func(word string, n int) {
		t.Helper()
		hosttest.Eventually(t, 10*time.Second, func() bool { return strings.Count(events(), word) == n }, events)
	}
	await("start ", 1)
	var pid int
	_, err := fmt.Sscanf(events(), "start %d", &pid)
	hosttest.Must(t, err)
	hosttest.Must(t, syscall.Kill(pid, syscall.SIGKILL))
	await("start ", 2)
	stop()
	await("terminated", 1)
}

func TestWatchRestarts(t *testing.T) {
	file := filepath.Join(t.TempDir(), "events")
	_, _, log := start(t, WatchConfig{Workers: []Worker{{Name: "vrrp", Args: []string{"steady", file}},
		{Name: "checker", Args: []string{"kill"}}}})
	starts := func() int { return strings.Count(hosttest.ReadAll(file), "start ") }
	hosttest.Eventually(t, 10*time.Second, func() bool { return starts() == 1 }, log.String)
	var pid int
	if _, err := fmt.Sscanf(hosttest.ReadAll(file), "start %d", &pid); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	// The first death costs nothing; the one who keeps dying waits longer each time.
	hosttest.Eventually(t, 10*time.Second, func() bool { return starts() == 2 }, log.String)
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(log.String(),
			fmt.Sprintf("worker=vrrp pid=%d how=\"killed by signal 9 (killed)\"",
				pid)) &&
			strings.Contains(log.String(), "restart_in=100ms") && strings.Contains(log.String(),
			"restart_in=200ms")
	}, log.String)
}

func TestWatchPermanentFailure(t *testing.T) {
	for _, code := range []int{1, 2, 4} {
		_, result, _ := start(t, WatchConfig{Standalone: true, Workers: []Worker{
			{Name: "vrrp", Args: []string{"steady", filepath.Join(t.TempDir(), "events")}},
			{Name: "checker", Args: []string{"exit", fmt.Sprint(PermanentExit(code))}}}})
		var ee *ExitError
		if err := <-result; !errors.As(err, &ee) || ee.Code != code || ee.Worker != "checker" {
			t.Errorf("exit %d: got %v", code, err)
		}
	}
	for _, tt := range []struct {
		standalone bool
		code       string
	}{{true, "103"}, {true, "0"}, {true, "2"}, {false, "101"}} { // 2 is Go's own, of a panic
		_, result, log := start(t, WatchConfig{Standalone: tt.standalone,
			Workers: []Worker{{Name: "vrrp", Args: []string{"exit", tt.code}}}})
		hosttest.Eventually(t, 10*time.Second,
			func() bool { return strings.Count(log.String(), "worker died") >= 2 },
			log.String)
		select {
		case err := <-result:
			t.Errorf("standalone %v, exit %s: the parent gave up: %v", tt.standalone, tt.code, err)
		default:
		}
	}
}

// TestWatchGrace: what is to be done at once when a worker has died comes before the next start,
// and not if there is none, or none soon.
func TestWatchGrace(t *testing.T) {
	file, loop := filepath.Join(t.TempDir(), "events"), filepath.Join(t.TempDir(), "loop")
	sigs, result, log := start(t, WatchConfig{StopTimeout: 200 * time.Millisecond, Workers: []Worker{
		{Name: "vrrp", Args: []string{"deaf", file}, Grace: func() { hosttest.AppendLine(file, "grace") }},
		{Name: "checker", Args: []string{"kill"}, Grace: func() { hosttest.AppendLine(loop, "grace") }}}})
	starts := func(n int) func() bool {
		return func() bool { return strings.Count(hosttest.ReadAll(file), "deaf") == n }
	}
	hosttest.Eventually(t, 10*time.Second, starts(1), log.String)
	var pid int
	if _, err := fmt.Sscanf(hosttest.ReadAll(file), "deaf %d", &pid); err != nil {
		t.Fatal(err)
	}
	hosttest.Must(t, syscall.Kill(pid, syscall.SIGKILL))
	hosttest.Eventually(t, 10*time.Second, starts(2), log.String)
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.Contains(log.String(), "restart_in=800ms") }, log.String)
	sigs <- syscall.SIGTERM
	hosttest.Must(t, <-result)
	words := strings.Fields(hosttest.ReadAll(file))
	if len(words) != 5 || words[2] != "grace" {
		t.Errorf("%q, want a grace between two starts", words)
	}
	if n := strings.Count(hosttest.ReadAll(loop), "grace"); n != 3 {
		t.Errorf("%d times for one that crashes again and again, want 3", n)
	}
}

func TestWatchKillsTheDeaf(t *testing.T) {
	file := filepath.Join(t.TempDir(), "events")
	sigs, result, log := start(t, WatchConfig{StopTimeout: 200 * time.Millisecond,
		Workers: []Worker{{Name: "vrrp", Args: []string{"deaf", file}}}})
	hosttest.Eventually(t, 10*time.Second, func() bool { return hosttest.ReadAll(file) != "" }, log.String)
	sigs <- syscall.SIGINT
	if err := <-result; err != nil {
		t.Error(err)
	}
	if !strings.Contains(log.String(), "did not stop in time; killing it") ||
		!strings.Contains(log.String(), "signal 9") {
		t.Error(log.String())
	}
}

// TestWatchStopsTheStopped: a worker that SIGSTOP holds ends in order, and nobody waits for it.
func TestWatchStopsTheStopped(t *testing.T) {
	file := filepath.Join(t.TempDir(), "events")
	sigs, result, log := start(t, WatchConfig{StopTimeout: 20 * time.Second,
		Workers: []Worker{{Name: "checker", Args: []string{"steady", file}}}})
	hosttest.Eventually(t, 10*time.Second, func() bool { return hosttest.ReadAll(file) != "" }, log.String)
	var pid int
	if _, err := fmt.Sscanf(hosttest.ReadAll(file), "start %d", &pid); err != nil {
		t.Fatal(err)
	}
	hosttest.Must(t, syscall.Kill(pid, syscall.SIGSTOP))
	sigs <- syscall.SIGTERM
	if err := <-result; err != nil || !strings.Contains(hosttest.ReadAll(file), "terminated") {
		t.Errorf("%v %s %s", err, hosttest.ReadAll(file), log)
	}
}

// Two workers talk over their pair; one is killed and comes back; the other's end goes on working.
// The cluster worker writes the journal, also of how the others end.
func TestWatchStopsClusterLast(t *testing.T) {
	file := filepath.Join(t.TempDir(), "events")
	sigs, result, log := start(t, WatchConfig{StopTimeout: 200 * time.Millisecond,
		Workers: []Worker{{Name: "cluster", Args: []string{"steady", file}},
			{Name: "vrrp", Args: []string{"deaf", file}}}})
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.Count(hosttest.ReadAll(file), "\n") == 2 },
		log.String)
	sigs <- syscall.SIGTERM
	if err := <-result; err != nil {
		t.Error(err)
	}
	_, stopped, _ := strings.Cut(log.String(), "Stopping")
	vrrp, cluster := strings.Index(stopped, `"worker stopped" worker=vrrp`),
		strings.Index(stopped, `"worker stopped" worker=cluster`)
	if vrrp < 0 || cluster < vrrp {
		t.Errorf("the cluster worker is not the last one:\n%s", stopped)
	}
}

func TestWatchPairOutlivesWorkers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "heard")
	_, _, log := start(t, WatchConfig{
		Workers: []Worker{{Name: "vrrp", Args: []string{"echo", "cluster"}},
			{Name: "cluster", Args: []string{"drive", "vrrp", file}}},
		Pairs: [][2]string{{"vrrp", "cluster"}},
	})
	hosttest.Eventually(t, 20*time.Second,
		func() bool { return strings.Contains(hosttest.ReadAll(file), "applied 2") },
		func() string { return hosttest.ReadAll(file) + log.String() })
	if heard := hosttest.ReadAll(file); strings.Count(heard, "hello") != 2 {
		t.Errorf("heard:\n%s", heard)
	}
}

func TestWatchTellsSystemd(t *testing.T) {
	sock := filepath.Join(t.TempDir(), "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: sock, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	t.Setenv("NOTIFY_SOCKET", sock)
	file := filepath.Join(t.TempDir(), "events")
	sigs, result, log := start(t,
		WatchConfig{Workers: []Worker{{Name: "vrrp", Args: []string{"steady", file}}}})
	read := func() string {
		b := make([]byte, 100)
		if err := l.SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		n, err := l.Read(b)
		if err != nil {
			t.Fatalf("%v\n%s", err, log)
		}
		return string(b[:n])
	}
	if got := read(); got != "READY=1" {
		t.Errorf("got %q", got)
	}
	sigs <- syscall.SIGTERM
	if got := read(); got != "STOPPING=1" {
		t.Errorf("got %q", got)
	}
	if err := <-result; err != nil {
		t.Error(err)
	}
}

// However the watchdog ends, its workers end too, in order: nobody would restart or stop them.
func TestWatchdogKilled(t *testing.T) {
	for _, sig := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM, syscall.SIGINT} {
		file := filepath.Join(t.TempDir(), "events")
		log := &hosttest.LogBuffer{}
		cmd := exec.Command("/proc/self/exe", "--worker=parent", "watchdog", file)
		cmd.Stdout, cmd.Stderr = log, log
		hosttest.Must(t, cmd.Start())
		hosttest.Eventually(t, 10*time.Second,
			func() bool { return strings.Contains(hosttest.ReadAll(file), "start ") },
			log.String)
		// an idle thread of the parent may end meanwhile; that must not count
		time.Sleep(50 * time.Millisecond)
		if strings.Contains(hosttest.ReadAll(file), "terminated") {
			t.Fatalf("the worker was ended while its parent lives\n%s", log)
		}
		hosttest.Must(t, cmd.Process.Signal(syscall.SIGHUP))
		hosttest.Eventually(t, 10*time.Second, func() bool {
			return strings.Contains(hosttest.ReadAll(file), "hangup")
		}, log.String)
		hosttest.Must(t, cmd.Process.Signal(sig))
		if err := cmd.Wait(); (err == nil) != (sig != syscall.SIGKILL) {
			t.Errorf("after %v: %v", sig, err)
		}
		hosttest.Eventually(t, 10*time.Second, func() bool {
			return strings.Contains(hosttest.ReadAll(file), "terminated")
		}, log.String)
	}
}

func TestWatchRefuses(t *testing.T) {
	for want, cfg := range map[string]WatchConfig{
		"no worker": {},
		"cannot connect workers vrrp and cluster": {Workers: []Worker{{Name: "vrrp"}},
			Pairs: [][2]string{{"vrrp", "cluster"}}},
		"start worker vrrp":      {Workers: []Worker{{Name: "vrrp"}}, Executable: "/nonexistent"},
		"/nonexistent: no such ": {Workers: []Worker{{Name: "vrrp"}}, Executable: "/nonexistent"},
	} {
		cfg.Logger = slog.New(slog.DiscardHandler)
		if err := watch(t.Context(), cfg, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", want, err)
		}
	}
}

// What a worker is told of those before it: nothing of a daemon's first one, to go on with what ran
// after a death or an upgrade, to read the file if somebody asked for that while there was none.
func TestInheritance(t *testing.T) {
	first, dead := &child{}, &child{started: time.Now(), crashes: loopAfter}
	w := &watchdog{WatchConfig: WatchConfig{Settled: time.Minute}, children: []*child{first, dead}}
	is := func(c *child, want ...string) {
		t.Helper()
		if got := w.inheritance(c); !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
	is(first)
	is(dead, envInherits+"=all", envCrashes+"=3", envProbation+"=1m0s")
	w.hurry()
	is(dead, envInherits+"=reload", envCrashes+"=3", envProbation+"=1m0s")
	dead.died = "killed by signal 9 (killed)"
	is(dead, envInherits+"=reload", envDied+"=killed by signal 9 (killed)", envCrashes+"=3", envProbation+"=1m0s")
	w.Upgraded = true
	is(&child{}, envInherits+"=all", envUpgraded+"=1")
}

// A worker whose own program is not there is no reason for the others to end; it runs as soon as it
// is.
func TestWatchMissingProgram(t *testing.T) {
	dir := t.TempDir()
	program, vrrp, cluster := filepath.Join(dir, "program"), filepath.Join(dir, "vrrp"),
		filepath.Join(dir, "cluster")
	sigs, result, log := start(t,
		WatchConfig{Workers: []Worker{{Name: "vrrp", Args: []string{"steady", vrrp}},
			{Name: "cluster", Args: []string{"steady", cluster}, Program: program}}})
	hosttest.Eventually(t, 10*time.Second, func() bool {
		return strings.Contains(hosttest.ReadAll(vrrp), "start") && strings.Contains(log.String(),
			"no such file")
	}, log.String)
	hosttest.Must(t, os.Symlink("/proc/self/exe", program))
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.Contains(hosttest.ReadAll(cluster), "start") },
		log.String)
	sigs <- syscall.SIGTERM
	hosttest.Must(t, <-result)
	if n := strings.Count(hosttest.ReadAll(vrrp), "start"); n != 1 {
		t.Errorf("the vrrp worker was started %d times", n)
	}
}
