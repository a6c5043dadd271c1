package sim

import (
	"time"

	"quorate/config"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/journal"
	"quorate/sim/internal/timeline"
	"quorate/sim/scenario"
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
	EventOwners    = journal.Owners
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
	Bar        = timeline.Bar
	Strip      = timeline.Strip
	Moment     = timeline.Moment
	Fault      = timeline.Fault
	Verdict    = timeline.Verdict
	ServerLane = timeline.ServerLane
	StoreLanes = timeline.StoreLanes
	TableSpans = timeline.TableSpans
)

// Out marks a period in which a real server is not in the IPVS table.
const Out = timeline.Out

// MakeBar builds the bar of a VIP from its changes of owner.
func MakeBar(vip string, end time.Duration, each func(func(at time.Duration, held []string))) Bar {
	return timeline.MakeBar(vip, end, each)
}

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

// Names that earlier releases exported from this package.

// Deprecated: Use [scenario.Directive].
type Directive = scenario.Directive

// Deprecated: Use [scenario.FailedError].
type FailedError = scenario.FailedError

// Deprecated: Use [scenario.IGMP].
type IGMP = scenario.IGMP

// Deprecated: Use [scenario.Mistake].
type Mistake = scenario.Mistake

// Deprecated: Use [scenario.File].
type Scenario = scenario.File

// Deprecated: Use [scenario.ErrExpect].
var ErrExpect = scenario.ErrExpect

// Deprecated: Use [scenario.Explain].
func Explain(f *scenario.File) (string, error) {
	return scenario.Explain(f)
}

// Deprecated: Use [scenario.Language.Help].
func Help() string {
	return new(scenario.Language).Help()
}

// Deprecated: Use [scenario.Parse].
func ParseScenario(name, text string) (*scenario.File, error) {
	return scenario.Parse(name, text)
}

// Deprecated: Use [scenario.Shrink].
func Shrink(text string, fails func(text string) error) string {
	return scenario.Shrink(text, fails)
}
