package lab

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// Load is a client that starts requests at a fixed interval, each on a new connection, whether or not the
// earlier ones have ended.
type Load struct {
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	ended   []Exchange
	started map[int]time.Time // the requests in progress, by turn
}

// Load starts a load, which runs until Stop or the end of ctx.
func (c Client) Load(ctx context.Context, interval time.Duration) *Load {
	sending, cancel := context.WithCancel(ctx)
	l := &Load{cancel: cancel, started: map[int]time.Time{}}
	l.running.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for turn := 0; ; turn++ {
			l.mu.Lock()
			l.started[turn] = time.Now()
			l.mu.Unlock()
			l.running.Go(func() {
				e := c.ask(ctx, turn)
				l.mu.Lock()
				defer l.mu.Unlock()
				l.ended = append(l.ended, e)
				delete(l.started, turn)
			})
			select {
			case <-sending.Done():
				return
			case <-tick.C:
			}
		}
	})
	return l
}

// Since returns the requests that were sent at or after an instant and have ended.
func (l *Load) Since(at time.Time) []Exchange {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.ended), func(e Exchange) bool { return e.Sent.Before(at) })
}

// Pending reports whether a request that was started before an instant is still in progress.
func (l *Load) Pending(before time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Values(l.started)), before.After)
}

// Stop waits for the requests in progress and returns all. It may be called again.
func (l *Load) Stop() []Exchange {
	l.cancel()
	l.running.Wait()
	return l.Since(time.Time{})
}

// Summary is what a client saw. An instant that does not apply is zero.
type Summary struct {
	Sent, Lost int
	Served     map[string]int // answered requests by server
	// FirstLost and LastLost are when those requests were sent. Recovered is the first answer to a request
	// that was sent after LastLost.
	FirstLost, LastLost, Recovered time.Time
	LastError                      error
	// Gap is the longest run of lost requests times their interval. It excludes time in which the client
	// sent nothing, so a busy machine does not lengthen it. It is only a lower bound of an outage.
	Gap     time.Duration
	GapFrom time.Time
	// Pause is the longest time between two requests, if the client skipped any.
	Pause     time.Duration
	PauseFrom time.Time
}

// Summarize sums up requests that were sent at an interval. Their order does not matter.
func Summarize(exchanges []Exchange, interval time.Duration) Summary {
	s := Summary{Sent: len(exchanges), Served: map[string]int{}}
	bySent := slices.SortedFunc(slices.Values(exchanges), func(a, b Exchange) int { return a.Sent.Compare(b.Sent) })
	run := 0 // lost requests in a row
	for n, e := range bySent {
		if previous := bySent[max(0, n-1)].Sent; e.Sent.Sub(previous) > max(s.Pause, 2*interval) {
			s.Pause, s.PauseFrom = e.Sent.Sub(previous), previous
		}
		if e.Err == nil {
			run = 0
			s.Served[e.Server]++
			if s.Lost > 0 && (s.Recovered.IsZero() || e.Done.Before(s.Recovered)) {
				s.Recovered = e.Done
			}
			continue
		}
		if s.Lost++; s.Lost == 1 {
			s.FirstLost = e.Sent
		}
		run++
		if gap := time.Duration(run) * interval; gap > s.Gap {
			s.Gap, s.GapFrom = gap, bySent[n+1-run].Sent
		}
		s.LastLost, s.LastError, s.Recovered = e.Sent, e.Err, time.Time{}
	}
	return s
}
