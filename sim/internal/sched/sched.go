package sched

import (
	"fmt"
	"time"

	"quorate/sim/wire"
)

// MaxSteps is how many steps a state machine may take on one event before it counts as looping.
const MaxSteps = 10_000

// More than windowTasks tasks within one window are a feedback loop.
const (
	windowTasks = 1 << 20
	window      = time.Second
)

// Kind is the type of a task. Its value is part of the fingerprint.
type Kind uint8

// Frames and timers are by far the most frequent tasks, so they need no closure.
const (
	_ Kind = iota
	kindFrame
	DaemonTimer // the deadline of a daemon's state machine
	kindFunc
	RaftTimer // the deadline of a raft member
)

// Port receives frames.
type Port interface {
	Host() string
	Receive(frame []byte)
}

// Timer is a deadline that can be moved. A deadline that was replaced is not part of the fingerprint.
type Timer struct {
	Kind Kind
	Host string
	Fire func()
	gen  uint64
}

// Stop cancels the pending deadline.
func (t *Timer) Stop() { t.gen++ }

// Reuse cancels the pending deadline and hands the timer to a new owner. A deadline of the previous
// owner may still fire, as a spurious wake-up.
func (t *Timer) Reuse() { t.gen = 0 }

type task struct {
	at    time.Duration
	kind  Kind
	port  Port
	frame []byte
	timer *Timer
	gen   uint64 // of timer
	run   func()
}

func (t *task) describe() string {
	switch t.kind {
	case kindFrame:
		return "a frame to " + t.port.Host()
	case DaemonTimer:
		return "a timer on " + t.timer.Host
	case RaftTimer:
		return "a store tick on " + t.timer.Host
	}
	return "a simulator task"
}

// Scheduler runs tasks in the order of virtual time.
type Scheduler struct {
	// Trace is the fingerprint of the run. The journal adds its events to it.
	Trace wire.Hash

	now   time.Duration
	queue queue
	tasks uint64

	storm    string
	onStorm  func(violation string)
	windowAt time.Duration // start of the current window
	inWindow int
}

// New returns a scheduler at time zero. With shuffle, the seed decides the order of simultaneous
// tasks. onStorm is called once, when a feedback loop ends the run.
func New(seed uint64, shuffle bool, onStorm func(violation string)) *Scheduler {
	return &Scheduler{Trace: wire.NewHash(), queue: queue{shuffle: shuffle, seed: seed}, onStorm: onStorm}
}

// Now is the time since the run began.
func (s *Scheduler) Now() time.Duration { return s.now }

// Tasks is the number of tasks that have run.
func (s *Scheduler) Tasks() uint64 { return s.tasks }

// After calls f after d.
func (s *Scheduler) After(d time.Duration, f func()) {
	s.queue.push(task{at: s.now + d, kind: kindFunc, run: f})
}

// Alarm is a deadline whose function is given when it is set. Unlike with a Timer, a deadline that was
// replaced still counts as a task.
type Alarm struct{ gen uint64 }

// Stop cancels the pending deadline.
func (a *Alarm) Stop() { a.gen++ }

// SetAlarm replaces the deadline of an alarm. A deadline in the past is due now.
func (s *Scheduler) SetAlarm(a *Alarm, at time.Duration, f func()) {
	a.gen++
	gen := a.gen
	s.After(max(at-s.now, 0), func() {
		if a.gen == gen {
			f()
		}
	})
}

// Deliver hands a frame to a port after d.
func (s *Scheduler) Deliver(d time.Duration, to Port, frame []byte) {
	s.queue.push(task{at: s.now + d, kind: kindFrame, port: to, frame: frame})
}

// Set replaces the deadline of a timer.
func (s *Scheduler) Set(t *Timer, at time.Duration) {
	t.gen++
	s.queue.push(task{at: at, kind: t.Kind, timer: t, gen: t.gen})
}

// Run runs the tasks that are due by until, and advances the time to it.
func (s *Scheduler) Run(until time.Duration) {
	for s.storm == "" {
		t, ok := s.queue.pop(until)
		if !ok {
			break
		}
		if t.at-s.windowAt > window {
			s.windowAt, s.inWindow = t.at, 0
		} else if s.inWindow++; s.inWindow > windowTasks {
			s.RaiseStorm("%d events within %s (the last was %s)", s.inWindow, Seconds(t.at-s.windowAt), t.describe())
		}
		s.now = t.at
		if t.timer == nil || t.timer.gen == t.gen {
			s.perform(&t)
		}
	}
	s.now = max(s.now, until)
}

func (s *Scheduler) perform(t *task) {
	s.tasks++
	s.Trace.Uint64(uint64(t.at))
	s.Trace.Uint64(uint64(t.kind))
	switch t.kind {
	case kindFrame:
		s.Trace.String(t.port.Host())
		s.Trace.Bytes(t.frame)
		t.port.Receive(t.frame)
	case kindFunc:
		t.run()
	default:
		t.timer.Fire()
	}
}

// RaiseStorm ends the run because of a feedback loop, after which no result would be meaningful.
func (s *Scheduler) RaiseStorm(format string, args ...any) {
	if s.storm == "" {
		s.storm = "L2 VIOLATED: " + fmt.Sprintf(format, args...) + ". The simulation was stopped, because " +
			"it is in a feedback loop"
		s.onStorm(s.storm)
	}
}

// Storm describes the feedback loop that ended the run, or is empty.
func (s *Scheduler) Storm() string { return s.storm }

// Stamp formats an instant. It truncates to milliseconds, so nothing appears later than it was.
func Stamp(d time.Duration) string {
	ms := d.Milliseconds()
	return fmt.Sprintf("+%d.%03d", ms/1000, ms%1000)
}

// Seconds formats a duration, truncated to milliseconds.
func Seconds(d time.Duration) string {
	return fmt.Sprintf("%d.%03ds", d.Milliseconds()/1000, d.Milliseconds()%1000)
}
