package testenv

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchStalls(t *testing.T) {
	for _, stall := range []time.Duration{0, 300 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			sleeps := 0
			stop := watchStalls(func(d time.Duration) {
				if sleeps++; sleeps == 5 {
					d += stall
				}
				time.Sleep(d)
			})
			time.Sleep(100 * time.Millisecond) // ends during the stall
			if got := stop(); got != stall {
				t.Errorf("measured a stall of %v, want %v", got, stall)
			}
		})
	}
}

// recorder is a test that only records its log and its failure.
type recorder struct {
	testing.TB
	log    strings.Builder
	failed bool
}

func (r *recorder) Helper()                         {}
func (r *recorder) Failed() bool                    { return r.failed }
func (r *recorder) Logf(format string, args ...any) { fmt.Fprintf(&r.log, format, args...) }
func (r *recorder) Errorf(string, ...any)           { r.failed = true }

func TestMeasure(t *testing.T) {
	const margin = 100 * time.Millisecond
	for _, c := range []struct {
		name       string
		stall      time.Duration
		misses     int  // how many measurements miss the bound
		unsafe     bool // the first one also fails a safety assertion
		wantCalls  int
		wantFailed bool
	}{
		{name: "in time", wantCalls: 1},
		{name: "in time despite a stall", stall: margin, wantCalls: 1},
		{name: "late without a stall", misses: 1, wantCalls: 1, wantFailed: true},
		{name: "late after a short stall", stall: margin / 2, misses: 1, wantCalls: 1, wantFailed: true},
		{name: "late after a stall", stall: margin, misses: 1, wantCalls: 2},
		{name: "late twice", stall: margin, misses: 2, wantCalls: 2, wantFailed: true},
		{name: "unsafe after a stall", stall: margin, misses: 1, unsafe: true, wantCalls: 1, wantFailed: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r, calls := &recorder{}, 0
			watch := func() func() time.Duration { return func() time.Duration { return c.stall } }
			measureWith(r, watch, margin, func() error {
				if c.unsafe {
					r.Errorf("two owners")
				}
				if calls++; calls <= c.misses {
					return errors.New("late")
				}
				return nil
			})
			if calls != c.wantCalls || r.failed != c.wantFailed {
				t.Errorf("%d calls, failed: %v; want %d, %v", calls, r.failed, c.wantCalls, c.wantFailed)
			}
			if logged := r.log.String() == RepeatMark+"100ms: late"; logged != (calls == 2) {
				t.Errorf("%d calls logged %q", calls, r.log.String())
			}
		})
	}
}
