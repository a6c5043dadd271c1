package nowait

import (
	"fmt"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Ticker calls a function periodically. A Go timer wakes the process twice for each tick, and the runtime's
// monitor thread as well.
type Ticker struct{ f *os.File }

// NewTicker returns a Ticker that does nothing before Run.
func NewTicker() (*Ticker, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("timer: %w", err)
	}
	return &Ticker{os.NewFile(uintptr(fd), "ticker")}, nil
}

// Run calls tick at once, and again after each pause that it returns. It ends at a pause of zero, or with Close.
func (t *Ticker) Run(tick func() (pause time.Duration)) {
	raw, err := t.f.SyscallConn()
	if err != nil {
		return
	}
	// The poller reports each expiry, and setting the timer clears it, so it need not be read.
	_ = raw.Read(func(fd uintptr) (done bool) {
		pause := tick()
		spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(pause))}
		_, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&spec)), 0, 0, 0)
		return pause <= 0 || errno != 0
	})
}

// Close ends Run.
func (t *Ticker) Close() error { return t.f.Close() }
