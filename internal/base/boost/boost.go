package boost

import (
	"os"
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"
)

const (
	// priority marks a boost. It is just below that of a vrrp worker with short timers.
	priority      = 9
	callingThread = 0
)

// Begin boosts all threads. The threads and processes that they start inherit the boost.
func Begin() { _ = EachThread(begin) }

// End ends the boost of all threads.
func End() { _ = EachThread(end) }

// EndThread ends the boost of the calling thread.
func EndThread() { end(callingThread) }

// Confine keeps the calling thread from passing on its boost. It precedes an exec, because an earlier release would
// never end the boost. The caller must be locked to its thread.
func Confine() {
	if attr := attributes(callingThread); isBoosted(attr) {
		attr.Flags |= unix.SCHED_FLAG_RESET_ON_FORK
		if unix.SchedSetAttr(callingThread, attr, 0) != nil {
			EndThread()
		}
	}
}

// Resume boosts all threads if the program was started with a confined boost. It must be the first call in main.
func Resume() {
	if attr := attributes(callingThread); isBoosted(attr) && attr.Flags&unix.SCHED_FLAG_RESET_ON_FORK != 0 {
		runtime.LockOSThread() // no worker may be started from this thread, whose flag cannot be cleared
		Begin()
	}
}

func begin(tid int) {
	if attr := attributes(tid); attr != nil && attr.Policy == unix.SCHED_NORMAL && attr.Nice == 0 {
		_ = unix.SchedSetAttr(tid, &unix.SchedAttr{Policy: unix.SCHED_RR, Priority: priority, Flags: attr.Flags}, 0)
	}
}

func end(tid int) {
	if attr := attributes(tid); isBoosted(attr) { // lowering the priority needs no privilege
		_ = unix.SchedSetAttr(tid, &unix.SchedAttr{Policy: unix.SCHED_NORMAL, Flags: attr.Flags}, 0)
	}
}

// attributes returns nil if the thread has ended.
func attributes(tid int) *unix.SchedAttr {
	attr, _ := unix.SchedGetAttr(tid, 0)
	return attr
}

func isBoosted(attr *unix.SchedAttr) bool {
	return attr != nil && attr.Policy == unix.SCHED_RR && attr.Priority == priority
}

// EachThread calls f for every thread of this process, including those that start meanwhile.
func EachThread(f func(tid int)) error {
	done := map[int]bool{}
	for more := true; more; {
		more = false
		tasks, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		for _, task := range tasks {
			if tid, err := strconv.Atoi(task.Name()); err == nil && !done[tid] {
				done[tid], more = true, true
				f(tid)
			}
		}
	}
	return nil
}
