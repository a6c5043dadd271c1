package spawn

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"quorate/node/host/supervisor"
)

// Process is a running script.
type Process struct {
	by   *Spawner
	PID  int           // also the process group ID
	done chan struct{} // closed on exit
	// valid once done is closed
	code int
	text string
}

// TermGrace is the time between SIGTERM and SIGKILL, as in keepalived.
const TermGrace = 2 * time.Second

// Done is closed when the script has exited.
func (p *Process) Done() <-chan struct{} { return p.done }

// Signal sends s to the script's process group.
func (p *Process) Signal(s syscall.Signal) { _ = syscall.Kill(-p.PID, s) }

// Abandon acts like the parent-death signal: it sends SIGTERM to the script and leaves its children
// running.
func (p *Process) Abandon() {
	if !p.Exited() {
		_ = syscall.Kill(p.PID, syscall.SIGTERM)
	}
}

// Exited reports whether the script has exited.
func (p *Process) Exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// pauseGrace is how late a timeout must be to show that the host was paused, and the script with it. The script then
// gets this long to finish.
const pauseGrace = time.Second

// Wait reports whether the script exits within limit and before stop is closed. Otherwise it
// terminates the script's process group.
func (p *Process) Wait(limit time.Duration, stop <-chan struct{}) bool {
	began := time.Now()
	wait := func(d time.Duration) {
		select {
		case <-p.done:
		case <-stop:
		case <-time.After(d):
		}
	}
	wait(limit)
	if time.Since(began) > limit+pauseGrace {
		wait(pauseGrace)
	}
	if p.Exited() {
		return true
	}
	p.Terminate()
	return false
}

// Outcome returns the exit code (-1 if there is none) and a description. The script must have exited.
func (p *Process) Outcome() (int, string) { return p.code, p.text }

// Terminate sends SIGTERM to the script's process group, and SIGKILL after TermGrace.
func (p *Process) Terminate() {
	s := p.by
	s.mu.Lock()
	s.ending[p] = true
	s.mu.Unlock()
	p.Signal(syscall.SIGTERM)
	select {
	case <-p.done:
	case <-time.After(TermGrace):
	}
	s.mu.Lock()
	delete(s.ending, p)
	s.mu.Unlock()
	p.Signal(syscall.SIGKILL) // including members that outlived the leader
	<-p.done
}

func outcome(st *os.ProcessState, err error) (code int, text string) {
	if st != nil && !st.Exited() {
		code, text = -1, supervisor.SignalName(st)
	} else if st != nil {
		code = st.ExitCode()
		text = fmt.Sprintf("exit %d", code)
	}
	if err != nil && code == 0 { // waiting for the script failed
		text += ", " + err.Error()
	}
	return code, text
}
