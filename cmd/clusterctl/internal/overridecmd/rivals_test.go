package overridecmd

import (
	"testing"

	"quorate/api"
	"quorate/api/health"
	"quorate/node/directors"
)

func TestQuestionNamesEqualBackups(t *testing.T) {
	drain, failover := api.MoveRequest{Node: "d1"}, api.MoveRequest{Node: "d2", Instance: "WEB"}
	for name, c := range map[string]struct {
		req  api.MoveRequest
		d3   health.Candidate
		want string
	}{
		"equal":    {drain, health.Candidate{State: "BACKUP", Priority: 200}, "d2 or d3"},
		"lower":    {drain, health.Candidate{State: "BACKUP", Priority: 100}, "d2"},
		"in FAULT": {drain, health.Candidate{State: "FAULT", Priority: 200}, "d2"},
		"unfit":    {drain, health.Candidate{State: "BACKUP", Priority: 200, Unfit: "path.finding"}, "d2"},
		"failover": {failover, health.Candidate{State: "BACKUP", Priority: 200}, "d2"},
	} {
		c.d3.Node = "d3"
		st := &health.Status{VIPs: []health.VIPLine{{Instance: "WEB",
			Next: []health.Candidate{{Node: "d2", State: "BACKUP", Priority: 200}, c.d3}}}}
		moves := []directors.Move{{Instance: "WEB", From: "d1", To: "d2"}}
		if got := (&moveFlags{req: c.req}).withRivals(st, moves); got[0].To != c.want || moves[0].To != "d2" {
			t.Errorf("%s: the question names %q, want %q; the plan has %q", name, got[0].To, c.want, moves[0].To)
		}
	}
}
