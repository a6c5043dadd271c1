package spawn_test

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/notify"
)

func sh(words string) config.Command { return config.Command{Argv: []string{"/bin/sh", "-c", words}} }

func newTestScripts(t *testing.T) (*notify.Scripts, chan node.ScriptResult) {
	t.Helper()
	t.Parallel()
	out := make(chan node.ScriptResult, 10)
	return notify.NewScripts(slog.New(slog.DiscardHandler), func(r node.ScriptResult) { out <- r }), out
}

func TestTrackScript(t *testing.T) {
	s, out := newTestScripts(t)
	defer s.Close()
	trackAll(t, s, out)
}

func trackAll(t *testing.T, s *notify.Scripts, out chan node.ScriptResult) {
	dir := t.TempDir()
	plain := filepath.Join(dir, "plain") // no #! line
	hosttest.WriteScript(t, plain, "echo from $0; exit 4\n")
	dangling, locked := filepath.Join(dir, "dangling"), filepath.Join(dir, "locked")
	hosttest.WriteScript(t, dangling, "#!/no/such/sh\n")
	hosttest.Must(t, os.WriteFile(locked, []byte("#!/bin/sh\n"), 0o600))
	port, err := net.Listen("tcp", "127.0.0.1:0")
	hosttest.Must(t, err)
	defer port.Close()
	tests := []struct {
		name string
		cmd  config.Command
		want string // a regular expression
	}{
		{"a file that can be read", config.Command{Argv: []string{"<" + plain}}, `^0 exit 0$`},
		{"a file that cannot", config.Command{Argv: []string{"</nonexistent/x'$(id)"}},
			`^[12] exit [12]$`},
		{"a file another user may not read", config.Command{Argv: []string{"<" + plain}, User: "nobody"},
			`^[12] exit [12]$`},
		{"a port that answers", config.Command{Argv: []string{"</dev/tcp/" + strings.Replace(port.Addr().String(), ":", "/", 1)}}, `^0 exit 0$`},
		{"a port that does not", config.Command{Argv: []string{"</dev/tcp/127.0.0.1/1"}}, `^1 exit 1$`},
		{"good", sh("exit 0"), `^0 exit 0$`},
		{"bad", sh("echo one; echo; echo two >&2; exit 3"), `^3 exit 3$`},
		{"killed", sh("kill -9 $$"), `^-1 signal 9 \(killed\)$`},
		{"no #!", config.Command{Argv: []string{plain}}, `^4 exit 4$`},
		{"not there", config.Command{Argv: []string{"/nonexistent/x"}}, `^disabled /nonexistent/x: no such file or directory$`},
		{"no interpreter", config.Command{Argv: []string{dangling}},
			`^disabled .*/dangling needs the interpreter "/no/such/sh", which does not exist$`},
		{"not executable", config.Command{Argv: []string{locked}}, `^disabled .*/locked: permission denied$`},
		{"not in PATH", config.Command{Argv: []string{"no-such-program"}}, `^disabled .*no-such-program.*not found`},
		{"a variable for a shell", config.Command{Argv: []string{"PW=s3cr3t", "psql"}}, `^disabled PW=\*{8}: no such file or directory$`},
		{"empty", config.Command{}, `^disabled empty command$`},
		{"output held open", sh("sleep 30 & exit 0"), `^0 exit 0$`},
		{"own group, no inherited files",
			sh(`test "$(ls /proc/self/fd | tr -d '\n')" = 0123 && test $$ = $(cut -d' ' -f5 /proc/$$/stat)`), `^0 exit 0$`}, // 3 is ls reading
		{"no such user", config.Command{Argv: []string{"/bin/true"}, User: "nobody-of-that-name"},
			`^disabled the command's user does not exist on this host$`},
		{"no such group", config.Command{Argv: []string{"/bin/true"}, User: "nobody", Group: "none-such"},
			`^disabled the command's group does not exist on this host$`},
		{"another user", func() config.Command { c := sh("test $(id -un) = nobody"); c.User = "nobody"; return c }(), `^0 exit 0$`},
	}
	for _, tt := range tests {
		if tt.cmd.User != "" {
			testenv.NeedRoot(t)
		}
		s.Track(node.RunScript{Script: tt.name, Command: tt.cmd, Timeout: 20 * time.Second})
		r := <-out
		got := fmt.Sprintf("%d %s", r.ExitCode, r.Detail)
		if r.Disabled {
			got = "disabled " + r.Detail
		}
		if r.Script != tt.name || !regexp.MustCompile(tt.want).MatchString(got) {
			t.Errorf("%s: got %q, want %s", tt.name, got, tt.want)
		}
	}
}

// A pause of the whole host, as of a virtual machine, is no timeout of the script that it interrupts.
func TestPauseIsNoTimeout(t *testing.T) {
	testenv.Slow(t)
	out := make(chan node.ScriptResult, 1)
	s := notify.NewScripts(slog.New(slog.DiscardHandler), func(r node.ScriptResult) { out <- r })
	defer s.Close()
	pause := fmt.Sprintf("sleep 0.1; kill -STOP %d; sleep 4; kill -CONT %[1]d; sleep 0.1", os.Getpid())
	s.Track(node.RunScript{Script: "paused", Command: sh(pause), Timeout: 2 * time.Second})
	if r := <-out; r.ExitCode != 0 {
		t.Errorf("%+v", r)
	}
}
