package announce

import (
	"slices"
	"time"

	"quorate/config"
)

// Verdict is the latest conclusion of a vrrp_script that the bgp block tracks.
type Verdict struct {
	Script string `json:"script"`
	Passes bool   `json:"passes"`
	Detail string `json:"detail,omitempty"` // why it fails
	// Until is when the next result is overdue. Both workers use the host's time since boot.
	Until time.Duration `json:"until"`
}

// VerdictLifetime is how long a script's result counts. It covers the next run, and a restart of the vrrp worker.
func VerdictLifetime(s *config.Script) time.Duration {
	return s.Interval.V + s.Timeout.V + OrphanedAfter
}

// judgeScripts returns CheckFailed, CheckStale, Starting or Active, and names the script responsible in r.
//
// A missing verdict changes nothing until it is overdue. The workers start, and apply a configuration, at
// different times.
func (a *Announcer) judgeScripts(r *route) State {
	var missing, stale *config.Script
	for _, s := range r.scripts {
		switch k := slices.IndexFunc(a.verdicts, func(v Verdict) bool { return v.Script == s.Name }); {
		case k < 0:
			missing = s
		case !a.verdicts[k].Passes:
			r.Script, r.Detail, r.judgedAt = s.Name, a.verdicts[k].Detail, a.now
			return CheckFailed
		case a.now >= a.verdicts[k].Until:
			stale = s
		}
	}
	switch {
	case missing == nil:
		r.judgedAt = a.now
	case r.State == CheckFailed, r.State == CheckStale:
		return r.State
	case a.now >= r.judgedAt+VerdictLifetime(missing):
		stale = missing
	}
	r.Script, r.Detail = "", ""
	switch {
	case stale != nil:
		r.Script = stale.Name
		return CheckStale
	case missing != nil && r.Unproven:
		return Starting
	}
	r.Unproven = false
	return Active
}
