package clock

import (
	"context"
	"time"

	"quorate/internal/base/pulse"
)

// Every is pulse.Every with an Alarm, which does not wake the runtime's monitor thread.
func Every(ctx context.Context, d time.Duration, f func()) {
	a, err := NewAlarm()
	if err != nil {
		pulse.Every(ctx, d, f)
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
