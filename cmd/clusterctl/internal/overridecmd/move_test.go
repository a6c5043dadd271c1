package overridecmd

import (
	"strings"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/node/directors"
)

// A VIP that does not move is reported with the problem of its owner.
func TestPendingMove(t *testing.T) {
	st := &health.Status{VIPs: []health.VIPLine{{VIP: "10.0.0.100", Instance: "VI_1", Owner: "d1",
		Owners: []string{"d1"}}},
		Problems: []health.Problem{{Verdict: health.Degraded, Subject: "d1", Text: "the disk is full"}}}
	moves := []directors.Move{{Instance: "VI_1", From: "d1", To: "d2"}}
	if got := pendingMove(st, moves); !strings.Contains(got, "is on d1") ||
		!strings.Contains(got, "disk is full") {
		t.Errorf("%q", got)
	}
	st.VIPs[0].Owner, st.VIPs[0].Owners = "d2", []string{"d2"}
	if got := pendingMove(st, moves); got != "" {
		t.Errorf("it has moved, but %q", got)
	}
}

// An undo that moves nothing says why, so that the operator does not wait for the VIP to return.
func TestUndoWithoutMove(t *testing.T) {
	m := moveFlags{req: api.MoveRequest{Undo: true}}
	var stays, returns strings.Builder
	m.showOutcome(&stays, api.MoveAnswer{}, "", time.Second)
	m.showOutcome(&returns, api.MoveAnswer{Moves: []directors.Move{{Instance: "VI_1"}}}, "", time.Second)
	if !strings.Contains(stays.String(), "nopreempt") || returns.String() != "done after 1.0 s\n" {
		t.Errorf("without a move: %q; with one: %q", stays.String(), returns.String())
	}
}

func TestMoveWarnsOfFailingTracker(t *testing.T) {
	moves := []directors.Move{{Instance: "VI_1", From: "d1", To: "d2", Lowered: "app exit 1 (-20)"}}
	const warning = "warning: VI_1 has a failing tracker on d2: app exit 1 (-20)"
	for instance, want := range map[string]string{
		"":     warning, // a drain
		"VI_1": warning + ". The failover overrides this, but a failed script, process or service still yields to a healthy director",
	} {
		m := moveFlags{req: api.MoveRequest{Instance: instance}}
		if got := m.lines(moves, "moves"); len(got) != 2 || got[1] != want {
			t.Errorf("got %q, want the move and %q", got, want)
		}
	}
}

// Either of two backups with equal priority may take the VIP after an undo.
func TestUndoAcceptsAnyWinner(t *testing.T) {
	moves := []directors.Move{{Instance: "VI_1", From: "d1", To: "d2"}}
	for _, owner := range []string{"d1", "d3"} {
		st := &health.Status{VIPs: []health.VIPLine{{Instance: "VI_1", Owner: owner, Owners: []string{owner}}}}
		nameWinners(st, moves)
		if pending := pendingMove(st, moves); (pending == "") != (owner == "d3") {
			t.Errorf("%s is the owner: %q, %+v", owner, pending, moves)
		}
	}
}
