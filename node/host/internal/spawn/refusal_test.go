package spawn_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/hosttest"
)

// The result says why a script cannot be started, wherever scripts are run. The remedy depends on it.
func TestObstacles(t *testing.T) {
	dir := t.TempDir()
	locked, dangling := filepath.Join(dir, "locked"), filepath.Join(dir, "dangling")
	hosttest.Must(t, os.WriteFile(locked, []byte("#!/bin/sh\n"), 0o644))
	hosttest.WriteScript(t, dangling, "#!/no/such/sh\n")
	for _, where := range []string{"here", "runner"} {
		t.Run(where, func(t *testing.T) {
			s, out := newTestScripts(t)
			defer s.Close()
			want := map[*config.Command]checker.Obstacle{
				{Argv: []string{locked}}:                        checker.NotExecutable,
				{Argv: []string{dangling}}:                      checker.NoInterpreter,
				{Argv: []string{filepath.Join(dir, "missing")}}: "",
			}
			if where == "runner" {
				serve(t, s, nil)
				want[&config.Command{Argv: []string{"/bin/true"}, User: "no-such-user"}] = checker.NoUser
			}
			for c, obstacle := range want {
				s.Track(node.RunScript{Script: c.Argv[0], Command: *c, Timeout: time.Minute})
				if r := <-out; !r.Disabled || r.Refusal.Obstacle != obstacle || (r.Refusal.Remedy() == "") != (obstacle == "") {
					t.Errorf("%+v, want the obstacle %q", r, obstacle)
				}
			}
		})
	}
}

func TestRunnerTellsTheMissingPolicyLine(t *testing.T) {
	s, out := newTestScripts(t)
	defer s.Close()
	file := filepath.Join(t.TempDir(), "policy")
	hosttest.Must(t, os.WriteFile(file, []byte("user root\n"), 0o600))
	serve(t, s, scriptpolicy.New(file))
	s.Track(node.RunScript{Script: "a", Command: config.Command{Argv: []string{"/usr/bin/true"}}, Timeout: time.Minute})
	if r := <-out; r.Refusal.Line == "" {
		t.Errorf("%+v", r)
	}
}
