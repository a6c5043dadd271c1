package alert

import (
	"time"

	"quorate/api/health"
	"quorate/config"
	"quorate/node"
)

// Kind is what an alert is about. It decides whom keepalived's words have told of it.
type Kind string

// Kinds of alerts.
const (
	Moved   Kind = "moved"   // the addresses of an instance have another owner, which has no end
	Server  Kind = "server"  // a real server
	Service Kind = "service" // a virtual_server
	Problem Kind = "problem" // anything else that clusterctl status tells
	Test    Kind = "test"    // clusterctl notify test
)

// Alert is one thing that people are told of.
type Alert struct {
	Key      string `json:"key"` // the same on all directors, as long as it is the same thing
	Kind     Kind   `json:"kind"`
	Subject  string `json:"subject"`          // an instance, a service, a director
	Server   string `json:"server,omitempty"` // a real server of the service Subject
	On       string `json:"on,omitempty"`     // the director that says so of itself
	Severity string `json:"severity"`         // info, warning or critical
	// Code names the type of a problem for routing: see docs/reference/problems.md.
	Code string `json:"code,omitempty"`
	// Problem repeats the Key of a problem. Releases 0.9.0 to 0.12.0 recognize their open alerts by it.
	Problem string `json:"problem,omitempty"`
	// Cause lists the possible reasons of a move, separated by commas.
	Cause string `json:"cause,omitempty"`
	// Name and What are a sentence. What is the same for several, and in the past tense, so that it
	// may stand behind all their names.
	Name    string    `json:"name,omitempty"`
	What    string    `json:"what"`
	Because string    `json:"because,omitempty"`
	Todo    string    `json:"todo,omitempty"` // the next command
	Since   time.Time `json:"since"`
	Over    bool      `json:"over,omitempty"`
	// Times is how often it has changed since the last message, if more than once.
	Times int `json:"times,omitempty"`
}

// Text is what has happened, or is over.
func (a Alert) Text() string {
	switch {
	case a.Name == "":
		return a.What
	case a.Kind == Problem:
		return a.Name + ": " + a.What
	}
	return a.Name + " " + a.What
}

// Told says up to which state people know of a thing.
type Told struct {
	Alert Alert     `json:"alert"`
	State string    `json:"state"`           // the owner, or the severity; empty: all is well
	At    time.Time `json:"at"`              // when it came to that
	Count int       `json:"count,omitempty"` // of messages about it that came shortly after each other
	// Backlog is nil if every receiver has the alert. The machine ignores it.
	Backlog *Backlog `json:"backlog,omitempty"`
	// SplitUntil is the time up to which the split brains of an instance have been reported.
	SplitUntil time.Time `json:"split_until,omitzero"`
}

// Backlog says which receivers still lack an alert.
type Backlog struct {
	Pending []string `json:"pending"` // IDs of the receivers
	// Opening is the alert that this one resolves, if some receivers lack that too.
	Opening *Undelivered `json:"opening,omitempty"`
}

// Undelivered is an alert and the receivers that do not have it yet.
type Undelivered struct {
	Alert   Alert    `json:"alert"`
	Pending []string `json:"pending"`
}

// Event is an input.
type Event interface{ event() }

type (
	// Entry is something that has happened on a director.
	Entry struct{ node.Entry }
	// Looked is what the cluster looks like; nil: that cannot be said.
	Looked struct{ Status *health.Status }
	// Heard is what another director has told people.
	Heard struct{ List []Told }
	// Role says whether this director is the one to send.
	Role struct {
		Sends bool
		// Silent is for how long a member has not answered; 0 if all do.
		Silent time.Duration
	}
	// Delivered says that somebody has a message, or that nobody will. With Back it was not sent,
	// and is left to whoever sends now.
	Delivered struct {
		ID   int
		Back bool
	}
	// Tick says only that time has passed.
	Tick struct{}
)

func (Entry) event()     {}
func (Looked) event()    {}
func (Heard) event()     {}
func (Role) event()      {}
func (Delivered) event() {}
func (Tick) event()      {}

// Action is something to do.
type Action interface{ action() }

type (
	// Look asks for the status of the cluster.
	Look struct{}
	// Send is a message to people.
	Send struct {
		ID     int
		Alerts []Alert
	}
	// Tell is for the other directors, and to be kept for the next process here.
	Tell struct{ List []Told }
	// Repeat lists the open alerts, sorted by key, for receivers that forget an alert unless it is
	// sent again. It needs no Delivered. Lifetime is the Message.Lifetime until the next Repeat.
	Repeat struct {
		Alerts   []Alert
		Lifetime time.Duration
	}
)

func (Look) action()   {}
func (Send) action()   {}
func (Tell) action()   {}
func (Repeat) action() {}

// severityOf translates the verdict of a problem.
func severityOf(v health.Verdict) string {
	switch v {
	case health.Critical:
		return config.SeverityCritical
	case health.Degraded:
		return config.SeverityWarning
	}
	return config.SeverityInfo
}
