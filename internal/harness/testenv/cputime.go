package testenv

import (
	"syscall"
	"testing"
	"time"
)

// CPUTime returns the CPU time that this process has used. Load on the machine does not add to it, so a test
// can bound the cost of a computation with it. Such a test must not be parallel.
func CPUTime(t testing.TB) time.Duration {
	t.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		t.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
