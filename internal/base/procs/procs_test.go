package procs

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func TestGovernor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(3))
	synctest.Test(t, func(t *testing.T) {
		g, used := New(), time.Duration(0)
		look := func(times int, cost time.Duration) {
			for range times {
				used += cost
				g.look(used)
			}
		}
		want := func(when string, n int) {
			t.Helper()
			synctest.Wait()
			if got := runtime.GOMAXPROCS(0); got != n {
				t.Errorf("%s: GOMAXPROCS is %d, want %d", when, got, n)
			}
		}
		look(calmLooks-1, time.Millisecond)
		want("soon after the start", 3)
		look(1, time.Millisecond)
		want("idle", 1)
		look(1, busyAbove)
		want("after a busy second", 3)
		look(2*calmLooks, 0)
		want("idle again", 1)
		g.Busy()
		want("work is announced", 3)
	})
}
