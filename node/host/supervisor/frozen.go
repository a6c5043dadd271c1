package supervisor

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"quorate/internal/base/nowait"
	"quorate/internal/program/dropin"
	"quorate/node/host/clock"
)

// A worker that is stopped (SIGSTOP, a job control signal) keeps its addresses on the host and says
// nothing, so that another director takes them as well: it is replaced before the others have
// waited to the end. One whose event loop hangs may only be slow, and gets longer.
const (
	lookEvery    = 500 * time.Millisecond
	stoppedLooks = 2  // in a row; with advert_int 1 the next worker still adopts the VIPs at once
	silentLooks  = 20 // without a sign of life
	dumpLooks    = 4  // for its last words
)

// RestingBeat is the longest time between a worker's signs of life. Only a daemon that runs as keepalived rests.
const RestingBeat = 4 * time.Second

// nextLook returns the time until the watchdog looks at its workers again. It rests while they all have given a
// sign of life, and no cluster worker reads its own.
func (w *watchdog) nextLook() time.Duration {
	if !dropin.Current().AsKeepalived() || os.Getpid() == 1 || slices.ContainsFunc(w.children, func(c *child) bool {
		return c.cmd != nil && (c.Name == "cluster" || !c.pulse.beating || c.pulse.stopped > 0)
	}) {
		return lookEvery
	}
	return 2 * RestingBeat
}

// pulse is what the watchdog knows of a worker's life. It counts its own looks, not seconds: while
// the machine is suspended, or too busy for the watchdog itself, it does not look.
type pulse struct {
	line    *lifelineEnd
	beats   atomic.Uint32 // signs of life that came, one for each housekeeping of the event loop
	seen    uint32        // of these at the last look
	beating bool          // there was a new one at the last look
	last    time.Time     // look
	stopped int           // looks in a row at which it was
	silent  int           // looks since the last sign of life
}

// What is to become of a worker.
type prognosis int

const (
	lives   prognosis = iota
	stopped           // to be killed
	hangs             // to write down what it is doing, which ends it
	hopeless
)

// look judges a worker by its signs of life, and by whether a signal has stopped its process.
func (p *pulse) look(now time.Time, halted bool) prognosis {
	late := now.Sub(p.last)
	p.last = now
	if late < lookEvery/2 {
		return lives // made up for one that was missed
	}
	if p.stopped++; !halted {
		p.stopped = 0
	}
	beats := p.beats.Load()
	if p.silent++; beats == 0 || beats != p.seen || late > 2*lookEvery {
		p.silent = 0
	}
	p.seen, p.beating = beats, beats != p.seen
	switch {
	case p.stopped >= stoppedLooks:
		return stopped
	case p.silent == silentLooks:
		return hangs
	case p.silent >= silentLooks+dumpLooks:
		return hopeless
	}
	return lives
}

// lookAfter ends workers that live no more. They are replaced like those that crash.
func (w *watchdog) lookAfter() {
	w.giveSign()
	for _, c := range w.children {
		if c.dormant() {
			w.trimBacklog(c)
		}
		if c.idle {
			w.wake(c)
		}
		if c.cmd == nil {
			continue
		}
		c.pulse.beats.Add(c.pulse.line.beats())
		switch pid := c.cmd.Process.Pid; c.pulse.look(time.Now(), isStopped(pid)) {
		case stopped:
			w.Logger.Error("worker is stopped (SIGSTOP?); killing and restarting it", "worker",
				c.Name, "pid", pid)
			c.verdict = "the supervisor killed it because it was stopped (SIGSTOP?)"
			_ = c.cmd.Process.Kill()
		case hangs:
			w.Logger.Error("worker is hung; terminating and restarting it", "worker", c.Name, "pid", pid,
				"silent", silentLooks*lookEvery, "remedy", "its stack trace follows; please report this bug")
			c.verdict = fmt.Sprintf("the supervisor terminated it because it did not respond for %v",
				silentLooks*lookEvery)
			_ = c.cmd.Process.Signal(syscall.SIGQUIT)
		case hopeless:
			_ = c.cmd.Process.Kill()
		}
	}
}

// isStopped reports whether a signal has stopped a child process. WNOWAIT leaves the state to be
// reported again.
func isStopped(pid int) bool {
	var info unix.Siginfo
	_, _, errno := unix.RawSyscall6(unix.SYS_WAITID, unix.P_PID, uintptr(pid), uintptr(unsafe.Pointer(&info)),
		unix.WSTOPPED|unix.WNOHANG|unix.WNOWAIT, 0, 0) // raw: see package nowait
	return errno == 0 && info.Signo != 0
}

// envSign is the file descriptor of a file without a name, in which the watchdog notes with each
// look when that was. A ninth byte says whether it is upgrading.
const envSign = "QUORATE_SIGN_FD"

func (w *watchdog) openSign() error {
	fd, err := unix.MemfdCreate("clusterd-watchdog", unix.MFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("cannot create the memory that is shared with the workers: %w", err)
	}
	w.sign = os.NewFile(uintptr(fd), "clusterd-watchdog")
	// Workers only read it, also those that are not root: they have another open file.
	if err = w.sign.Chmod(0o400); err == nil {
		w.shown, err = os.Open(fmt.Sprintf("/proc/self/fd/%d", fd))
	}
	return err
}

func (w *watchdog) giveSign() {
	sign := append(binary.LittleEndian.AppendUint64(nil, uint64(clock.Instant())), 0)
	if w.upgrading {
		sign[len(sign)-1] = 1
	}
	_, _ = nowait.WriteStart(int(w.sign.Fd()), sign)
}

// WatchdogSign shows a worker whether the watchdog lives. One that is stopped or hangs is noticed
// by nobody else, and starts no worker again.
type WatchdogSign struct {
	f     *os.File
	seen  [8]byte
	still int // looks since the last change
}

// signLooks is how many looks without a sign mean that the watchdog does not live. They are
// counted, like those of the watchdog.
const signLooks = 6

// InheritedWatchdog returns the sign of the watchdog that has started this process; nil: there is
// none.
func InheritedWatchdog() *WatchdogSign {
	fd, err := strconv.Atoi(os.Getenv(envSign))
	_ = os.Unsetenv(envSign)
	if err != nil || fd < 3 {
		return nil
	}
	unix.CloseOnExec(fd)
	return &WatchdogSign{f: os.NewFile(uintptr(fd), "clusterd-watchdog")}
}

// Silent looks once, and reports whether the watchdog has given no sign for several looks. It is to
// be asked no more often than once a second.
func (s *WatchdogSign) Silent() bool {
	if s == nil {
		return false
	}
	var now [8]byte
	_, _ = nowait.ReadStart(int(s.f.Fd()), now[:])
	if s.still++; now != s.seen {
		s.seen, s.still = now, 0
	}
	return s.still >= signLooks
}

// Upgrading reports whether the watchdog is stopping the workers in order to start a new release.
func (s *WatchdogSign) Upgrading() bool {
	var sign [9]byte
	_, _ = nowait.ReadStart(int(s.f.Fd()), sign[:])
	return sign[8] == 1
}
