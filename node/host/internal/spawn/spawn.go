package spawn

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"quorate/checker"
	"quorate/config"
	"quorate/internal/base/boost"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/supervisor"
)

// Spawner starts all scripts from one long-lived OS thread, because a child gets its parent-death
// signal when the thread that started it exits.
type Spawner struct {
	tasks  chan func()
	done   chan struct{}
	Tid    int                  // the thread's ID
	Policy *scriptpolicy.Policy // nil allows everything
	// Sandboxed, if set, is called when scripts begin to run without the runner that they should have.
	Sandboxed func(script string, cause error)
	Output    *os.File // of all scripts; nil: /dev/null
	masks     bool     // the thread has its own umask
	runner    *runner  // nil: start scripts directly

	mu     sync.Mutex
	ending map[*Process]bool // sent SIGTERM, not yet SIGKILL
}

// New starts the thread that is the parent of all scripts.
func New() *Spawner {
	supervisor.SealInherited()
	s := &Spawner{tasks: make(chan func()), done: make(chan struct{}), ending: map[*Process]bool{}}
	if path := os.Getenv(RunnerEnv); path != "" {
		UseRunner(s, path)
	}
	started := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		s.Tid = unix.Gettid()
		if supervisor.AfterUpgrade() {
			boost.EndThread()
		}
		if unix.Unshare(unix.CLONE_FS) == nil { // if this fails, scripts get clusterd's umask
			s.masks = true
			own := unix.Umask(0)
			unix.Umask(own)
			defer unix.Umask(own)
		}
		close(started)
		defer runtime.UnlockOSThread() // otherwise the thread exits, which signals every script
		for {
			select {
			case f := <-s.tasks:
				f()
			case <-s.done:
				return
			}
		}
	}()
	<-started
	return s
}

// ErrClosed is returned by Start after Close.
var ErrClosed = errors.New("shutting down; no more scripts are started")

// fork starts cmd on the thread of the Spawner.
func (s *Spawner) fork(cmd *exec.Cmd, id Identity) error {
	errs := make(chan error, 1)
	task := func() {
		if s.masks {
			unix.Umask(id.umask)
		}
		back, err := enter(id.network)
		if err == nil {
			err = errors.Join(cmd.Start(), back())
		}
		errs <- err
	}
	select {
	case s.tasks <- task:
		return <-errs
	case <-s.done:
		return ErrClosed
	}
}

// Close refuses new scripts and kills those that have ignored SIGTERM, since nobody will be left to
// do it later.
func (s *Spawner) Close() {
	close(s.done)
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range s.ending {
		p.Signal(syscall.SIGKILL)
	}
}

// Start runs a command in its own process group. It is not a method, because package notify exports
// Spawner.
func Start(s *Spawner, c config.Command, extra []string, id Identity) (*Process, error) {
	if len(c.Argv) == 0 {
		return nil, errors.New("empty command")
	}
	if name := c.Name(); name != c.Argv[0] {
		if _, err := exec.LookPath(c.Argv[0]); err != nil { // the error quotes the secret part
			return nil, &fs.PathError{Op: "fork/exec", Path: name, Err: syscall.ENOENT}
		}
	}
	id.output = cmp.Or(id.output, s.Output)
	if p, err := s.runner.run(s, c, extra, id); !errors.Is(err, errNoRunner) {
		return p, err
	}
	cred, err := Credential(c, id)
	if err != nil {
		return nil, blocked(checker.NoUser, err)
	}
	argv, err := s.Policy.Admit(c.Argv, extra, cred)
	if err != nil {
		return nil, scriptpolicy.WithRemedy(err)
	}
	argv = readable(argv)
	if id.Secure && os.Geteuid() == 0 && (cred == nil || cred.Uid == 0) {
		// A bare name is looked up in PATH. If that fails, exec reports the error below.
		if path, err := exec.LookPath(argv[0]); err == nil {
			if err := scriptpolicy.Trusted(path); err != nil {
				return nil, blocked(checker.Writable,
					fmt.Errorf("enable_script_security forbids running this script as root: %w", err))
			}
		}
	}
	p, err := s.exec(argv, cred, id)
	if errors.Is(err, syscall.ENOEXEC) { // no #! line: use the shell, like system(3)
		p, err = s.exec(append([]string{"/bin/sh"}, argv...), cred, id)
	}
	return p, withObstacle(err)
}

// readable translates "</path" into a test of whether the user can open the file. keepalived passes
// the word to sh, so "</dev/tcp/HOST/PORT" tests a port only where sh is bash (it always fails on
// Debian). Here it works everywhere.
func readable(argv []string) []string {
	path, ok := strings.CutPrefix(argv[0], "<")
	if !ok {
		return argv
	}
	shell := "/bin/sh"
	if strings.HasPrefix(path, "/dev/tcp/") || strings.HasPrefix(path, "/dev/udp/") {
		shell = "/bin/bash"
	}
	return []string{shell, "-c", `: <"$1"`, shell, path}
}

func (s *Spawner) exec(argv []string, cred *syscall.Credential, id Identity) (*Process, error) {
	p := &Process{by: s, done: make(chan struct{})}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = "/"
	cmd.Env = scriptEnv(cred)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM, Credential: cred}
	if id.output != nil {
		cmd.Stdout, cmd.Stderr = id.output, id.output
	}
	if err := s.fork(cmd, id); err != nil {
		return nil, err
	}
	p.PID = cmd.Process.Pid
	go func() {
		err := cmd.Wait()
		p.code, p.text = outcome(cmd.ProcessState, err)
		close(p.done)
	}()
	return p, nil
}
