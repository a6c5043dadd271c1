package sim

import (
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
