package pushcmd

import (
	"path/filepath"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cmd/clusterctl/internal/cli"
)

// A push that is interrupted during the watch is reported as committed, even if clusterd does not answer.
func TestInterruptedWatch(t *testing.T) {
	var out strings.Builder
	c := &cli.Session{}
	c.Err = &out
	cl := api.NewClient(filepath.Join(t.TempDir(), "none"))
	defer cl.Close()
	reportInterrupted(t.Context(), c, cl, "id", []api.PushEvent{{Step: "commit", Generation: 9}, {Step: "watch"}})
	if !strings.HasPrefix(out.String(), "generation 9 was committed and its rollout continues") {
		t.Errorf("got %q", &out)
	}
}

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
