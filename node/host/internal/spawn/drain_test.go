package spawn_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/notify"
)

// chatter returns a shell command that starts a background program, and a function that fails the
// test unless that program can still write far more than a pipe holds.
func chatter(t *testing.T) (command string, stillRuns func()) {
	dir := t.TempDir()
	pid, beats := filepath.Join(dir, "pid"), filepath.Join(dir, "beats")
	t.Cleanup(func() {
		if n, err := strconv.Atoi(strings.TrimSpace(hosttest.ReadAll(pid))); err == nil {
			_ = syscall.Kill(n, syscall.SIGKILL)
		}
	})
	command = "nohup sh -ec 'while sleep 0.05; do head -c 200000 /dev/zero; echo x >&2; echo >>" + beats +
		"; done' & echo $! >" + pid
	return command, func() {
		t.Helper()
		want := len(hosttest.ReadAll(beats)) + 8
		hosttest.Eventually(t, 20*time.Second, func() bool { return len(hosttest.ReadAll(beats)) >= want },
			func() string { return "the background program has stopped" })
	}
}

func TestBackgroundProgram(t *testing.T) {
	for _, way := range []string{"direct", "runner"} {
		t.Run(way, func(t *testing.T) {
			s, out := newTestScripts(t)
			if way == "runner" {
				serve(t, s, nil)
			}
			command, stillRuns := chatter(t)
			s.Track(node.RunScript{Script: "chk", Command: sh(command), Timeout: 20 * time.Second})
			if r := <-out; r.ExitCode != 0 {
				t.Fatalf("%+v", r)
			}
			stillRuns()
			s.Close()
			stillRuns()
		})
	}
}

// The runner signals only the script when the process that requested it dies.
func TestBackgroundProgramOfAbandonedScript(t *testing.T) {
	s, _ := newTestScripts(t)
	defer s.Close()
	serve(t, s, nil)
	command, stillRuns := chatter(t)
	conn, pid, err := s.Spawn.Ask(spawn.Request{Argv: sh(command + "; exec sleep 60").Argv})
	hosttest.Must(t, err)
	stillRuns()
	hosttest.Must(t, conn.Close())
	hosttest.Eventually(t, 10*time.Second, func() bool { return syscall.Kill(pid, 0) != nil },
		func() string { return "the script still runs" })
	stillRuns()
}

// The drain process keeps no pipe of a finished script, is replaced when it is killed, and exits
// with its Spawner.
func TestDrainProcess(t *testing.T) {
	out := make(chan node.ScriptResult, 1)
	s := notify.NewScripts((&hosttest.LogBuffer{}).Logger(), func(r node.ScriptResult) { out <- r })
	run := func() (drain int) {
		t.Helper()
		s.Track(node.RunScript{Script: "chk", Command: sh("echo last line"), Timeout: 20 * time.Second})
		if r := <-out; r.Detail != "exit 0: last line" {
			t.Fatalf("%+v", r)
		}
		if drain = s.Spawn.DrainPid(); drain == 0 || syscall.Kill(drain, 0) != nil {
			t.Fatal("no drain process")
		}
		return drain
	}
	exits := func(pid int) {
		t.Helper()
		hosttest.Eventually(t, 10*time.Second, func() bool { return syscall.Kill(pid, 0) != nil },
			func() string { return "the drain process still runs" })
	}
	first := run()
	for range 30 {
		if run() != first {
			t.Fatal("a script got a drain process of its own")
		}
	}
	hosttest.Eventually(t, 10*time.Second, func() bool {
		fds, _ := os.ReadDir("/proc/" + strconv.Itoa(first) + "/fd")
		return len(fds) < 10
	}, func() string { return "the drain process keeps pipes open" })
	hosttest.Must(t, syscall.Kill(first, syscall.SIGKILL))
	exits(first)
	second := run()
	s.Close()
	exits(second)
}
