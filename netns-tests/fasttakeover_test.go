package netnstests

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
)

const (
	// pingPeriod is how often backups ping the owner. They all do so at multiples of it on the wall clock.
	pingPeriod = 90 * time.Millisecond
	// headStart is how much earlier than d3's the timer of d2 ends: 50/256 of a skew time of 120 ms.
	headStart = 23 * time.Millisecond
)

func newFastTrio(t *testing.T) *world {
	directors := []string{"d1", "d2", "d3"}
	w := newWorld(t, directors...)
	w.formServing(w.example("lvs-dr.conf"), directors...)
	w.owned(15*time.Second, "d1", vip, directors...)
	w.steady(settleTime, "d1", vip, directors...)
	return w
}

// silence cuts off a host shortly after a round of pings, which is the slowest case. During a round, one backup
// could miss a ping that the other has had answered, and notice the failure a whole period earlier.
func (w *world) silence(host string) (at time.Time) {
	w.Helper()
	w.check(w.lab.Host(host).Kill(syscall.SIGSTOP))
	time.Sleep(pingPeriod - time.Duration(time.Now().UnixNano())%pingPeriod + headStart)
	w.check(w.lab.Host(host).Link(false))
	return time.Now()
}

func (w *world) firstAnnouncement(host string, since time.Time) time.Time {
	w.Helper()
	var all []time.Time
	poll.Eventually(w, host+" announces the VIP", poll.True(func() bool {
		all = w.announced(host, vip, since)
		return len(all) > 0
	}))
	return all[0]
}

// With the example file, the next director announces the VIP within fastLimit after the owner loses
// power. Unlike TestDifferential, this test adds nothing to the limit for a noisy machine.
func TestFastTakeover(t *testing.T) {
	t.Parallel()
	w, used := newFastTrio(t), false // outside the measurement, so that a stall during the setup does not count
	testenv.Measure(t, headStart/2, func() error {
		if used {
			w = newFastTrio(t)
		}
		used = true
		silent := w.silence("d1")
		w.owned(5*time.Second, "d2", vip, "d2", "d3")
		took := w.firstAnnouncement("d2", silent).Sub(silent)
		t.Logf("d2 announced the VIP %v after d1 lost power", took.Round(time.Millisecond))
		switch {
		case len(w.announced("d3", vip, silent)) > 0:
			return fmt.Errorf("d2 missed its head start of %v, and d3 announced the VIP", headStart)
		case took > fastLimit:
			return fmt.Errorf("the takeover took %v, want at most %v", took, fastLimit)
		}
		w.steady(time.Second, "d2", vip, "d2", "d3")
		if len(w.announced("d3", vip, silent)) > 0 {
			t.Error("d3 announced the VIP after the takeover")
		}
		return nil
	})
}

// If the best backup is stalled, the next one takes over instead, and hands the VIP to it later.
func TestFastTakeoverPastStalledBackup(t *testing.T) {
	t.Parallel()
	w := newFastTrio(t)
	w.check(w.lab.Host("d2").Kill(syscall.SIGSTOP))
	silent := w.silence("d1")
	w.owned(5*time.Second, "d3", vip, "d2", "d3")
	w.check(w.lab.Host("d2").Kill(syscall.SIGCONT))
	w.owned(15*time.Second, "d2", vip, "d2", "d3")
	w.steady(time.Second, "d2", vip, "d2", "d3")
	t.Logf("d3 announced the VIP after %v, d2 after %v", w.firstAnnouncement("d3", silent).Sub(silent),
		w.firstAnnouncement("d2", silent).Sub(silent))
}
