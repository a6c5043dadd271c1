package health

import (
	"slices"
	"testing"

	"quorate/cluster"
	"quorate/internal/rules/problem"
)

func TestAnsweredPingLeavesTheNetworkSuspect(t *testing.T) {
	r := Report{Member: cluster.Member{Name: "d1", Address: "192.0.2.1:8377"}, Failure: problem.TimedOut,
		Echo: EchoAnswered}
	p := (&Status{From: "d2"}).unreachable(r, []Report{r})
	if !slices.Contains(p.Cause.Reasons, problem.Partition) {
		t.Errorf("the causes %v rule out the network", p.Cause.Reasons)
	}
}
