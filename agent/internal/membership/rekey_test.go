package membership

import (
	"slices"
	"testing"

	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
)

func TestKeyReplaced(t *testing.T) {
	const oldKey, newKey = 1, 2
	lists := func(key byte, stale ...string) *api.NodeStatus {
		return &api.NodeStatus{StaleKeys: stale,
			Store: cluster.Status{Members: []cluster.Member{{Name: "d1", Key: cluster.Key{key}}}}}
	}
	for _, tc := range []struct {
		name         string
		d2           *api.NodeStatus
		done, behind bool
	}{
		{"has only the new key", lists(newKey), true, false},
		{"has the old key", lists(oldKey), false, true},
		{"accepts both keys", lists(newKey, "d1"), false, true},
		{"accepts another member's old key", lists(newKey, "d3"), true, false},
		{"does not answer", nil, true, true},
	} {
		res := api.RekeyResult{Name: "d1", Key: cluster.Key{newKey}}
		done := keyReplaced([]health.Report{
			{Member: cluster.Member{Name: "d1"}, Status: lists(newKey)},
			{Member: cluster.Member{Name: "d2"}, Status: tc.d2},
		}, &res)
		if done != tc.done || !res.Known || slices.Equal(res.Behind, []string{"d2"}) != tc.behind {
			t.Errorf("d2 %s: done=%t, %+v", tc.name, done, res)
		}
	}
}
