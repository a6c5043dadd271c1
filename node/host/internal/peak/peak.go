package peak

import (
	"slices"
	"time"
)

// Window tracks the maximum of a duration over the last minute. The zero value is ready.
type Window struct {
	at    time.Duration    // start of the current bucket
	worst [7]time.Duration // newest bucket first
}

const bucket = 10 * time.Second

// Add records a value.
func (l *Window) Add(now, d time.Duration) {
	l.advance(now)
	l.worst[0] = max(l.worst[0], d)
}

// Max returns the largest value of the last 60 to 70 seconds.
func (l *Window) Max(now time.Duration) time.Duration {
	l.advance(now)
	return slices.Max(l.worst[:])
}

func (l *Window) advance(now time.Duration) {
	steps := int(min((now-l.at)/bucket, time.Duration(len(l.worst))))
	if steps <= 0 {
		return
	}
	copy(l.worst[steps:], l.worst[:len(l.worst)-steps])
	clear(l.worst[:steps])
	l.at += (now - l.at) / bucket * bucket
}
