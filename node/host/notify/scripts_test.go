package notify

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
	"quorate/node/host/supervisor"
)

func sh(words string) config.Command { return config.Command{Argv: []string{"/bin/sh", "-c", words}} }

func newTestScripts(t *testing.T) (*Scripts, chan node.ScriptResult, *hosttest.LogBuffer) {
	t.Helper()
	t.Parallel()
	out, log := make(chan node.ScriptResult, 10), &hosttest.LogBuffer{}
	s := NewScripts(log.Logger(), func(r node.ScriptResult) { out <- r })
	return s, out, log
}

// A script has the surroundings that the manual names, whoever has started clusterd, and nothing
// else.
func TestScriptSurroundings(t *testing.T) {
	for _, v := range []string{"NOTIFY_SOCKET=/run/systemd/notify", "LISTEN_FDS=1", "LISTEN_PID=1",
		"CREDENTIALS_DIRECTORY=/run/credentials/x", "INVOCATION_ID=1",
		"JOURNAL_STREAM=1", "LD_PRELOAD=", "BASH_ENV=/x", "AWS_SECRET_ACCESS_KEY=hunter2",
		supervisor.EnvReady + "=3",
		"TZ=Asia/Tokyo", "LANG=C.UTF-8", "PATH=/usr/bin:/bin"} {
		name, value, _ := strings.Cut(v, "=")
		t.Setenv(name, value)
	}
	for _, v := range os.Environ() {
		if strings.HasPrefix(v, "LC_") {
			name, _, _ := strings.Cut(v, "=")
			t.Setenv(name, "C")
			hosttest.Must(t, os.Unsetenv(name))
		}
	}
	fd, err := syscall.Dup(1) // as inherited: nothing closes it at exec
	hosttest.Must(t, err)
	defer syscall.Close(fd)
	me, err := user.Current()
	hosttest.Must(t, err)
	ours := syscall.Umask(0)
	syscall.Umask(ours)

	// What this process was told to ignore when it was started (nohup) scripts ignore as well, as
	// of any program.
	status, err := os.ReadFile("/proc/self/status")
	hosttest.Must(t, err)
	ignored := regexp.MustCompile(`SigIgn:\t(\S+)`).FindStringSubmatch(string(status))[1]

	out := make(chan node.ScriptResult, 1)
	s := NewScripts((&hosttest.LogBuffer{}).Logger(), func(r node.ScriptResult) { out <- r })
	defer s.Close()
	run := func(words, as string) string {
		c := sh(words)
		c.User = as
		output, err := os.CreateTemp(t.TempDir(), "")
		hosttest.Must(t, err)
		defer output.Close()
		s.Spawn.Output = output
		s.Track(node.RunScript{Script: "chk", Command: c, Timeout: 20 * time.Second})
		<-out
		return strings.TrimSpace(hosttest.ReadAll(output.Name()))
	}
	// The shell adds PWD, and some shells two more.
	env := "env | grep -v -e ^PWD= -e ^SHLVL= -e ^_= | sort | tr '\\n' ' '"
	of := func(name, home string) string {
		return "HOME=" + home + " LANG=C.UTF-8 LOGNAME=" + name +
			" PATH=/usr/bin:/bin SHELL=/bin/sh TZ=Asia/Tokyo USER=" + name
	}
	for _, tc := range []struct{ what, words, as, want string }{
		{"environment", env, "", of(me.Username, me.HomeDir)},
		{"directory", "pwd", "", "/"},
		{"files", "ls /proc/self/fd | tr '\\n' ' '", "", "0 1 2 3"}, // 3 is ls reading
		{"signals", "grep -E 'Sig(Blk|Ign)' /proc/self/status | tr -d '\\n\\t'", "", "SigBlk:0000000000000000SigIgn:" + ignored},
		{"umask", "umask", "", "0177"},
	} {
		if got := run(tc.words, tc.as); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.what, got, tc.want)
		}
	}
	s.SetIdentity(spawn.IdentityOf(config.Global{Umask: config.Value[int]{V: 0o27, Set: true},
		ScriptUser: config.Value[string]{V: me.Username, Set: true}}))
	if got := run("umask", ""); got != "0027" {
		t.Errorf("with umask 027: %s", got)
	}
	if now := syscall.Umask(ours); now != ours {
		t.Errorf("clusterd's own umask has become %o", now)
	}
	if os.Geteuid() == 0 {
		nobody, err := user.Lookup("nobody")
		hosttest.Must(t, err)
		if got, want := run(env, "nobody"), of("nobody", nobody.HomeDir); got != want {
			t.Errorf("another user's environment: got %q, want %q", got, want)
		}
	}
}

func TestScriptSecurity(t *testing.T) {
	testenv.NeedRoot(t)
	dir, err := os.MkdirTemp("/run", "quorate-test-") // every directory on the way is root's
	hosttest.Must(t, err)
	t.Cleanup(func() { hosttest.Must(t, os.RemoveAll(dir)) })
	hosttest.Must(t, os.Chmod(dir, 0o755))
	path := filepath.Join(dir, "chk")
	hosttest.WriteScript(t, path, "#!/bin/sh\nexit 0\n")
	link := filepath.Join(t.TempDir(), "link")
	hosttest.Must(t, os.Symlink(path, link))
	s, out, _ := newTestScripts(t)
	defer s.Close()
	run := func(path, user string) string {
		s.Track(node.RunScript{Script: "chk", Command: config.Command{Argv: []string{path}, User: user},
			Timeout: 20 * time.Second})
		return (<-out).Detail
	}
	check := func(what, path, user, want string) {
		t.Helper()
		if got := run(path, user); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}
	hosttest.Must(t, os.Chmod(path, 0o757))
	check("not asked for", path, "", "exit 0")
	s.SetIdentity(spawn.Identity{Secure: true})
	check("others may write the file", path, "", path+" is not owned by root")
	check("not run as root", path, "nobody", "exit 0")
	hosttest.Must(t, os.Chmod(path, 0o755))
	check("root's alone", path, "", "exit 0")
	check("through a link", link, "", "exit 0")
	hosttest.Must(t, os.Chmod(dir, 0o777))
	check("others may replace the file", path, "", dir+" is not owned by root")
	hosttest.Must(t, os.Chmod(dir, 0o777|os.ModeSticky))
	check("others may only add files", path, "", "exit 0")
	hosttest.Must(t, os.Chown(path, 65534, 0))
	check("another owner", path, "", path+" is not owned by root")
	check("not there", "/run/none", "", "no such file")
	check("found by PATH", "true", "", "exit 0")
}

func TestTrackScriptTimeout(t *testing.T) {
	s, out, _ := newTestScripts(t)
	defer s.Close()
	file := filepath.Join(t.TempDir(), "pids")
	s.Track(node.RunScript{Script: "slow", Timeout: 100 * time.Millisecond, Command: sh("sleep 60")})
	if r := <-out; r.ExitCode != -1 || r.Detail != "timed out after 100ms" {
		t.Errorf("got %+v", r)
	}

	// It ignores TERM, and so does its child; both must be gone.
	p, err := s.Start(sh("trap '' TERM; sleep 60 & echo $$ $! >"+file+"; while :; do sleep 1; done"), nil)
	hosttest.Must(t, err)
	hosttest.Eventually(t, 10*time.Second, func() bool { return strings.HasSuffix(hosttest.ReadAll(file), "\n") },
		func() string { return "not started" })
	if began := time.Now(); p.Wait(0, nil) || time.Since(began) < spawn.TermGrace {
		t.Errorf("it ended after %v", time.Since(began))
	}
	for _, pid := range strings.Fields(hosttest.ReadAll(file)) {
		var n int
		_, err := fmt.Sscan(pid, &n)
		hosttest.Must(t, err)
		hosttest.Eventually(t, 5*time.Second, func() bool { return syscall.Kill(n, 0) != nil || zombie(n) },
			func() string { return pid + " lives" })
	}
}

func zombie(pid int) bool { // in a container nobody may reap orphans
	return strings.Contains(hosttest.ReadAll(fmt.Sprintf("/proc/%d/stat", pid)), ") Z ")
}

func TestTrackScriptOnlyOnce(t *testing.T) {
	s, out, _ := newTestScripts(t)
	defer s.Close()
	file := filepath.Join(t.TempDir(), "runs")
	slow := node.RunScript{Script: "chk", Timeout: 20 * time.Second,
		Command: sh("echo run >>" + file + "; sleep 30")}
	s.Track(slow)
	s.Track(slow)
	hosttest.Eventually(t, 10*time.Second, func() bool { return hosttest.ReadAll(file) != "" },
		func() string { return "not started" })
	s.Track(slow)
	other := slow
	other.Command = sh("exit 7") // a new configuration: the old run has no say any more
	s.Track(other)
	if r := <-out; r.ExitCode != 7 {
		t.Errorf("got %+v", r)
	}
	if got := hosttest.ReadAll(file); got != "run\n" {
		t.Errorf("runs: %q", got)
	}
	select {
	case r := <-out:
		t.Errorf("a second result: %+v", r)
	case <-time.After(50 * time.Millisecond):
	}
}

func notifyTo(name, state, words string) node.Notify {
	return node.Notify{Kind: "INSTANCE", Name: name, State: state,
		Commands: []node.NotifyCommand{{Command: sh(words)}}}
}

func TestNotifyOrder(t *testing.T) {
	s, _, log := newTestScripts(t)
	s.pacing.order, s.pacing.headStart = time.Minute, time.Minute // these scripts count as quick
	file := filepath.Join(t.TempDir(), "log")
	script := filepath.Join(t.TempDir(), "notify")
	hosttest.WriteScript(t, script, "#!/bin/sh\necho \"$0 $*\" | sed 's#.*/##' >>"+file+"\n")
	generic := node.NotifyCommand{Command: config.Command{Argv: []string{script, "own word"}},
		Extra: []string{"INSTANCE", "VI_1", "MASTER", "150"}}
	first := notifyTo("VI_1", "BACKUP", "sleep 0.3; echo slow >>"+file)
	second := notifyTo("VI_1", "MASTER", "echo specific >>"+file+"; exit 5")
	second.Commands = append(second.Commands, generic)
	s.Notify(first)
	s.Notify(second)
	s.Notify(notifyTo("VI_1", "BACKUP", "echo last >>"+file))
	want := "slow\nspecific\nnotify own word INSTANCE VI_1 MASTER 150\nlast\n"
	hosttest.Eventually(t, 10*time.Second, func() bool { return hosttest.ReadAll(file) == want },
		func() string { return hosttest.ReadAll(file) })
	s.Close()
	if !strings.Contains(log.String(), "notify script failed") || !strings.Contains(log.String(), "exit 5") {
		t.Error(log)
	}
}

// A check's script that ignores SIGTERM does not outlive the worker, and neither do its children.
func TestStubbornCheck(t *testing.T) {
	s, _, log := newTestScripts(t)
	file := filepath.Join(t.TempDir(), "pids")
	ended := make(chan error, 1)
	go func() {
		_, err := s.Run(t.Context(),
			sh("trap '' TERM; sleep 600 & echo $$ $! >"+file+"; while :; do sleep 1; done"),
			time.Hour)
		ended <- err
	}()
	hosttest.Eventually(t, 10*time.Second,
		func() bool { return strings.HasSuffix(hosttest.ReadAll(file), "\n") },
		log.String)
	poll.Returns(t, "Close", s.Close)
	if err := <-ended; err == nil {
		t.Error("it ended well")
	}
	for _, pid := range strings.Fields(hosttest.ReadAll(file)) { // who was killed needs a moment to end
		stat := func() string { return hosttest.ReadAll("/proc/" + pid + "/stat") }
		hosttest.Eventually(t, 2*time.Second,
			func() bool { return stat() == "" || strings.Contains(stat(), ") Z ") }, stat)
	}
	if _, err := s.Run(t.Context(), sh("exit 0"), time.Minute); err == nil {
		t.Error("something was started after the end")
	}
}

// Processes that a check's script leaves behind go on, since a check may start a service, and are
// told of once.
func TestStrays(t *testing.T) {
	s, _, log := newTestScripts(t)
	defer s.Close()
	pids := filepath.Join(t.TempDir(), "pids")
	for n := range 2 * manyStrays {
		if told := strings.Contains(log.String(), "leaves processes behind"); told != (n >= manyStrays) {
			t.Fatalf("after %d runs: %v", n, told)
		}
		if code, err := s.Run(t.Context(), sh("sleep 30 >/dev/null 2>&1 & echo $! >>"+pids),
			time.Minute); code != 0 ||
			err != nil {
			t.Fatal(code, err)
		}
	}
	if n := strings.Count(log.String(), "leaves processes behind"); n != 1 {
		t.Errorf("told %d times\n%s", n, log)
	}
	for _, pid := range strings.Fields(hosttest.ReadAll(pids)) {
		n, _ := strconv.Atoi(pid)
		if err := syscall.Kill(n, syscall.SIGKILL); err != nil {
			t.Errorf("%d is gone: %v", n, err)
		}
	}
}

// Whoever writes a generation past the checks of a push, as a member with somebody else's program
// can, gets no further: the worker that is to run it refuses.
func TestPolicyIsKeptByTheWorker(t *testing.T) {
	s, _, log := newTestScripts(t)
	defer s.Close()
	dir := t.TempDir()
	hosttest.Must(t, os.WriteFile(filepath.Join(dir, "policy"), []byte("user root\n"), 0o600))
	s.Spawn.Policy = scriptpolicy.New(filepath.Join(dir, "policy"))
	if _, err := s.Start(sh("touch "+dir+"/mark"), nil); err == nil ||
		!strings.Contains(err.Error(), "does not allow a pushed configuration to run") {
		t.Errorf("started: %v %s", err, log)
	}
	if _, err := s.Start(config.Command{Argv: []string{"/usr/bin/id"}}, nil); err == nil ||
		!strings.HasSuffix(err.Error(), node.PolicyLacks+"run exactly /usr/bin/id") {
		t.Errorf("the line that would allow it: %v", err)
	}
	f := &Fifos{Policy: s.Spawn.Policy, Trouble: func(_ string, err error) {
		if err == nil {
			t.Error("a pipe was made")
		}
	}}
	f.Configure([]config.Fifo{{Path: config.Value[string]{V: dir + "/fifo"}}})
	defer f.Close()
	if _, err := os.Stat(dir + "/fifo"); err == nil {
		t.Error("there is a pipe")
	}
}
