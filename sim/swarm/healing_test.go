package swarm

import (
	"cmp"
	"testing"

	"quorate/internal/harness/testenv"
)

// TestRandomHealing searches for a member that stays behind after stalls of the store's leader.
func TestRandomHealing(t *testing.T) {
	testenv.Heavy(t)
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 8)); seed++ {
		if printed, err := attempt(healing(seed), nil); err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, healing(seed), printed)
		}
	}
}
