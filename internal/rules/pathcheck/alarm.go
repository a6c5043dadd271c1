package pathcheck

import (
	"time"

	"quorate/internal/rules/clients"
)

const (
	// A crowd that has failed for banCheckAfter starts one run of the host checks, whatever that costs.
	banCheckAfter = lasting / 2
	// alarmAtLatest limits how long an alarm waits for that run.
	alarmAtLatest = 2 * lasting
)

func crowdFailsFor(f clients.Failure, d time.Duration) bool {
	return f.Need == clients.Connect && f.Known >= clients.Crowd && f.KnownLast-f.KnownSince >= d
}

// mayBeBan reports whether a crowd fails, and the last host checks are too old to show whether the firewall bans it.
func (m *Machine) mayBeBan(f clients.Failure) bool {
	return m.site.examines() && crowdFailsFor(f, banCheckAfter) && m.host.examinedAt < f.KnownSince+banCheckAfter
}

// isAlarm reports whether a failure is that of a crowd, which needs no second witness to be reported as critical.
func (m *Machine) isAlarm(f clients.Failure) bool {
	return crowdFailsFor(f, lasting) && !m.mayBeBan(f) || crowdFailsFor(f, alarmAtLatest)
}
