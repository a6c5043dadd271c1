package clock

import (
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"quorate/internal/base/pulse"
)

// Instant is the driver's clock: time since boot, counting suspension, so that a machine
// that was asleep knows for how long; nobody can set it.
func Instant() time.Duration {
	var ts unix.Timespec
	// Raw system calls here do not wait: the runtime need not look for other work meanwhile.
	if _, _, no := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&ts)),
		0); no != 0 {
		panic("CLOCK_BOOTTIME: " + no.Error()) // there since Linux 2.6.39
	}
	return time.Duration(ts.Nano())
}

// Alarm rings at an instant of the driver's clock. Go's own timers are rounded to milliseconds on
// their way through epoll(7), wake up twice for that, and do not count the time of a suspension.
type Alarm struct {
	C    chan struct{} // it rang, or has been set to another instant just as it did
	f    *os.File      // of timerfd_create(2)
	fd   int           // of f
	rc   syscall.RawConn
	at   time.Duration
	wait bool // for at
}

// NewAlarm makes one that rings never until it is set.
func NewAlarm() (*Alarm, error) {
	a, err := NewServedAlarm()
	if err != nil {
		return nil, err
	}
	a.C = make(chan struct{}, 1)
	go a.Serve(func() bool {
		select {
		case a.C <- struct{}{}:
		default:
		}
		return true
	})
	<-a.C // the first call, which is no ring
	return a, nil
}

// NewServedAlarm makes one without C, for Serve. That spares each ring a change of goroutine.
func NewServedAlarm() (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("timer: %w", err)
	}
	a := &Alarm{fd: fd, f: os.NewFile(uintptr(fd), "timer")}
	if a.rc, err = a.f.SyscallConn(); err != nil {
		_ = a.f.Close()
		return nil, fmt.Errorf("timer: %w", err)
	}
	return a, nil
}

// Serve calls f at once and at each ring, until f returns false or the alarm is closed.
func (a *Alarm) Serve(f func() bool) {
	// The poller reports each expiry, and Set clears the count, so the timer need not be read.
	_ = a.rc.Read(func(uintptr) bool { return !f() })
}

// Set has it ring at an instant, at once when that is over.
func (a *Alarm) Set(at time.Duration) {
	if a.wait && a.at == at {
		return
	}
	a.at, a.wait = at, true
	t := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(1, at)))} // 0 would be never
	if _, _, no := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(a.fd), unix.TFD_TIMER_ABSTIME,
		uintptr(unsafe.Pointer(&t)), 0, 0, 0); no != 0 {
		panic("timerfd_settime: " + no.Error()) // cannot be: the descriptor and the time are right
	}
}

// SetPulse has it ring when the wall clock next comes to a whole multiple of d.
func (a *Alarm) SetPulse(d time.Duration) { a.Set(Instant() + pulse.Next(d)) }

// Rang says whether the instant it was set to has come, after C. It has to be set again then.
func (a *Alarm) Rang() bool {
	if !a.wait || Instant() < a.at {
		return false
	}
	a.wait = false
	return true
}

// Sleep waits for d. Unlike time.Sleep, it does not wake the runtime's monitor thread.
func (a *Alarm) Sleep(d time.Duration) {
	for a.Set(Instant() + d); !a.Rang(); {
		<-a.C
	}
}

// Close ends it.
func (a *Alarm) Close() {
	a.fd = -1
	_ = a.f.Close()
}

// Wall is the wall time of an instant, as the wall clock stands now.
func Wall(at time.Duration) time.Time { return time.Now().Add(at - Instant()).Round(time.Millisecond) }
