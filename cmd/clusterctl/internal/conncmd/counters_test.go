package conncmd

import (
	"context"
	"strings"
	"testing"

	"quorate/api"
	"quorate/cluster/flows"
)

// The comparison follows a scan for as long as it advances, and ends when a difference remains.
func TestVerifyCounters(t *testing.T) {
	for _, missing := range []int{0, 7} {
		polls := 0
		measure := func(context.Context) (*api.Sync, error) {
			polls++
			node := func(name string, missing int) api.SyncNode {
				return api.SyncNode{Node: name, Joined: true, Caught: true, Conns: 200_000,
					Audit: &flows.AuditState{Rounds: uint64(polls), Servers: 4, Kernel: 200_000 - missing, Missing: missing}}
			}
			s := &api.Sync{Nodes: []api.SyncNode{node("d1", 0), node("d2", missing)}}
			if polls < 5*idlePolls {
				s.Nodes[0].Scan = &flows.ScanState{Read: 1000 * polls}
			}
			return s, nil
		}
		first, _ := measure(t.Context())
		var progress, out strings.Builder
		x, err := verifyCounters(t.Context(), first, &progress, measure)
		showComparison(&out, x)
		if err != nil || !tooLarge(first) || x.complete() != (missing == 0) || polls > 7*idlePolls ||
			!strings.Contains(progress.String(), "d1: looking for unsynced connections: 49000 read") ||
			strings.Contains(out.String(), "lacks 7 connections") != (missing > 0) {
			t.Errorf("%d missing: %v after %d polls\n%s%s", missing, err, polls, &progress, &out)
		}
	}
}
