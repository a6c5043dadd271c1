package loop

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/base/boost"
	"quorate/node/host/supervisor"
)

// scheduling is the scheduling policy applied to this process.
type scheduling struct {
	used config.Scheduling
	all  unix.CPUSet // the initial CPU affinity
	seen bool
}

// Schedule applies scheduling settings to all threads except those in spare. If the kernel refuses,
// the error is reported and the worker continues.
func (l *Loop) Schedule(want config.Scheduling, spare ...int) {
	if want.NoSwap.V {
		LockMemory(l.cfg.Log)
	}
	if want.RTTime.Set && !l.rtWatched {
		l.rtWatched = true
		l.watchRealTime()
	}
	if want.RTPriority.V > 0 {
		l.report.SetError("real-time scheduling", nil)
	} else if supervisor.AfterUpgrade() {
		boost.End()
	}
	text, err := l.sched.apply(want, spare...)
	if text != "" {
		l.cfg.Log.Info("scheduling: " + text)
	}
	if err != nil && want.RTPriority.V > 0 && !want.RTPriority.Set { // an automatic default
		l.cfg.Log.Info("cannot get real-time priority: high CPU load may cause needless failovers", "error", err)
		err = nil
	}
	l.report.SetError("scheduling", err)
}

// LockMemory locks touched pages, so that an advert never waits for swap. It does nothing without the
// privilege.
func LockMemory(log *slog.Logger) {
	if err := lockMemory(); err != nil {
		log.Debug("memory is not locked", "error", err)
	}
}

// memoryLocked is a property of the process.
var memoryLocked atomic.Bool

func lockMemory() error {
	const onFault = 4 // MCL_ONFAULT: Go reserves far more than it touches
	err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | onFault)
	memoryLocked.Store(err == nil)
	return err
}

// freeMemory returns the unused heap to the kernel, which does not take back locked pages.
func freeMemory() {
	if memoryLocked.Load() && unix.Munlockall() == nil {
		defer func() { _ = lockMemory() }() // it has worked before
	}
	debug.FreeOSMemory()
}

// apply configures every thread except those in spare; the thread that starts scripts stays ordinary,
// so that scripts never outrank elections. New threads inherit the settings. It returns a description
// if they changed.
func (s *scheduling) apply(want config.Scheduling, spare ...int) (string, error) {
	if SchedulingText(want) == SchedulingText(s.used) {
		return "", nil
	}
	if !s.seen {
		if err := unix.SchedGetaffinity(0, &s.all); err != nil {
			return "", fmt.Errorf("cannot read the CPU affinity: %w", err)
		}
		s.seen = true
	}
	cpus := s.all
	if len(want.CPUs.V) > 0 {
		cpus.Zero()
		for _, n := range want.CPUs.V {
			cpus.Set(n)
		}
	}
	attr := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL, Nice: int32(want.Nice.V)}
	if want.RTPriority.V > 0 {
		attr.Policy, attr.Priority, attr.Nice = unix.SCHED_RR, uint32(want.RTPriority.V), 0
	}
	var refused error
	err := boost.EachThread(func(tid int) {
		if refused != nil || slices.Contains(spare, tid) { // after one refusal, the other threads would fail too
			return
		}
		if err := errors.Join(place(tid, &cpus, &attr)...); !errors.Is(err, unix.ESRCH) {
			refused = err
		}
	})
	if err != nil {
		return "", fmt.Errorf("cannot list this process's threads: %w", err)
	}
	if refused != nil {
		return "", refused
	}
	if want.RTTime.Set || s.used.RTTime.Set {
		if err := limitRealTime(want.RTTime.V); err != nil {
			return "", err
		}
	}
	s.used = want
	return SchedulingText(want), nil
}

// limitRealTime sets the soft RLIMIT_RTTIME, at which the kernel sends SIGXCPU; 0 means no limit. The
// hard limit, which kills keepalived, is left alone: the worker yields instead, and could not raise
// it again without CAP_SYS_RESOURCE.
func limitRealTime(most time.Duration) error {
	var limit unix.Rlimit
	err := unix.Getrlimit(unix.RLIMIT_RTTIME, &limit)
	if err == nil {
		if limit.Cur = limit.Max; most > 0 {
			limit.Cur = min(limit.Max, uint64(most.Microseconds()))
		}
		err = unix.Setrlimit(unix.RLIMIT_RTTIME, &limit)
	}
	if err != nil {
		return fmt.Errorf("real-time CPU time limit: %w", err)
	}
	return nil
}

// watchRealTime yields when a thread reaches RLIMIT_RTTIME.
func (l *Loop) watchRealTime() {
	warned := make(chan os.Signal, 1)
	signal.Notify(warned, unix.SIGXCPU)
	go func() {
		defer signal.Stop(warned)
		for {
			select {
			case <-l.ctx.Done():
				return
			case <-warned:
				l.Do(l.yield)
			}
		}
	}()
}

// yield drops real-time priority until the next configuration.
func (l *Loop) yield() {
	was := l.sched.used
	if was.RTPriority.V == 0 {
		return
	}
	next := was
	next.RTPriority = config.Value[int]{}
	_, err := l.sched.apply(next)
	l.report.SetError("real-time scheduling",
		fmt.Errorf("the %s worker lost its real-time priority, because it used the CPU for %v without a "+
			"pause (limit: %s_rlimit_rttime)", l.cfg.Name, was.RTTime.V, l.cfg.Name))
	l.report.SetError("scheduling", err)
}

func place(tid int, cpus *unix.CPUSet, attr *unix.SchedAttr) (errs []error) {
	if err := unix.SchedSetaffinity(tid, cpus); err != nil {
		errs = append(errs, fmt.Errorf("cannot set the CPU affinity: %w (check that this host has the "+
			"configured CPUs)", err))
	}
	if err := unix.SchedSetAttr(tid, attr, 0); err != nil {
		errs = append(errs, fmt.Errorf("cannot set the scheduling priority: %w (clusterd needs "+
			"CAP_SYS_NICE, and its cgroup needs a nonzero cpu.rt_runtime_us)", err))
	}
	return errs
}

// SchedulingText describes scheduling settings. It omits NoSwap, which cannot be undone.
func SchedulingText(s config.Scheduling) string {
	text := "normal priority"
	switch {
	case s.RTPriority.V > 0:
		text = fmt.Sprintf("real-time priority %d (SCHED_RR)", s.RTPriority.V)
	case s.Nice.V != 0:
		text = fmt.Sprintf("nice %d", s.Nice.V)
	}
	if s.RTTime.Set && s.RTPriority.V > 0 {
		text += fmt.Sprintf(", at most %v without a pause", s.RTTime.V)
	}
	if len(s.CPUs.V) > 0 {
		text += ", CPUs " + strings.Trim(fmt.Sprint(s.CPUs.V), "[]")
	}
	return text
}
