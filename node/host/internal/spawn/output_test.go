package spawn_test

import (
	"bufio"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/spawn"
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

// The quorate-drain process of 0.12.0 hands its pipes to the new program, whose writers must survive.
func TestPipesOfEarlierRelease(t *testing.T) {
	t.Parallel()
	own, err := os.Executable()
	hosttest.Must(t, err)
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	hosttest.Must(t, err)
	socket := os.NewFile(uintptr(pair[1]), "socket")
	successor := &exec.Cmd{Path: own, Args: []string{"quorate-drain"}, Stdin: socket}
	hosttest.Must(t, successor.Start())
	hosttest.Must(t, socket.Close())
	var outputs []*os.File
	for range 3 {
		r, w, err := os.Pipe()
		hosttest.Must(t, err)
		defer w.Close()
		hosttest.Must(t, unix.Sendmsg(pair[0], []byte{0}, unix.UnixRights(int(r.Fd())), nil, 0))
		hosttest.Must(t, r.Close())
		outputs = append(outputs, w)
	}
	hosttest.Must(t, unix.Close(pair[0]))
	hosttest.Must(t, successor.Wait())
	for _, w := range outputs {
		_, err := w.Write(make([]byte, 1<<20))
		hosttest.Must(t, err)
	}
}

// The runner of 0.12.0 adds a script's last line to the result.
func TestRunnerOfEarlierRelease(t *testing.T) {
	s, out := newTestScripts(t)
	defer s.Close()
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	hosttest.Must(t, err)
	defer l.Close()
	spawn.UseRunner(s.Spawn, path)
	s.Track(node.RunScript{Script: "chk", Command: sh("exit 3"), Timeout: time.Hour})
	conn, err := l.Accept()
	hosttest.Must(t, err)
	defer conn.Close()
	_, err = bufio.NewReader(conn).ReadString('\n')
	hosttest.Must(t, err)
	_, err = io.WriteString(conn, `{"Pid":2147483647} {"Code":3,"Text":"exit 3: s3cr3t"}`)
	hosttest.Must(t, err)
	if r := <-out; r.Detail != "exit 3" {
		t.Errorf("%+v", r)
	}
}

// Only a Spawner with an Output keeps what scripts print.
func TestOutput(t *testing.T) {
	for _, way := range []string{"direct", "runner"} {
		t.Run(way, func(t *testing.T) {
			s, _ := newTestScripts(t)
			defer s.Close()
			if way == "runner" {
				serve(t, s, nil)
			}
			run := func(words string) string {
				return s.Once(t.Context(), node.RunScript{Command: sh(words), Timeout: time.Minute}).Detail
			}
			if got := run("[ /proc/$$/fd/1 -ef /dev/null ] && [ /proc/$$/fd/2 -ef /dev/null ]"); got != "exit 0" {
				t.Errorf("the output is not /dev/null: %s", got)
			}
			f, err := os.Create(filepath.Join(t.TempDir(), "output"))
			hosttest.Must(t, err)
			defer f.Close()
			s.Spawn.Output = f
			if got, text := run("echo a; echo b >&2; exit 3"), hosttest.ReadAll(f.Name()); got != "exit 3" || text != "a\nb\n" {
				t.Errorf("result %q, output %q", got, text)
			}
		})
	}
}
