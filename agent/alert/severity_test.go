package alert

import (
	"slices"
	"testing"
	"time"

	"quorate/api/health"
	"quorate/config"
	"quorate/internal/rules/problem"
)

// A problem's verdict can change from one status to the next. The loss of an owner is critical until the backup
// has taken over. No sequence of verdicts may delay the alert, or make it critical on the strength of one status.
func TestChangingSeverityDelaysNoAlert(t *testing.T) {
	const seconds = 10 // bit n of a pattern says whether the verdict is critical in second n; the last one stays
	for name, c := range map[string]struct {
		code           problem.Code
		silent, within time.Duration
	}{
		"a member that has just fallen silent": {problem.Unreachable, 3 * time.Second, 5 * time.Second},
		"a problem that a status shows":        {problem.Unreached, 0, Hold + Gather + time.Second},
	} {
		for pattern := range 1 << seconds {
			s := &sender{m: New(0, nil), now: time.Minute}
			s.m.Step(s.now, Role{Sends: true, Silent: c.silent})
			s.sees(t, "node d1\ninst d1 VI_1 MASTER\naway d2 err=gone")
			at := slices.IndexFunc(s.status.Problems, func(p health.Problem) bool { return p.Code == problem.Unreachable })
			s.status.Problems[at].Code = c.code
			var sent []Alert
			for second := range int(c.within / time.Second) {
				bit := pattern >> min(second, seconds-1) & 1
				s.status.Problems[at].Verdict = []health.Verdict{health.Degraded, health.Critical}[bit]
				sent = append(sent, s.alerts(time.Second)...)
			}
			sent = slices.DeleteFunc(sent, func(a Alert) bool { return a.Kind != Problem })
			once, stays := pattern&(pattern-1) == 0, pattern>>2 == 1<<(seconds-2)-1
			switch {
			case len(sent) != 1 || sent[0].Times > 1:
				t.Fatalf("%s, verdicts %010b: sent %+v within %v, want one alert", name, pattern, sent, c.within)
			case once && sent[0].Severity != config.SeverityWarning:
				t.Fatalf("%s, verdicts %010b: the alert is %s", name, pattern, sent[0].Severity)
			case stays && c.silent == 0 && sent[0].Severity != config.SeverityCritical:
				t.Fatalf("%s, verdicts %010b: a problem that stays critical is sent as %s", name, pattern, sent[0].Severity)
			}
		}
	}
}
