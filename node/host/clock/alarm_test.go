package clock_test

import (
	"testing"
	"time"

	"quorate/node/host/clock"
	"quorate/node/host/hosttest"
)

// The alarm rings at its instant and not before, at once for one that is over, and a ring of the
// instant before it was set anew says nothing.
func TestAlarm(t *testing.T) {
	a, err := clock.NewAlarm()
	hosttest.Must(t, err)
	defer a.Close()
	ring := func() bool {
		t.Helper()
		select {
		case <-a.C:
			return a.Rang()
		case <-time.After(10 * time.Second):
			t.Fatal("it does not ring")
		}
		return false
	}
	for _, in := range []time.Duration{-time.Second, 0, 30 * time.Millisecond} {
		at := clock.Instant() + in
		a.Set(at)
		if !ring() || clock.Instant() < at {
			t.Errorf("set to %v from then, it rang %v before", in, at-clock.Instant())
		}
	}
	a.Set(1) // long ago
	hosttest.Eventually(t, 10*time.Second, func() bool { return len(a.C) > 0 }, func() string { return "no ring" })
	a.Set(clock.Instant() + time.Hour)
	if ring() {
		t.Error("it rang for an instant that was replaced")
	}
	a.Set(clock.Instant() + 10*time.Millisecond) // sooner than an hour
	if !ring() {
		t.Error("an earlier instant does not replace a later one")
	}
}
