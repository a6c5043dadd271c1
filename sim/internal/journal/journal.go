package journal

import (
	"fmt"
	"strings"
	"time"

	"quorate/node"
	"quorate/sim/internal/sched"
)

// Event is one entry of the journal.
type Event struct {
	At   time.Duration
	Host string // empty if the event concerns no single host
	Kind Kind
	// Entry is set for Report and Notify.
	Entry node.Entry
	Text  string
}

// Kind is the type of an Event.
type Kind uint8

// The zero Kind is invalid.
const (
	_         Kind = iota
	Report         // a director's journal entry: transitions, rejects, scripts
	Kernel         // a change to a kernel, written as the equivalent shell command
	Client         // what a client saw
	Owners         // several kernels hold a VIP, or no longer do
	Violation      // an invariant is broken
	Notify         // a notify script would have run
	Store          // the replicated store: leader changes and push results
)

func (k Kind) String() string {
	names := [...]string{Report: "report", Kernel: "kernel", Client: "client", Owners: "owners",
		Violation: "violation", Notify: "notify", Store: "store"}
	if k > 0 && int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("EventKind(%d)", uint8(k))
}

// Shown reports whether the run verb prints the event. The others only count for expectations and
// the fingerprint.
func (e Event) Shown() bool {
	return e.Kind != Notify && (e.Kind != Report || e.Entry.Event != "config.applied")
}

// String formats the event as a line of a golden file.
func (e Event) String() string {
	host := e.Host
	if host == "" {
		host = "-"
	}
	return fmt.Sprintf("%-9s %-3s %s", sched.Stamp(e.At), host, e.Text)
}

// Log collects events.
type Log struct {
	sched  *sched.Scheduler
	events []Event
}

// New returns an empty log that takes its time stamps from s.
func New(s *sched.Scheduler) *Log { return &Log{sched: s} }

// Events returns all events so far, in order.
func (l *Log) Events() []Event { return l.events }

// Note records an event that has only a text.
func (l *Log) Note(host string, kind Kind, text string) {
	l.Record(Event{Host: host, Kind: kind, Text: text})
}

// Report records an entry of a director's own journal.
func (l *Log) Report(host string, en node.Entry) {
	l.Record(Event{Host: host, Kind: Report, Entry: en, Text: reportText(en)})
}

// Record adds an event at the current time.
func (l *Log) Record(e Event) {
	e.At = l.sched.Now()
	l.events = append(l.events, e)
	l.sched.Trace.String(e.Host)
	l.sched.Trace.Uint64(uint64(e.Kind))
	if e.Kind != Report {
		l.sched.Trace.String(e.Text)
		return
	}
	// A report's wording is left out, so that rewording a message keeps the fingerprint.
	for _, s := range []string{e.Entry.Instance, string(e.Entry.Event), e.Entry.From, e.Entry.To,
		e.Entry.Reason} {
		l.sched.Trace.String(s)
		l.sched.Trace.Uint64(uint64(len(s)))
	}
}

func reportText(en node.Entry) string {
	var b strings.Builder
	if en.Instance != "" {
		b.WriteString(en.Instance + " ")
	}
	if en.From != "" {
		fmt.Fprintf(&b, "%s→%s", en.From, en.To)
	} else {
		b.WriteString(string(en.Event))
	}
	if en.Reason != "" {
		b.WriteString(" reason=" + en.Reason)
	}
	if en.Detail != "" {
		b.WriteString(": " + en.Detail)
	}
	return b.String()
}
