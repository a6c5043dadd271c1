package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// Facts are the values behind the Detail of a Transition, Note or RejectError. Programs read these, never
// the Detail. A field that does not apply is zero.
type Facts struct {
	// Peer is the other router: the previous MASTER at a takeover, the next one on stepping down, or the
	// sender of an advert.
	Peer netip.Addr `json:"peer,omitzero"`
	// Ours is this router's priority. Theirs is Peer's, or the previous one for a change of priority.
	Ours   uint8 `json:"ours,omitempty"`
	Theirs uint8 `json:"theirs,omitempty"`
	// Lasted is how long a preemption waited, or how long this router was stalled.
	Lasted time.Duration `json:"lasted_ns,omitempty"`
	Case   Case          `json:"case,omitempty"`
	// Got and Want are the advert's value that failed a check, and the expected one.
	Got  string `json:"got,omitempty"`
	Want string `json:"want,omitempty"`
}

// Case distinguishes events that share a Reason, NoteKind or RejectReason.
type Case string

// Cases of this package.
const (
	CaseNoPing    Case = "no-ping"   // a takeover because the MASTER's host stopped answering pings
	CaseUnheard   Case = "unheard"   // a step down for a MASTER that confirms its state but is not heard
	CaseWaiting   Case = "waiting"   // the owner yielded to a router that waits for its lease
	CaseDiscarded Case = "discarded" // a BACKUP ignored a lower priority
	CaseAnswered  Case = "answered"  // a MASTER answered priority 0
	CasePassword  Case = "password"  // the password is wrong
	CaseAH        Case = "ah"        // the authentication header is wrong or unexpected
	CaseNoAH      Case = "no-ah"     // the authentication header is missing
	CaseMulticast Case = "multicast" // a unicast instance received a multicast advert
	CaseUnlisted  Case = "unlisted"  // the sender is not a unicast peer
)

// rejectAs is reject with a Case.
func rejectAs(r RejectReason, c Case, format string, args ...any) error {
	return &RejectError{Reason: r, Detail: fmt.Sprintf(format, args...), Facts: Facts{Case: c}}
}

// mismatch is reject for a value of the advert that differs from this router's.
func mismatch(r RejectReason, got, want any, format string, args ...any) error {
	return &RejectError{Reason: r, Detail: fmt.Sprintf(format, args...),
		Facts: Facts{Got: fmt.Sprint(got), Want: fmt.Sprint(want)}}
}
