package memcap

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// crashPipeEnv marks the child process, and names the descriptor that takes its crash output.
const crashPipeEnv = "QUORATE_CRASH_PIPE"

// Cap is the address space limit of this process.
type Cap struct {
	bytes uint64 // 0 if there is no limit, or if this is the child
}

// Init returns the limit. It must be called before os.Stderr is used, because it replaces that in the child.
func Init() Cap {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &limit); err != nil || limit.Cur == unix.RLIM_INFINITY {
		return Cap{}
	}
	pipe, err := strconv.Atoi(os.Getenv(crashPipeEnv))
	if err != nil {
		return Cap{limit.Cur}
	}
	_ = os.Unsetenv(crashPipeEnv)
	divertCrashes(pipe)
	if room := (Cap{limit.Cur}).room(); room > 0 {
		pace(budget{room, debug.SetMemoryLimit(-1)})
	}
	return Cap{}
}

// budget is the address space that the heap may use, and the user's GOMEMLIMIT.
type budget struct{ room, asked int64 }

// pace sets the collector's limit, now and after each collection. A quarter of the room is kept back,
// because freed address space is fragmented and a file needs one large piece. The limit yields to a live
// heap that comes close to it: the collector would otherwise run constantly, and only delay the failure.
func pace(b budget) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetMemoryLimit(min(b.asked, max(b.room/4*3, int64(live[0].Value.Uint64())+b.room/6)))
	runtime.AddCleanup(new([32]byte), pace, b)
}

// runtimeStderr is descriptor 2, to which the runtime always writes. The reference keeps the collector from
// closing it once os.Stderr is replaced.
var runtimeStderr = os.Stderr

// divertCrashes sends the runtime's own output to pipe.
func divertCrashes(pipe int) {
	own, err := unix.FcntlInt(runtimeStderr.Fd(), unix.F_DUPFD_CLOEXEC, 3)
	if err == nil && unix.Dup3(pipe, int(runtimeStderr.Fd()), 0) == nil {
		os.Stderr = os.NewFile(uintptr(own), runtimeStderr.Name())
	}
	_ = unix.Close(pipe)
}

// room returns the address space that is still free, or 0 if that is unknown.
func (c Cap) room() int64 {
	var pages int64
	statm, _ := os.ReadFile("/proc/self/statm")
	if _, err := fmt.Sscan(string(statm), &pages); err != nil {
		return 0
	}
	return max(0, int64(c.bytes)-pages*int64(os.Getpagesize()))
}

// Room returns the live heap that this process can still add, and the error for a command that needs more.
// A sixth of the free address space is left for garbage, as in pace. live is 0 if no limit is known.
func Room() (live int64, over Exceeded) {
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &limit); err != nil || limit.Cur == unix.RLIM_INFINITY {
		return 0, over
	}
	return Cap{limit.Cur}.room() / 6 * 5, Exceeded{limit.Cur}
}

// Exceeded is the error of a command that ran out of address space.
type Exceeded struct{ Limit uint64 }

func (e Exceeded) Error() string {
	return fmt.Sprintf("the configuration needs more memory than this process's limit of %d MiB allows (ulimit -v %d)",
		e.Limit>>20, e.Limit>>10)
}

// Remedy tells the user what to do about Exceeded.
const Remedy = "run the command with a higher ulimit -v, or divide the services among several clusters"

// Delegate runs this process's command line again in a child process, and returns its exit status or
// Exceeded. If done is false, no child is needed or none could start, and the caller does the work.
func (c Cap) Delegate(ctx context.Context) (status int, done bool, err error) {
	if c.bytes == 0 {
		return 0, false, nil
	}
	crashes, w, err := os.Pipe()
	if err != nil {
		return 0, false, err
	}
	defer crashes.Close()
	runtime.LockOSThread() // Pdeathsig refers to the thread that started the child
	defer runtime.UnlockOSThread()
	child, err := start(ctx, w)
	if w.Close(); err != nil {
		return 0, false, err
	}
	crash, _ := io.ReadAll(crashes)
	if err := child.Wait(); child.ProcessState == nil {
		return 0, true, err
	}
	if !child.ProcessState.Success() && outOfMemory(crash) {
		return 0, true, Exceeded{c.bytes}
	}
	_, _ = os.Stderr.Write(crash)
	if s, ok := child.ProcessState.Sys().(syscall.WaitStatus); ok && s.Signaled() {
		return 128 + int(s.Signal()), true, nil
	}
	return child.ProcessState.ExitCode(), true, nil
}

func start(ctx context.Context, crashPipe *os.File) (*exec.Cmd, error) {
	// ExtraFiles would replace descriptor 3, which the command line may name as /dev/fd/3.
	if _, err := unix.FcntlInt(crashPipe.Fd(), unix.F_SETFD, 0); err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	child := exec.CommandContext(ctx, self)
	child.Args, child.Env = os.Args, append(os.Environ(), fmt.Sprintf("%s=%d", crashPipeEnv, crashPipe.Fd()))
	child.Stdin, child.Stdout, child.Stderr = os.Stdin, os.Stdout, os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	child.Cancel = func() error { return child.Process.Signal(syscall.SIGTERM) }
	return child, child.Start()
}

// outOfMemory recognizes the runtime's report of a failed allocation. The exit status is that of any
// other crash, which Delegate passes on as it is.
func outOfMemory(crash []byte) bool {
	_, reason, _ := bytes.Cut(crash, []byte("fatal error: "))
	reason, _, _ = bytes.Cut(reason, []byte("\n"))
	return bytes.Contains(reason, []byte("out of memory")) || bytes.Contains(reason, []byte("cannot allocate memory"))
}
