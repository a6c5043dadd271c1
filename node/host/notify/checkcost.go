package notify

import (
	"context"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/base/procs"
)

// The vrrp worker may run at real-time priority, where a check that computes would starve the service that it checks.
// Only a regex or a digest can cost much.
const (
	regexLimit   = 100 * time.Millisecond
	costlyAbove  = 10 * time.Millisecond // of CPU time for one attempt
	pauseFactor  = 9                     // leaves a costly check a tenth of a CPU
	longestPause = 5 * time.Second
)

func readsContent(c *config.Check) bool {
	return c.HTTP != nil &&
		slices.ContainsFunc(c.HTTP.URLs, func(u *config.URL) bool { return u.Regex.V != "" || u.Digest.V != "" })
}

// pace waits for the pause that a script's last attempt has earned. Call done after the attempt. Go has no CPU clock
// for a goroutine, so the cost includes what the process did meanwhile; that can delay a result but not change it.
func (s *Scripts) pace(ctx context.Context, script string) (done func()) {
	s.mu.Lock()
	until, paced := s.pauses[script]
	s.mu.Unlock()
	if wait := time.Until(until); wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	start, used := time.Now(), procs.CPUTime()
	return func() {
		cost := min(procs.CPUTime()-used, time.Since(start))
		if cost <= costlyAbove {
			return
		}
		pause := min(pauseFactor*cost, longestPause)
		s.mu.Lock()
		s.pauses[script] = time.Now().Add(pause)
		s.mu.Unlock()
		if !paced {
			s.log.Info("a built-in check takes much CPU time, so it may run less often than its interval",
				"script", script, "cpu", cost.Round(time.Millisecond), "pause", pause.Round(time.Millisecond),
				"remedy", "check a smaller page, or simplify the regex")
		}
	}
}
