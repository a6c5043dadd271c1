package vrrpworker

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/hosttest"
	"quorate/node/host/internal/workertest"
)

// A routine question reaches the cluster worker only if the owner does not answer the ping.
func TestRoutineQuestionsTryThePingFirst(t *testing.T) {
	if !hosttest.InNetns(t) {
		return
	}
	hosttest.Cable(t)
	testenv.Measure(t, pingHeadStart/2, func() error { return askRoutinely(t) })
}

// askRoutinely returns an error if the wrong queries were sent, as happens after a late ping reply.
func askRoutinely(t *testing.T) error {
	ours, theirs := workertest.Pair(t)
	inbox := make(chan any, 8)
	p := &peers{conn: ours, post: func(v any) { inbox <- v }}
	defer p.pinger.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	ask := func(id uint64, owner string, routine bool) {
		p.pending = []node.PeerQuery{{ID: id, Owner: netip.MustParseAddr(owner), Interface: "v0", Routine: routine}}
		p.flush()
	}
	for id, owner := range []string{"10.9.0.1", "::1", "10.9.0.1"} {
		ask(uint64(id), owner, id < 2)
		select {
		case got := <-inbox:
			if got != (node.PingReply{ID: uint64(id)}) {
				t.Fatalf("question %d: %#v", id, got)
			}
		case <-ctx.Done():
			t.Fatalf("%s does not answer", owner)
		}
	}
	ask(3, "10.9.0.2", true) // nobody has that address
	var asked []uint64
	for !slices.Contains(asked, 3) {
		m, err := theirs.Recv(ctx)
		hosttest.Must(t, err)
		asked = append(asked, m.Witness[0].ID)
	}
	if asked[0] < 2 {
		return fmt.Errorf("query %d was passed on although its ping was answered", asked[0])
	}
	if !slices.Equal(asked, []uint64{2, 3}) || len(inbox) > 0 {
		t.Errorf("queries %v were passed on, want 2 and 3; %d more echoes", asked, len(inbox))
	}
	return nil
}
