package procs

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// busyAbove is the CPU time between two looks from which a process counts as busy.
	busyAbove = 30 * time.Millisecond
	// calmLooks in a row without work make a process idle.
	calmLooks = 5
)

// Governor sets GOMAXPROCS: 1 while the process is idle, and its initial value otherwise. The
// methods of a nil Governor do nothing.
type Governor struct {
	most int
	calm atomic.Int64  // looks since there was work
	used time.Duration // CPU time at the last look
	mu   sync.Mutex    // orders the changes
}

// New returns a Governor that begins with the present GOMAXPROCS.
func New() *Governor { return &Governor{most: runtime.GOMAXPROCS(0)} }

// Busy announces work that should not wait for the next Look to get all processors. It does not
// block.
func (g *Governor) Busy() {
	if g != nil && g.calm.Swap(0) >= calmLooks {
		go g.apply()
	}
}

// Look is to be called once a second, by one goroutine. It does not block.
func (g *Governor) Look() {
	if g != nil {
		g.look(CPUTime())
	}
}

func (g *Governor) look(used time.Duration) {
	if used-g.used >= busyAbove {
		g.Busy()
	} else if g.calm.Add(1) == calmLooks {
		go g.apply()
	}
	g.used = used
}

// apply has a goroutine of its own, because the runtime makes it wait for a garbage collection.
func (g *Governor) apply() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.calm.Load() >= calmLooks {
		runtime.GOMAXPROCS(1)
	} else {
		runtime.GOMAXPROCS(g.most)
	}
}

// CPUTime returns the CPU time that this process has used.
func CPUTime() time.Duration {
	var ts unix.Timespec
	_, _, _ = unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_PROCESS_CPUTIME_ID, // cannot fail
		uintptr(unsafe.Pointer(&ts)), 0)
	return time.Duration(ts.Nano())
}
