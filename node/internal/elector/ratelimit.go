package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/vrrp"
)

// subject is what a report is about. Forged packets can have any number of senders.
type subject struct {
	kind  string
	where string // interface or instance
	vrid  uint8
	note  vrrp.NoteKind
	why   vrrp.RejectReason
	src   netip.Addr
	mac   [6]byte
}

// withoutSender returns the part of a subject that no sender can choose.
func (s subject) withoutSender() subject {
	s.src, s.mac = netip.Addr{}, [6]byte{}
	return s
}

const (
	reportEvery   = time.Minute // for the same subject
	reportSenders = 8           // in that time, for subjects that differ only in their sender
	reportRows    = 256         // in total
)

// rateLimit keeps repeated reports and forged packets from filling the log. Its callers also keep
// counters.
type rateLimit struct{ rows []limitedReport }

type limitedReport struct {
	subject
	at    time.Duration
	quiet int // suppressed since then
}

// allows reports whether to log now. more is a suffix for the message.
func (t *rateLimit) allows(now time.Duration, s subject) (more string, ok bool) {
	for k := range t.rows {
		r := &t.rows[k]
		if r.subject != s {
			continue
		}
		if now-r.at < reportEvery {
			r.quiet++
			return "", false
		}
		if r.quiet > 0 {
			more = fmt.Sprintf(" (and %d more in the last %v)", r.quiet, (now - r.at).Round(time.Second))
		}
		r.quiet, r.at = 0, now
		return more, true
	}
	n := 0
	for _, r := range t.rows {
		if r.withoutSender() == s.withoutSender() && now-r.at < reportEvery {
			n++
		}
	}
	if n >= reportSenders {
		return "", false
	}
	if n == reportSenders-1 && s != s.withoutSender() {
		more = " (for the next minute, further senders of such packets are counted but not logged)"
	}
	if len(t.rows) >= reportRows {
		t.rows = slices.DeleteFunc(t.rows, func(r limitedReport) bool { return now-r.at > reportEvery })
	}
	if len(t.rows) >= reportRows {
		return "", false
	}
	t.rows = append(t.rows, limitedReport{subject: s, at: now})
	return more, true
}
