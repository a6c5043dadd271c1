package checker

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// minDelay keeps a check with a delay of 0 from probing without pause.
const minDelay = time.Millisecond

// Validate says whether the configuration makes sense; New does not ask.
func (c Config) Validate() error {
	switch {
	case c.Told:
	case c.DelayLoop < minDelay:
		return fmt.Errorf("delay_loop %s is too short; at least %s is required", c.DelayLoop, minDelay)
	case c.Retry < 0:
		return fmt.Errorf("retry %d is negative", c.Retry)
	case c.Retry > 0 && c.DelayBeforeRetry < 0:
		return fmt.Errorf("delay_before_retry %s is negative", c.DelayBeforeRetry)
	case c.Offset < 0:
		return errors.New("the delay before the first probe is negative")
	}
	return nil
}

// phase is what a check is doing.
type phase uint8

const (
	_ phase = iota
	idle
	waiting // for the instant next
	probing // for a Result
	stopped
)

func (p phase) String() string {
	switch p {
	case idle:
		return "idle"
	case waiting:
		return "waiting"
	case probing:
		return "probing"
	case stopped:
		return "stopped"
	}
	return fmt.Sprintf("phase(%d)", uint8(p))
}

// Check is one check of one real server. It is not for several goroutines. A director may have tens
// of thousands, so it is kept small.
type Check struct {
	delayLoop, delayBeforeRetry time.Duration
	offset                      time.Duration // Config.Offset
	next                        time.Duration // start of the next attempt, while waiting
	weight                      Weight
	actions                     []Action
	retry                       int32
	failures                    int32 // failed attempts of this round
	phase                       phase
	told                        bool // Config.Told
	up                          bool
	ran                         bool // an attempt has been answered
	fresh                       bool // a round has ended since it began last
}

// New returns a check that waits for Start. It is up at once unless cfg.Alpha; see also
// Config.Before. Delays below a millisecond count as one.
func New(cfg Config) *Check {
	c := &Check{}
	c.Init(cfg)
	return c
}

// Init makes a check what New returns.
func (c *Check) Init(cfg Config) {
	*c = Check{delayLoop: max(cfg.DelayLoop, minDelay), delayBeforeRetry: max(cfg.DelayBeforeRetry, minDelay),
		offset: max(cfg.Offset, 0), retry: int32(min(cfg.Retry, math.MaxInt32)), told: cfg.Told, phase: idle,
		up: !cfg.Alpha}
	if cfg.Before.Up {
		c.up, c.weight, c.ran = true, cfg.Before.Weight, true
	}
}

// Up reports whether the server counts as up.
func (c *Check) Up() bool { return c.up }

// Opinion is what the check says of its real server now.
func (c *Check) Opinion() Opinion { return Opinion{Up: c.up, Weight: c.weight} }

// Offset is Config.Offset.
func (c *Check) Offset() time.Duration { return c.offset }

// Ran reports whether an attempt has been answered, so that Up is a verdict and not where the check
// began.
func (c *Check) Ran() bool { return c.ran }

// Fresh reports whether a round has ended since the last Start or Resume, so that Up is what this
// check itself has found out.
func (c *Check) Fresh() bool { return c.fresh }

// Step takes one event. Events that do not fit (a Result nobody asked for, a second Start, anything
// after Stop) change nothing.
func (c *Check) Step(now time.Duration, ev Event) {
	if c.phase == stopped {
		return
	}
	switch ev := ev.(type) {
	case Start:
		if c.phase == idle && c.told {
			c.phase = probing
		} else if c.phase == idle {
			c.wait(now, c.offset)
		}
	case Result:
		if c.phase == probing {
			c.result(now, ev)
		}
	case Pause:
		c.phase, c.failures, c.fresh, c.actions = idle, 0, false, nil
	case Resume:
		if c.phase == idle && !c.told {
			c.up, c.weight, c.ran = ev.Up, ev.Weight, true
			c.wait(now, ev.Offset)
		}
	case Stop:
		c.phase = stopped
		c.actions = nil
		return
	case Tick:
	}
	if c.phase == waiting && now >= c.next {
		c.phase = probing
		c.actions = append(c.actions, Probe{})
	}
}

// Ready returns what to do now, in order, and forgets it.
func (c *Check) Ready() []Action {
	a := c.actions
	c.actions = nil
	return a
}

// Deadline returns the instant at which a Tick is wanted; false while a Result, a Start or nothing
// more is.
func (c *Check) Deadline() (time.Duration, bool) { return c.next, c.phase == waiting }

// Hasten moves the next attempt forward to an instant, if the check is waiting for a later one.
func (c *Check) Hasten(to time.Duration) {
	if c.phase == waiting {
		c.next = min(c.next, to)
	}
}

// String returns the state, for example "up, probing, 2 failed".
func (c *Check) String() string {
	s := "down"
	if c.up {
		s = "up"
	}
	s += ", " + c.phase.String()
	if c.phase == waiting {
		s += " until " + c.next.String()
	}
	if c.failures > 0 {
		s += fmt.Sprintf(", %d failed", c.failures)
	}
	return s
}

// wait for the next attempt. It is up to a fiftieth of the delay early, at an instant that many
// checks share: to wake up for one costs more than the check.
func (c *Check) wait(now, delay time.Duration) {
	grid := time.Second / 4
	for grid > delay/50 {
		grid /= 2
	}
	next := now + delay
	c.phase, c.next = waiting, next-next%max(grid, 1)
}

func (c *Check) result(now time.Duration, r Result) {
	if r.Silent {
		c.failures = 0
		c.wait(now, c.delayLoop)
		return
	}
	// The first attempt has no retries (keepalived 2.2.7, measured; with and without alpha), unless
	// the server was in service before.
	retries := c.retry
	if !c.ran {
		retries = 0
	}
	c.ran = true
	if c.told {
		c.verdict(r.OK, r)
		return
	}
	if r.OK {
		c.failures = 0
		c.verdict(true, r)
		c.wait(now, c.delayLoop)
		return
	}
	c.failures++
	if c.failures <= retries {
		c.wait(now, c.delayBeforeRetry)
		return
	}
	c.verdict(false, r)
	c.failures = 0
	c.wait(now, c.delayLoop)
}

func (c *Check) verdict(up bool, r Result) {
	c.fresh = true
	weight := c.weight // of a server that is down nobody asks
	if up {
		weight = r.Weight
	}
	if c.up == up && c.weight == weight {
		return
	}
	c.actions = append(c.actions, Verdict{Up: up, Weight: weight, Weighed: c.up == up,
		Failures: int(c.failures), Detail: r.Detail})
	c.up, c.weight = up, weight
}
