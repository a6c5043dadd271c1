package spawn_test

import (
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

// A drain process that outlives its Spawner runs no deleted program after an upgrade, which needrestart would answer
// with a restart of the service. It keeps the pipes if the new program is broken.
func TestDrainFollowsUpgrades(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "clusterd")
	install := func(command string) {
		t.Helper()
		own, err := os.Executable()
		hosttest.Must(t, err)
		hosttest.Must(t, exec.Command("sh", "-c", command+` >"$2.new" && chmod +x "$2.new" && mv "$2.new" "$2"`,
			"sh", own, path).Run())
	}
	const release = `cat "$1"`
	install(release)
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	hosttest.Must(t, err)
	socket := os.NewFile(uintptr(pair[1]), "socket")
	drain := &exec.Cmd{Path: path, Args: []string{"quorate-drain"}, Stdin: socket}
	hosttest.Must(t, drain.Start())
	hosttest.Must(t, socket.Close())
	go func() { _ = drain.Wait() }()
	var outputs []*os.File
	for range 3 {
		r, w, err := os.Pipe()
		hosttest.Must(t, err)
		defer w.Close()
		hosttest.Must(t, unix.Sendmsg(pair[0], []byte{0}, unix.UnixRights(int(r.Fd())), nil, 0))
		hosttest.Must(t, r.Close())
		outputs = append(outputs, w)
	}
	programs := func() (list string) {
		links, _ := filepath.Glob("/proc/[0-9]*/exe")
		for _, link := range links {
			if program, _ := os.Readlink(link); strings.HasPrefix(program, path) {
				list += program
			}
		}
		return list
	}
	runs := func(want string) {
		t.Helper()
		hosttest.Eventually(t, 20*time.Second, func() bool { return programs() == want }, programs)
		for _, w := range outputs {
			_, err := w.Write(make([]byte, 1<<20))
			hosttest.Must(t, err)
		}
	}
	runs(path)
	install(release)
	hosttest.Must(t, unix.Close(pair[0]))
	runs(path)

	tried := path + "-tried"
	install(`printf '#!/bin/sh\n: >` + tried + `\n'`)
	hosttest.Eventually(t, 20*time.Second, func() bool { _, err := os.Stat(tried); return err == nil },
		func() string { return "the broken program was not started" })
	runs(path + " (deleted)")
	install(release)
	runs(path)
	for _, w := range outputs {
		hosttest.Must(t, w.Close())
	}
	outputs = nil
	runs("")
}
