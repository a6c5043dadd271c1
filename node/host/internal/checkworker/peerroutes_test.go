package checkworker

import (
	"net/netip"
	"testing"
	"time"

	"quorate/internal/rules/pathcheck"
)

// The first question may be lost. By the second one, this host has a baseline of its own.
func TestGatewaysAreAskedForUntilAnswered(t *testing.T) {
	var p peerRoutes
	var question [2]pathcheck.Baseline
	own := [2]pathcheck.Baseline{{Gateway: netip.MustParseAddr("192.0.2.1")}}
	expect := func(at time.Duration, has [2]pathcheck.Baseline, mayAsk bool, want [2]pathcheck.Baseline) {
		t.Helper()
		if got, due := p.message(at, has, mayAsk); !due || got != want {
			t.Fatalf("at %v: got %v (due: %v), want %v", at, got, due, want)
		}
	}
	expect(time.Second, question, true, question)
	expect(2*time.Second, own, true, question)
	expect(2*time.Second, own, false, own) // the answer to another director's question
	p.answered = true
	if _, due := p.message(3*time.Second, own, true); due {
		t.Error("it asks after the answer")
	}
	expect(2*time.Second+gatewaysEvery, own, true, own)
}
