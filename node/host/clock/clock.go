package clock

import (
	"fmt"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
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

// Uptime is the time since this host was started.
func Uptime() time.Duration { return Instant() }

// Alarm rings at an instant of the driver's clock. Go's own timers are rounded to milliseconds on
// their way through epoll(7), wake up twice for that, and do not count the time of a suspension.
type Alarm struct {
	C    chan struct{} // it rang, or has been set to another instant just as it did
	f    *os.File      // of timerfd_create(2)
	rc   syscall.RawConn
	at   time.Duration
	wait bool // for at
}

// NewAlarm makes one that rings never until it is set.
func NewAlarm() (*Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC|unix.TFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("timer: %w", err)
	}
	a := &Alarm{C: make(chan struct{}, 1), f: os.NewFile(uintptr(fd), "timer")}
	if a.rc, err = a.f.SyscallConn(); err != nil {
		_ = a.f.Close()
		return nil, fmt.Errorf("timer: %w", err)
	}
	go func() {
		var times [8]byte
		for {
			if err := a.rc.Read(func(fd uintptr) bool {
				_, _, no := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&times)),
					unsafe.Sizeof(times))
				return no == 0
			}); err != nil {
				return
			}
			select {
			case a.C <- struct{}{}:
			default:
			}
		}
	}()
	return a, nil
}

// Set has it ring at an instant, at once when that is over.
func (a *Alarm) Set(at time.Duration) {
	if a.wait && a.at == at {
		return
	}
	a.at, a.wait = at, true
	t := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(1, at)))} // 0 would be never
	var no unix.Errno
	if err := a.rc.Control(func(fd uintptr) {
		_, _, no = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, unix.TFD_TIMER_ABSTIME,
			uintptr(unsafe.Pointer(&t)), 0, 0, 0)
	}); err != nil || no != 0 {
		// cannot be: the descriptor and the time are right
		panic(fmt.Sprintf("timerfd_settime: %v, %v", err, no))
	}
}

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
func (a *Alarm) Close() { _ = a.f.Close() }

// Wall is the wall time of an instant, as the wall clock stands now.
func Wall(at time.Duration) time.Time { return time.Now().Add(at - Instant()).Round(time.Millisecond) }
