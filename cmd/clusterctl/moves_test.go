package main

import (
	"strings"
	"testing"

	"quorate/api/health"
	"quorate/node/directors"
)

// An address that does not move is told of with what is wrong with its owner.
func TestStays(t *testing.T) {
	st := &health.Status{VIPs: []health.VIPLine{{VIP: "10.0.0.100", Instance: "VI_1", Owner: "d1",
		Owners: []string{"d1"}}},
		Problems: []health.Problem{{Verdict: health.Degraded, Subject: "d1", Text: "the disk is full"}}}
	moves := []directors.Move{{Instance: "VI_1", From: "d1"}}
	if got := stays(st, moves, false); !strings.Contains(got, "is on d1") ||
		!strings.Contains(got, "disk is full") {
		t.Errorf("%q", got)
	}
	st.VIPs[0].Owner, st.VIPs[0].Owners = "d2", []string{"d2"}
	if got := stays(st, moves, false); got != "" {
		t.Errorf("it has moved, but %q", got)
	}
}

// A command that undoes another one accepts --yes if that one does.
func TestUndoAcceptsYes(t *testing.T) {
	for _, line := range []string{"undrain d1", "rs ready 10.0.0.11", "failover --undo VI_1", "rollback"} {
		cmd, args, err := (&cli{}).root().Find(strings.Fields(line + " --yes"))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if err != nil {
			t.Errorf("%s --yes: %v", line, err)
		}
	}
}
