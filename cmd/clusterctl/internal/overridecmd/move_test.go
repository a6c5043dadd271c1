package overridecmd

import (
	"strings"
	"testing"

	"quorate/api/health"
	"quorate/node/directors"
)

// A VIP that does not move is reported with the problem of its owner.
func TestPendingMove(t *testing.T) {
	st := &health.Status{VIPs: []health.VIPLine{{VIP: "10.0.0.100", Instance: "VI_1", Owner: "d1",
		Owners: []string{"d1"}}},
		Problems: []health.Problem{{Verdict: health.Degraded, Subject: "d1", Text: "the disk is full"}}}
	moves := []directors.Move{{Instance: "VI_1", From: "d1"}}
	if got := pendingMove(st, moves, false); !strings.Contains(got, "is on d1") ||
		!strings.Contains(got, "disk is full") {
		t.Errorf("%q", got)
	}
	st.VIPs[0].Owner, st.VIPs[0].Owners = "d2", []string{"d2"}
	if got := pendingMove(st, moves, false); got != "" {
		t.Errorf("it has moved, but %q", got)
	}
}
