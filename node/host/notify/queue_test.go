package notify

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
)

// awaitWords waits until a file has exactly these words, in any order.
func awaitWords(t *testing.T, file string, want ...string) {
	t.Helper()
	slices.Sort(want)
	hosttest.Eventually(t, 20*time.Second, func() bool {
		return slices.Equal(slices.Sorted(slices.Values(strings.Fields(hosttest.ReadAll(file)))), want)
	}, func() string { return fmt.Sprintf("got %q, want %q", hosttest.ReadAll(file), want) })
}

// until is a shell command that runs until a file exists or its directory is gone.
func until(file string) string {
	return "while [ ! -e " + file + " -a -d " + filepath.Dir(file) + " ]; do sleep 0.05; done"
}

// A script that does not end holds back neither the second script of its transition nor later
// transitions, and it is not killed for them.
func TestSlowNotifyScriptBlocksNothing(t *testing.T) {
	s, _, _ := newTestScripts(t)
	defer s.Close()
	dir := t.TempDir()
	file, release := filepath.Join(dir, "log"), filepath.Join(dir, "release")
	notes, err := os.MkdirTemp("", "notes") // not t.TempDir: the last note may be written during cleanup
	hosttest.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(notes) })
	s.NoteIn(t.Context(), UnfinishedPath(notes), func(error) {})
	unfinished := func(want ...string) {
		t.Helper()
		hosttest.Eventually(t, 10*time.Second, func() bool { return slices.Equal(RecoverUnfinished(notes), want) },
			func() string { return fmt.Sprintf("unfinished: %q, want %q", RecoverUnfinished(notes), want) })
	}
	master := notifyTo("VI_1", "MASTER", until(release)+"; echo promoted >>"+file)
	master.Commands = append(master.Commands, node.NotifyCommand{Command: sh("echo generic >>" + file)})
	s.Notify(master)
	s.Notify(notifyTo("VI_1", "MASTER_RX_LOWER_PRI", "echo lower >>"+file))
	awaitWords(t, file, "generic", "lower")
	unfinished("INSTANCE VI_1")
	s.Notify(notifyTo("VI_1", "BACKUP", "echo backup >>"+file))
	awaitWords(t, file, "generic", "lower", "backup")
	unfinished() // the next worker must not repeat the scripts for BACKUP
	hosttest.Must(t, os.WriteFile(release, nil, 0o600))
	awaitWords(t, file, "generic", "lower", "backup", "promoted")
}

func TestNotifyTimeout(t *testing.T) {
	s, _, _ := newTestScripts(t)
	defer s.Close()
	news := make(chan Notified, 10)
	s.Told, s.pacing.slow = func(n Notified) { news <- n }, 10*time.Millisecond
	release := filepath.Join(t.TempDir(), "release")
	s.Notify(notifyTo("VI_1", "MASTER", until(release)))
	slow := <-news
	if !slow.Slow || slow.Failed || slow.PID == 0 {
		t.Errorf("first news: %+v", slow)
	}
	s.SetNotifyTimeout(100 * time.Millisecond) // applies to the next script only
	s.Notify(notifyTo("VI_2", "MASTER", "sleep 60"))
	killed := <-news
	if killed.Slow {
		killed = <-news
	}
	if killed.Instance != "VI_2" || !killed.Failed ||
		killed.Detail != "killed after notify_script_timeout (100ms)" {
		t.Errorf("with a limit: %+v", killed)
	}
	hosttest.Must(t, os.WriteFile(release, nil, 0o600))
	if end := <-news; end.Slow || end.Failed || end.PID != slow.PID {
		t.Errorf("without a limit: %+v", end)
	}
}

// The queue of one instance is bounded and does not delay another instance.
func TestNotifyQueue(t *testing.T) {
	s, _, log := newTestScripts(t)
	defer s.Close()
	s.pacing.order = time.Minute
	dir := t.TempDir()
	file, release := filepath.Join(dir, "log"), filepath.Join(dir, "release")
	s.Notify(notifyTo("VI_1", "MASTER", until(release)))
	s.Notify(notifyTo("VI_1", "FAULT", "exit 0"))
	hosttest.Eventually(t, 10*time.Second, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.queues["INSTANCE VI_1"].waiting) == 0
	}, log.String)
	want := []string{"other"}
	for i := range notifyQueue + 10 {
		s.Notify(notifyTo("VI_1", "BACKUP", fmt.Sprintf("echo %d >>%s", i, file)))
		if i >= 10 {
			want = append(want, fmt.Sprint(i))
		}
	}
	s.Notify(notifyTo("VI_2", "MASTER", "echo other >>"+file))
	awaitWords(t, file, "other")
	if n := strings.Count(log.String(), "cannot keep up"); n != 10 {
		t.Errorf("%d dropped, want 10", n)
	}
	hosttest.Must(t, os.WriteFile(release, nil, 0o600))
	awaitWords(t, file, want...)
}

// Shutdown is bounded and treats scripts as keepalived does: all are started, a slow one gets
// SIGTERM, and the command that it waits for runs to its end.
func TestNotifyStop(t *testing.T) {
	for _, way := range []string{"direct", "runner"} {
		t.Run(way, func(t *testing.T) {
			testenv.Slow(t) // the queued scripts must end within stopLimit
			s, _, log := newTestScripts(t)
			if way == "runner" {
				testenv.NeedRoot(t)
				path := filepath.Join(t.TempDir(), "scripts")
				l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
				hosttest.Must(t, err)
				go func() { _ = spawn.Serve(t.Context(), l, nil, nil, s.log) }()
				spawn.UseRunner(s.Spawn, path)
			}
			dir := t.TempDir()
			file, release := filepath.Join(dir, "log"), filepath.Join(dir, "release")
			s.Notify(notifyTo("VI_1", "MASTER", "(echo one >>"+file+"; "+until(release)+
				"; echo printed; echo child >>"+file+"); echo never >>"+file))
			s.Notify(notifyTo("VI_2", "MASTER", "trap '' TERM; echo two >>"+file+"; "+until(release)+
				"; echo printed; echo trapped >>"+file))
			awaitWords(t, file, "one", "two")
			s.Notify(notifyTo("VI_1", "BACKUP", "echo backup >>"+file))
			s.Notify(notifyTo("VI_1", "STOP", "echo stopped >>"+file))
			began := time.Now()
			poll.Returns(t, "Close", s.Close) // although the scripts run until they are released
			if took := time.Since(began); took < stopLimit {
				t.Errorf("took %v\n%s", took, log)
			}
			s.Notify(notifyTo("VI_1", "MASTER", "echo late >>"+file)) // ignored, no panic
			s.Track(node.RunScript{Script: "late", Command: sh("exit 0"), Timeout: time.Second})
			hosttest.Must(t, os.WriteFile(release, nil, 0o600))
			awaitWords(t, file, "one", "two", "backup", "stopped", "child", "trapped")
			if n := strings.Count(log.String(), "still running at shutdown"); n != 2 {
				t.Errorf("%d scripts reported, want 2\n%s", n, log)
			}
		})
	}
}
