package main

import (
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"testing"

	"quorate/internal/harness/testenv"
)

// peakHeap returns the most memory that was in use at any of the collections during work.
func peakHeap(work func()) uint64 {
	live := func() uint64 {
		runtime.GC()
		s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(s)
		return s[0].Value.Uint64()
	}
	var done atomic.Bool
	before, peak := live(), make(chan uint64, 1)
	go func() {
		most := before
		for !done.Load() {
			most = max(most, live())
		}
		peak <- most
	}()
	func() {
		defer done.Store(true)
		work()
	}()
	return <-peak - before
}

// The limits are per service, and about twice what is needed: a sample includes some garbage.
func TestLargeFilePeakHeap(t *testing.T) {
	testenv.Heavy(t)
	const n = 1500
	run := withServices(t, n)
	run("check old.conf") // builds the keyword tables
	for line, limit := range map[string]uint64{
		"fmt old.conf":                   8_000,
		"render old.conf":                8_000,
		"import d1=old.conf d2=one.conf": 15_000,
		"diff old.conf all.conf -o json": 18_000,
	} {
		got := peakHeap(func() { run(line) }) / n
		if t.Logf("%s: %d bytes per service", line, got); got > limit {
			t.Errorf("%s: want at most %d bytes per service", line, limit)
		}
	}
}
