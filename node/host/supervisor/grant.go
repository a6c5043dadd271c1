package supervisor

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Grant is what one process of a worker is given beside its conns.
type Grant struct {
	// User is whom it runs as, for good: without other groups, and with no right that it could use
	// or get by running a program. nil: who we are.
	User *syscall.Credential
	// LowPorts leaves it the one right to listen on ports below 1024.
	LowPorts bool
	// Socket is for it to listen at, see InheritedSocket.
	Socket *os.File
	// AsRoot is why it has no User, see RunsAsRoot.
	AsRoot string

	namespace *os.File // the network namespace; nil: ours
}

func (g *Grant) close() {
	if g.Socket != nil {
		_ = g.Socket.Close()
	}
}

// launch starts a process on a thread that belongs to it: what the thread gives up, the process has
// never had. ended is closed after its death, and after died, if that is not nil: the thread that
// calls it waits for no other process.
func (g *Grant) launch(cmd *exec.Cmd, died func()) (ended chan struct{}, err error) {
	begun, ended := make(chan error, 1), make(chan struct{})
	cmd.SysProcAttr.Credential = g.User
	if g.User != nil {
		// It may not look into our directory, and has the same open files until it runs the
		// program.
		cmd.Path = strings.Replace(cmd.Path, fmt.Sprintf("/proc/%d/", os.Getpid()), "/proc/self/", 1)
		if g.LowPorts {
			cmd.SysProcAttr.AmbientCaps = []uintptr{unix.CAP_NET_BIND_SERVICE}
		}
	}
	go func() {
		// Never unlocked: the thread ends with the goroutine. Before that the process must not, as
		// it would get its parent-death signal.
		runtime.LockOSThread()
		if g.namespace != nil {
			if err := unix.Setns(int(g.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
				begun <- fmt.Errorf("enter the network namespace: %w", err)
				return
			}
		}
		if g.User != nil {
			g.forgo()
		}
		err := cmd.Start()
		if g.User != nil {
			// The child has changed that of its parent, as long as they shared their memory.
			_ = unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0)
		}
		begun <- err
		if err != nil {
			return
		}
		if died != nil { // without the right to that it goes on as it is
			_ = unix.SchedSetAttr(0, &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR,
				Priority: 10}, 0)
		}
		_ = cmd.Wait()
		if died != nil {
			died()
		}
		close(ended)
	}()
	return ended, <-begun
}

// forgo gives up what a program could get back by its file: another user, or capabilities. The
// second alone is enough, and containers may refuse the first.
func (g *Grant) forgo() {
	for c := range uintptr(64) {
		if c != unix.CAP_NET_BIND_SERVICE || !g.LowPorts {
			_ = unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0)
		}
	}
	_ = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
}

const (
	socketName = "socket"          // in envConns
	envAsRoot  = "QUORATE_AS_ROOT" // Grant.AsRoot
)

// InheritedSocket returns the socket that the watchdog has made for this process; nil: there is
// none.
func InheritedSocket() (*os.File, error) { return inheritedFile(socketName) }

// Listen begins to listen at a socket that has a name, and closes the file. Until then whoever
// connects is refused, as by a dead process.
func Listen(f *os.File) (net.Listener, error) {
	defer func() { _ = f.Close() }()
	if err := unix.Listen(int(f.Fd()), unix.SOMAXCONN); err != nil {
		return nil, fmt.Errorf("listen at %s: %w", f.Name(), err)
	}
	return net.FileListener(f)
}

// RunsAsRoot is why this process could not be given a user of its own; empty: it was, or has no
// need to.
func RunsAsRoot() string { return os.Getenv(envAsRoot) }
