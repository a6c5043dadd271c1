package elector

import (
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// keepFor is how long keep_if_silent keeps a pass, from the start of that attempt. Patroni renews its lock every
// loop_wait, and requires loop_wait + 2*retry_timeout <= ttl and retry_timeout >= 3 s. So the lock of a Patroni
// that dies lasts at least 6 s more, and 20 s by default. No other host is promoted before it expires.
const keepFor = 5 * time.Second

// silence is the state of a script with keep_if_silent. Such a script asks an agent, such as Patroni, about a
// service that can run without it. Attempts without an answer count as failures only from keepFor after the last pass.
type silence struct {
	until    time.Duration
	refused  bool   // an answer has contradicted the last pass
	withheld int    // attempts that have yet to count
	detail   string // of the last of them
}

// withholds records a result, and reports whether it must not count yet.
func (t *tracker) withholds(now time.Duration, ev event.ScriptResult) bool {
	switch s := &t.silence; {
	case !t.script.KeepIfSilent.V:
	case ev.ExitCode == 0:
		*s = silence{until: t.started + keepFor}
	case !ev.Unanswered:
		s.refused = true
	case !s.refused && now < s.until && t.Health() == vrrp.HealthGood:
		s.withheld++
		s.detail = event.ScriptOutcome(ev)
		return true
	}
	return false
}

func (s *silence) deadline() time.Duration {
	if s.withheld == 0 {
		return never
	}
	return s.until
}

// endSilence counts the withheld attempts, and reports whether the verdict changed.
func (t *tracker) endSilence(now time.Duration) (changed bool) {
	for range t.silence.withheld {
		changed = t.Result(now, false, t.silence.detail) || changed
	}
	t.silence = silence{}
	return changed
}
