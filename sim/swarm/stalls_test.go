package swarm

import (
	"cmp"
	"testing"

	"quorate/internal/harness/testenv"
)

// TestRandomStalls searches for a member that stays behind after stalls of the store's leader.
func TestRandomStalls(t *testing.T) {
	testenv.Heavy(t)
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 10)); seed++ {
		if printed, err := attempt(stalls(seed), nil); err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, stalls(seed), printed)
		}
	}
}
