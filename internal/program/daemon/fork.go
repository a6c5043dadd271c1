package daemon

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// startedEnv is the descriptor of a pipe on which a forked daemon says that it has started.
const startedEnv = "CLUSTERD_STARTED_FD"

// forkLimit is how long the command waits for that. A slower daemon keeps starting in the background.
const forkLimit = 30 * time.Second

// fork starts the same command in a session of its own. It returns when the daemon has started, or with the
// daemon's exit status and error.
func (s *settings) fork() error {
	if err := os.MkdirAll(s.runDir, 0o755); err != nil {
		return &exitError{exitFatal, err}
	}
	s.logFile = cmp.Or(s.logFile, filepath.Join(s.runDir, "clusterd.log"))
	out, err := os.OpenFile(s.logFile, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o640)
	if err != nil {
		return &exitError{exitFatal, err}
	}
	defer out.Close()
	logged, _ := out.Seek(0, io.SeekEnd) // a terminal or pipe cannot be read back
	r, w, err := os.Pipe()
	if err != nil {
		return &exitError{exitFatal, err}
	}
	defer r.Close()
	c := exec.Command("/proc/self/exe", append([]string{"-n"}, os.Args[1:]...)...)
	c.Args[0] = os.Args[0]
	c.Stdout, c.Stderr, c.ExtraFiles = out, out, []*os.File{w}
	c.Env = append(os.Environ(), startedEnv+"=3")
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := errors.Join(c.Start(), w.Close()); err != nil {
		return &exitError{exitFatal, err}
	}
	_ = r.SetReadDeadline(time.Now().Add(forkLimit))
	if _, err := r.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		return c.Process.Release()
	}
	if err := c.Wait(); err == nil { // it was told to stop
		return nil
	}
	reason, _ := io.ReadAll(io.NewSectionReader(out, logged, 64<<10))
	return &exitError{max(c.ProcessState.ExitCode(), exitFatal),
		fmt.Errorf("the daemon did not start:\n%s", bytes.TrimSpace(reason))}
}

// startedPipe returns the function that lets the forking command return. It does nothing in the foreground.
func startedPipe() (started func()) {
	fd, err := strconv.Atoi(os.Getenv(startedEnv))
	_ = os.Unsetenv(startedEnv)
	if err != nil || fd < 3 {
		return func() {}
	}
	syscall.CloseOnExec(fd)
	pipe := os.NewFile(uintptr(fd), "started")
	return func() { _, _ = pipe.Write([]byte{1}); _ = pipe.Close() }
}
