package takeovercmd

import (
	"testing"

	"quorate/api/health"
)

// A host that has just joined can have a leader, and still an empty store.
func TestEmptyStoreIsNotUnconfigured(t *testing.T) {
	for _, c := range []struct {
		other health.NodeLine
		want  bool
	}{
		{health.NodeLine{Name: "d1", State: "ready"}, true},
		{health.NodeLine{Name: "d1", State: "ready", Saved: 10}, false},
		{health.NodeLine{Name: "d1", State: "unreachable"}, false},
		{health.NodeLine{Name: "w", State: "ready", Witness: true}, false},
	} {
		st := &health.Status{From: "d2", Quorum: true, Nodes: []health.NodeLine{c.other, {Name: "d2", State: "ready"}}}
		if got := isUnconfigured(st); got != c.want {
			t.Errorf("beside %+v: %v", c.other, got)
		}
	}
}
