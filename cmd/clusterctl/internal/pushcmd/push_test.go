package pushcmd

import (
	"testing"

	"quorate/api"
)

// d2 becomes unreachable and returns, and d3 stays unreachable.
func TestCountApplied(t *testing.T) {
	var events []api.PushEvent
	for _, e := range []struct {
		node string
		ok   bool
	}{{"d1", true}, {"d2", true}, {"d3", true}, {"d2", false}, {"d2", true}, {"d3", false}} {
		events = append(events, api.PushEvent{Step: "apply", Node: e.node, OK: e.ok})
	}
	if got := countApplied(events); got != 2 {
		t.Errorf("runs on %d directors, want 2", got)
	}
}
