package rules

import (
	"strconv"
	"testing"

	"quorate/cluster"
)

// A push through any member raises the version that a keyword needs, whichever keywords the cluster has used before.
// With etcd, and on a raft follower, that is a member's proposal.
func TestMemberRaisesVersion(t *testing.T) {
	for from := Baseline; from <= Version; from++ {
		state := rulesState(true)
		state.Apply(cluster.Txn{Then: []cluster.Op{{Key: KeyVersion, Value: []byte(strconv.Itoa(from))}}})
		kv, _ := state.Get(KeyVersion)
		for to := 1; to <= Version+1; to++ {
			p := cluster.Proposal{By: &rulesMembers[2], State: state, Members: rulesMembers}
			err := Judge{}.Txn(p, cluster.CompareAndSwap(KeyVersion, kv.ModRev, to))
			if isRaise := to > from && to <= Version; isRaise != (err == nil) {
				t.Errorf("from %d to %d: %v", from, to, err)
			}
		}
	}
}
