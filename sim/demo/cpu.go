package demo

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/prometheus/procfs"

	"quorate/internal/harness/poll"
)

const (
	// slowWindow is how long a guest must be short of CPU time to count as slow. It is less than the
	// timeouts of a push, so the shortage is found before it can cause a failure.
	slowWindow  = 4 * time.Second
	samplePause = 500 * time.Millisecond
)

// cpuUse is what the host's scheduler has counted for a guest during some time. It is measured outside
// the guest, so a director that hangs or spins cannot make the guest look slow.
type cpuUse struct {
	elapsed time.Duration
	ran     time.Duration
	waited  time.Duration // runnable, but not on a CPU
}

func (u cpuUse) since(earlier cpuUse) cpuUse {
	return cpuUse{u.elapsed - earlier.elapsed, u.ran - earlier.ran, u.waited - earlier.waited}
}

// slow reports whether the guest spent most of the time waiting for a CPU. That is so with half a CPU,
// where the directors already lose their quorum. A busy guest with a CPU of its own waits much less than
// it runs: only while its host processes hand over to each other.
func (u cpuUse) slow() bool { return u.waited > u.elapsed/2 && u.waited > u.ran }

// slowGuestError describes a period in which a guest was slow.
type slowGuestError struct{ cpuUse }

func (e *slowGuestError) Error() string {
	return fmt.Sprintf("the User Mode Linux guest needs a whole CPU, but got only %.0f %% of one for %.0f s",
		100*e.ran.Seconds()/e.elapsed.Seconds(), e.elapsed.Seconds())
}

// awaitSlow samples a guest's totals until it has been slow for slowWindow. It returns nil if ctx ends first.
func awaitSlow(ctx context.Context, sample func() cpuUse) *slowGuestError {
	earlier := []cpuUse{sample()}
	for poll.Sleep(ctx, samplePause) == nil {
		now := sample()
		for len(earlier) > 1 && now.since(earlier[1]).elapsed >= slowWindow {
			earlier = earlier[1:]
		}
		if window := now.since(earlier[0]); window.elapsed >= slowWindow && window.slow() {
			return &slowGuestError{window}
		}
		earlier = append(earlier, now)
	}
	return nil
}

// cpuMeter adds up the scheduler statistics of this process's descendants. A guest consists of one host
// process for its kernel and one for each of its programs.
type cpuMeter struct {
	began time.Time
	total cpuUse
	last  map[int]cpuUse // by process ID
}

// sample returns the totals so far. They stay zero on a kernel without /proc/PID/schedstat.
func (m *cpuMeter) sample() cpuUse {
	current := map[int]cpuUse{}
	for _, p := range descendants(os.Getpid()) {
		stat, err := p.Schedstat()
		if err != nil {
			continue // the process has exited
		}
		use := cpuUse{ran: time.Duration(stat.RunningNanoseconds), waited: time.Duration(stat.WaitingNanoseconds)}
		added := use.since(m.last[p.PID])
		m.total.ran += max(added.ran, 0) // negative if the ID was reused
		m.total.waited += max(added.waited, 0)
		current[p.PID] = use
	}
	m.last, m.total.elapsed = current, time.Since(m.began)
	return m.total
}

func descendants(pid int) []procfs.Proc {
	all, _ := procfs.AllProcs() // without /proc there is nothing to measure
	children := map[int][]procfs.Proc{}
	for _, p := range all {
		if stat, err := p.Stat(); err == nil {
			children[stat.PPID] = append(children[stat.PPID], p)
		}
	}
	found := children[pid]
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].PID]...)
	}
	return found
}
