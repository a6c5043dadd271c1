package vrrpworker

import (
	"time"

	"quorate/node"
	"quorate/node/host/clock"
)

// wallClock is the offset from the monotonic to the wall clock, as last given to the machine.
type wallClock struct{ offset time.Duration }

func (*wallClock) read() (now, unix time.Duration) {
	return clock.Instant(), time.Duration(time.Now().UnixNano())
}

// moved reports whether the wall clock was set or has drifted by more than a millisecond.
func (w *wallClock) moved() bool {
	now, unix := w.read()
	return (unix - now - w.offset).Abs() > time.Millisecond
}

// event updates the offset and returns it for the machine.
func (w *wallClock) event() node.WallClock {
	now, unix := w.read()
	w.offset = unix - now
	return node.WallClock{Unix: unix}
}
