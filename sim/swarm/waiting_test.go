package swarm

import (
	"cmp"
	"strings"
	"testing"
)

func TestRandomWaiting(t *testing.T) {
	released := 0
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 40)); seed++ {
		printed, err := attempt(waiting(seed), nil)
		if err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, waiting(seed), printed)
		}
		released += strings.Count(printed, "reset 1 connection")
	}
	if released == 0 {
		t.Error("no client was released")
	}
}
