package sim

import (
	"time"

	"quorate/config"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/timeline"
)

// Exported names whose definitions are in internal packages.

// The journal of a run.
type (
	Event     = journal.Event
	EventKind = journal.Kind
)

// The kinds of an Event.
const (
	EventReport    = journal.Report
	EventKernel    = journal.Kernel
	EventClient    = journal.Client
	EventViolation = journal.Violation
	EventNotify    = journal.Notify
	EventStore     = journal.Store
)

// A run as spans of time, for reports and pictures.
type (
	Timeline   = timeline.Timeline
	Span       = timeline.Span
	Lane       = timeline.Lane
	Track      = timeline.Track
	Strip      = timeline.Strip
	Moment     = timeline.Moment
	Fault      = timeline.Fault
	Verdict    = timeline.Verdict
	ServerLane = timeline.ServerLane
	StoreLanes = timeline.StoreLanes
)

// Out marks a period in which a real server is not in the IPVS table.
const Out = timeline.Out

// Gaps returns the periods between from and to that no span covers. The spans must be sorted.
func Gaps(spans []Span, from, to time.Duration) []Span { return timeline.Gaps(spans, from, to) }

// MasterDown is an instance's longest master-down interval.
func MasterDown(i *config.Instance) time.Duration { return invariant.MasterDown(i) }

// MasterDownAt is the master-down interval at an effective priority.
func MasterDownAt(i *config.Instance, priority int) time.Duration {
	return invariant.MasterDownAt(i, priority)
}

// CheckTime is the longest time that a health check needs to notice a change.
func CheckTime(c *config.Check) time.Duration { return invariant.CheckTime(c) }

// OverTCP reports whether a type of health check is simulated, and connects to its server.
func OverTCP(kind string) bool { return invariant.OverTCP(kind) }
