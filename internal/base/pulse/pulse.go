package pulse

import (
	"context"
	"time"
)

// Next is how long it is until the wall clock comes to a whole multiple of d.
func Next(d time.Duration) time.Duration { return next(time.Now(), d) }

func next(now time.Time, d time.Duration) time.Duration {
	wait := d - time.Duration(now.UnixNano())%d
	if wait < d/100 { // a timer that rings a little early does not ring twice
		wait += d
	}
	return wait
}

// Sleep waits for d, and reports whether ctx still lives: if it ends before, so does Sleep.
func Sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return ctx.Err() == nil
	}
}

// Every calls f whenever the wall clock comes to a whole multiple of d, until ctx ends.
func Every(ctx context.Context, d time.Duration, f func()) {
	for Sleep(ctx, Next(d)) {
		f()
	}
}
