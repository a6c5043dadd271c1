package api

import (
	"testing"

	"quorate/node"
	"quorate/node/doctor"
)

// Who reads what clusterctl doctor has found is not sent to it again.
func TestConditionsInAnExamination(t *testing.T) {
	for _, tt := range []struct{ todo, found, want string }{
		{node.LetThrough, "vrrp-filter", "fix the firewall rules, see above"},
		{node.LetThrough, "disk",
			"doctor found no firewall rule on this host that drops these packets, so the cause may be elsewhere. Check the switch port, then check all directors: clusterctl doctor --all"},
		{"clusterctl why VI_1", "vrrp-filter", "clusterctl why VI_1"},
	} {
		r := doctor.Report{Findings: []doctor.Finding{{Check: tt.found, Harm: doctor.Critical}}}
		c := node.Condition{Kind: node.EventVRRPDeaf, Todo: tt.todo}
		if tt.todo == node.LetThrough {
			c.Case = node.CaseFirewall
		}
		AddConditions(&r, []node.Condition{c, c}) // as two workers say it
		if got := r.Findings[1].Note; got != tt.want || len(r.Findings) > 2 {
			t.Errorf("%q beside %s: %q, want %q", tt.todo, tt.found, got, tt.want)
		}
	}
}
