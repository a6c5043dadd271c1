package api

import (
	"testing"
	"time"

	"quorate/node"
)

// TestAnswered: an owner counts as found by who asks for its address and gets an answer now.
func TestAnswered(t *testing.T) {
	for _, c := range []struct {
		hears bool
		seen  node.ARPObservation
		want  bool
	}{
		{true, node.ARPObservation{Answered: 10 * time.Millisecond}, true},
		{true, node.ARPObservation{Told: 10 * time.Millisecond}, false},
		{true, node.ARPObservation{Answered: 2 * time.Second}, false},
		{false, node.ARPObservation{Answered: 10 * time.Millisecond}, false},
	} {
		if got := answered(node.PeerReply{Hears: c.hears, Seen: []node.ARPObservation{c.seen}}); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}
