package clock

import (
	"context"
	"time"

	"quorate/internal/pulse"
)

// Every calls f whenever the wall clock comes to a whole multiple of d, until ctx ends. Unlike a Go
// timer, it does not wake the runtime's monitor thread.
func Every(ctx context.Context, d time.Duration, f func()) {
	a, err := NewAlarm()
	if err != nil {
		for pulse.Sleep(ctx, pulse.Next(d)) {
			f()
		}
		return
	}
	defer a.Close()
	for a.SetPulse(d); ; {
		select {
		case <-ctx.Done():
			return
		case <-a.C:
		}
		if a.Rang() {
			f()
			a.SetPulse(d)
		}
	}
}
