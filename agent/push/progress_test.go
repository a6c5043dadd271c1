package push

import (
	"testing"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/rollout"
)

// A director gets its pushes from the leader. Its status lists late messages for a while after it has found the leader
// again, and any other member can send it invalid ones.
func TestOnlyCutOffDirectorIsSilent(t *testing.T) {
	const d1, d2, d3 = 1, 2, 3
	members := []cluster.Member{{ID: d1, Name: "d1"}, {ID: d2, Name: "d2"}, {ID: d3, Name: "d3"}}
	late := cluster.Refusal{Member: "d2", Reason: "an old term", Late: true}
	grave := cluster.Refusal{Member: "d2", Reason: "another log"}
	skipped := cluster.Refusal{Reason: "all members skipped an entry"}
	for _, c := range []struct {
		name    string
		leader  uint64
		refused []cluster.Refusal
		want    rollout.State
	}{
		{"in sync", d2, nil, rollout.Waiting},
		{"back in sync", d2, []cluster.Refusal{late}, rollout.Waiting},
		{"no leader yet", 0, []cluster.Refusal{late}, rollout.Silent},
		{"rejects the leader", d2, []cluster.Refusal{late, grave}, rollout.Silent},
		{"rejects a follower", d3, []cluster.Refusal{grave}, rollout.Waiting},
		{"leads, and rejects a follower", d1, []cluster.Refusal{grave}, rollout.Waiting},
		{"skipped an entry", d2, []cluster.Refusal{skipped}, rollout.Waiting},
	} {
		store := cluster.Status{Self: members[0], Members: members, Leader: c.leader, HasQuorum: c.leader != 0,
			Refused: c.refused}
		report := health.Report{Status: &api.NodeStatus{Store: store}}
		if got := progress(report, 1, false); got.State != c.want {
			t.Errorf("%s: the director is %v (%s), want %v", c.name, got.State, got.Detail, c.want)
		}
	}
}
