package heal

import (
	"time"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/node"
	"quorate/node/directors"
)

// Report is the part of a director's status that matters here.
type Report struct {
	directors.One
	Time time.Time // by its own clock, like all times in the report
	// Generation is the configuration that all its workers run. It is 0 if they differ, or if one is not alive.
	Generation int64
	Probes     []fitness.Probe
}

// Event is an input of the Machine.
type Event interface{ event() }

// Look has this director's current state.
type Look struct {
	Own     Report
	Members []string // the other directors
	Orders  []node.VIPOrder
}

// Heard is another director's answer to an Ask.
type Heard struct {
	Report
	AskedAt time.Duration
}

// candidate returns what forecast.Judge needs of a director.
func (h Heard) candidate(orders []node.VIPOrder) forecast.Director {
	d := h.status()
	d.Conditions, d.Crashing, d.Orders = h.Conditions, h.Crashing, orders
	return d
}

// Alarm is another director's Raise.
type Alarm struct{}

// Tested answers a Test, with one verdict for each test, or with none after an error.
type Tested struct{ Verdicts []fitness.Verdict }

func (Look) event()   {}
func (Heard) event()  {}
func (Alarm) event()  {}
func (Tested) event() {}

// Action is an output of the Machine.
type Action interface{ action() }

// Ask requests the status of each other director, unless an earlier request is still open.
type Ask struct{}

// Raise sends an Alarm to the other directors.
type Raise struct{}

// Test asks the checker worker for verdicts. It must be answered with Tested.
type Test struct{ List []fitness.Test }

// Write replaces the stored overrides if they are still Old. A failure needs no answer.
type Write struct {
	Old, New []node.VIPOrder
	// Urgent lets new failovers take effect before they are stored. A lossy link can cost a pair its quorum, and a lost
	// route its etcd. It is set only if New adds to Old, and every director has just answered.
	Urgent bool
}

// Repair is an event for this director's elector.
type Repair struct{ node.Misdelivered }

func (Ask) action()    {}
func (Raise) action()  {}
func (Test) action()   {}
func (Write) action()  {}
func (Repair) action() {}
