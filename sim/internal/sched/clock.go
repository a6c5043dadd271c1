package sched

import (
	"time"
)

// Clock is a host's monotonic clock. It read mono at the simulated time world, and has run ppm
// parts per million fast since then. It is stopped while world is in the future.
type Clock struct {
	world, mono time.Duration
	ppm         int64
}

const million = 1_000_000

// NewClock returns a clock that reads origin at time zero.
func NewClock(origin time.Duration) Clock { return Clock{mono: origin} }

// SetDrift changes the clock's speed without a jump. A stopped clock starts again.
func (c *Clock) SetDrift(now time.Duration, ppm int64) { *c = Clock{now, c.At(now), ppm} }

// Stop stops the clock for d.
func (c *Clock) Stop(now, d time.Duration) { *c = Clock{now + d, c.At(now), c.ppm} }

// Start restarts a stopped clock.
func (c *Clock) Start(now time.Duration) { c.SetDrift(now, c.ppm) }

// At returns the clock's reading at a simulated time.
func (c Clock) At(world time.Duration) time.Duration {
	d := int64(max(world-c.world, 0))
	// Multiply in two parts, because nanoseconds times ppm would overflow within a day.
	return c.mono + time.Duration(d+d/million*c.ppm+d%million*c.ppm/million)
}

// When returns the first simulated time at which the clock reads at least mono.
func (c Clock) When(mono time.Duration) time.Duration {
	if mono <= c.mono {
		return c.world
	}
	d := int64(mono - c.mono)
	rate := million + c.ppm
	world := c.world + time.Duration(d/rate*million+d%rate*million/rate)
	// Correct the rounding error of the divisions, which is at most a few nanoseconds.
	for c.At(world) < mono {
		world++
	}
	for c.At(world-1) >= mono {
		world--
	}
	return world
}
