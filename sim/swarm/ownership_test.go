package swarm

import (
	"cmp"
	"testing"
)

// TestRandomOwnership searches the ownership scenarios alone:
// go test ./sim/swarm -run RandomOwnership -seeds 5000.
func TestRandomOwnership(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 20)); seed++ {
		if printed, err := attempt(Ownership(seed), nil); err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, Ownership(seed), printed)
		}
	}
}
