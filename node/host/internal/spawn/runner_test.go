package spawn_test

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/notify"
)

// serve starts a runner, and has s use it.
func serve(t *testing.T, s *notify.Scripts, policy *scriptpolicy.Policy) (renew chan struct{}, ended chan error) {
	t.Helper()
	testenv.NeedRoot(t) // the runner serves no other user
	path := filepath.Join(t.TempDir(), "scripts")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	hosttest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	renew, ended = make(chan struct{}), make(chan error, 1)
	go func() { ended <- spawn.Serve(ctx, l, policy, renew, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(cancel)
	spawn.UseRunner(s.Spawn, path)
	return renew, ended
}

// Scripts that another process runs end as those that this one runs, and are told of in the same
// words.
func TestRunner(t *testing.T) {
	s, out := newTestScripts(t)
	defer s.Close()
	serve(t, s, nil)
	trackAll(t, s, out)
}

// The policy counts where scripts are run, whatever the process thinks that asks for them.
func TestRunnerHasThePolicy(t *testing.T) {
	s, out := newTestScripts(t)
	defer s.Close()
	file := filepath.Join(t.TempDir(), "policy")
	hosttest.Must(t, os.WriteFile(file, []byte("run /usr/bin/true\nuser root\n"), 0o600))
	serve(t, s, scriptpolicy.New(file))
	s.Track(node.RunScript{Script: "a", Command: sh("exit 0"), Timeout: time.Minute})
	if r := <-out; !strings.Contains(r.Detail, "does not allow a pushed configuration to run /usr/bin/") {
		t.Errorf("a script ran that the policy does not allow: %+v", r)
	}
}

// A script ends when nobody waits for it any more, by its limit or by the death of who asked.
func TestRunnerEndsScripts(t *testing.T) {
	s, out := newTestScripts(t)
	defer s.Close()
	serve(t, s, nil)
	s.Track(node.RunScript{Script: "slow", Command: sh("exec sleep 60"), Timeout: time.Second})
	if r := <-out; !strings.Contains(r.Detail, "timed out") {
		t.Errorf("%+v", r)
	}
	conn, pid, err := s.Spawn.Ask(spawn.Request{Argv: []string{"/bin/sleep", "60"}, Umask: 0o177})
	hosttest.Must(t, err)
	hosttest.Must(t, conn.Close())
	hosttest.Eventually(t, 10*time.Second, func() bool { return syscall.Kill(pid, 0) != nil },
		func() string { return "the script outlives its client" })
}

// A runner that is to be replaced lets scripts end, and none is refused meanwhile. Without one they
// are run all the same.
func TestRunnerIsReplaced(t *testing.T) {
	s, out := newTestScripts(t)
	defer s.Close()
	renew, ended := serve(t, s, nil)
	started := filepath.Join(t.TempDir(), "started")
	s.Track(node.RunScript{Script: "first", Command: sh("echo >" + started + "; sleep 0.5; exit 3"), Timeout: time.Minute})
	hosttest.Eventually(t, 10*time.Second, func() bool { return hosttest.ReadAll(started) != "" },
		func() string { return "not started" })
	close(renew)
	if r := <-out; r.ExitCode != 3 {
		t.Errorf("the script did not end by itself: %+v", r)
	}
	hosttest.Must(t, <-ended)
	s.Track(node.RunScript{Script: "second", Command: sh("exit 4"), Timeout: time.Minute})
	if r := <-out; r.ExitCode != 4 {
		t.Errorf("without a runner: %+v", r)
	}
}
