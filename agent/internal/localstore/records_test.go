package localstore

import (
	"strings"
	"testing"

	"quorate/agent/identity"
	"quorate/agent/storage"
	"quorate/cluster"
	"quorate/node"
	"quorate/vrrp"
)

// removalRecords is a store that holds only the records of removed members, oldest first.
type removalRecords struct {
	storage.Store
	removed []cluster.Member
}

func (r removalRecords) LocalRange(prefix string) (kvs []cluster.KV, rev int64) {
	for _, m := range r.removed {
		if key := identity.KeyRemoved + m.Name; strings.HasPrefix(key, prefix) {
			rev++
			kvs = append(kvs, cluster.KV{Key: key, Value: cluster.JSON(m), ModRev: rev})
		}
	}
	return kvs, rev
}

func TestRemovedRouterIsNamed(t *testing.T) {
	st := removalRecords{removed: []cluster.Member{{Name: "d0", Address: "192.0.2.1:8470"},
		{Name: "d1", Address: "192.0.2.1:8470"}, {Name: "d2", Address: "192.0.2.2:8470"}}}
	members := []cluster.Member{{Name: "d4", Address: "192.0.2.2:8377"}}
	const foreign = node.IfRemovedDirector + "add a peer line"
	for _, c := range []struct {
		name, peer, todo string
		named            bool
		is               vrrp.Case
	}{
		{"removed", "192.0.2.1", "any advice", true, node.CaseForeign},
		{"address of a current member", "192.0.2.2", foreign, false, node.CaseForeign},
		{"never a member", "192.0.2.3", foreign, false, node.CaseForeign},
		{"another conflict", "192.0.2.1", "change the VRID", false, ""},
	} {
		was := node.Condition{Kind: node.EventVRRPConflict, Case: c.is, Peer: c.peer, Text: "conflict", Todo: c.todo}
		list := []node.Condition{was}
		nameRemovedRouters(list, members, st)
		got := list[0]
		named := strings.Contains(got.Text, "address of d1, which was removed") &&
			strings.HasPrefix(got.Todo, "stop clusterd on d1. Do not add d1 as a peer")
		if named != c.named || !named && got != was {
			t.Errorf("%s: %s -> %s", c.name, got.Text, got.Todo)
		}
	}
}
