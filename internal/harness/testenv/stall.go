package testenv

import (
	"strings"
	"testing"
	"time"
)

// RepeatMark starts the log line with which Measure announces a second measurement. The test runner
// counts these lines.
const RepeatMark = "measuring again after a stall: "

// NoteMark starts a line on standard output that the test runner copies to its summary.
const NoteMark = "test note: "

// stallTick is how often WatchStalls wakes up. It underestimates a stall by at most this much.
const stallTick = 10 * time.Millisecond

// WatchStalls measures how late this process wakes from a sleep. The returned function ends the
// measurement and returns the longest delay. Call it exactly once.
func WatchStalls() (stop func() time.Duration) {
	return watchStalls(time.Sleep)
}

// Stalled describes the result of WatchStalls, for the message of a failure.
func Stalled(longest time.Duration) string {
	return "the machine stalled for at most " + longest.Round(time.Millisecond).String()
}

func watchStalls(sleep func(time.Duration)) func() time.Duration {
	done, result := make(chan struct{}), make(chan time.Duration)
	last := time.Now()
	go func() {
		var longest time.Duration
		for {
			sleep(stallTick)
			now := time.Now()
			longest, last = max(longest, now.Sub(last)-stallTick), now
			select {
			case <-done:
				result <- longest
				return
			default:
			}
		}
	}()
	return func() time.Duration {
		close(done)
		return <-result
	}
}

// Measure checks a wall-clock bound. The function measure returns an error if the bound was missed,
// and the test then fails, with one exception: if the machine stalled for at least margin during the
// measurement, Measure logs the stall and calls measure once more. Choose as margin the room that the
// bound leaves, so that only a stall that can explain the miss counts.
//
// Report everything else, such as two owners or a lost connection, with t.Error or t.Fatal. A test
// that has failed is not measured again. Measure calls Slow, so the base tier has no such bounds.
func Measure(t testing.TB, margin time.Duration, measure func() error) {
	t.Helper()
	Slow(t)
	measureWith(t, WatchStalls, margin, measure)
}

// LogRepeats logs the repeated measurements in the output of a test that ran in a child process, so
// that the test runner counts them.
func LogRepeats(t testing.TB, output string) {
	t.Helper()
	for line := range strings.Lines(output) {
		if strings.Contains(line, RepeatMark) {
			t.Log(strings.TrimSpace(line))
		}
	}
}

func measureWith(t testing.TB, watch func() func() time.Duration, margin time.Duration, measure func() error) {
	t.Helper()
	once := func() (stall time.Duration, err error) {
		stop := watch()
		defer func() { stall = stop().Round(time.Millisecond) }() // also after t.Fatal
		return 0, measure()
	}
	stall, err := once()
	if err != nil && stall >= margin && !t.Failed() {
		t.Logf("%s%v: %v", RepeatMark, stall, err)
		stall, err = once()
	}
	if err != nil {
		t.Errorf("%v\n(%s)", err, Stalled(stall))
	}
}
