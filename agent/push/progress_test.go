package push

import (
	"testing"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/rollout"
)

// The status lists late messages for a while after the member has found its leader again.
func TestOnlyCutOffDirectorIsSilent(t *testing.T) {
	late := cluster.Refusal{Member: "d2", Reason: "an old term", Late: true}
	grave := cluster.Refusal{Member: "d2", Reason: "another log"}
	for _, c := range []struct {
		name  string
		store cluster.Status
		want  rollout.State
	}{
		{"in sync", cluster.Status{HasQuorum: true}, rollout.Waiting},
		{"back in sync", cluster.Status{HasQuorum: true, Refused: []cluster.Refusal{late}}, rollout.Waiting},
		{"no leader yet", cluster.Status{Refused: []cluster.Refusal{late}}, rollout.Silent},
		{"rejects a member", cluster.Status{HasQuorum: true, Refused: []cluster.Refusal{late, grave}}, rollout.Silent},
	} {
		report := health.Report{Status: &api.NodeStatus{Store: c.store}}
		if got := progress(report, 1, false); got.State != c.want {
			t.Errorf("%s: the director is %v (%s), want %v", c.name, got.State, got.Detail, c.want)
		}
	}
}
