package swarm

import (
	"cmp"
	"testing"

	"quorate/internal/harness/testenv"
)

// TestRandomBGP is a short form of clusterctl sim swarm --bgp, which scripts/soak runs.
func TestRandomBGP(t *testing.T) {
	testenv.Heavy(t)
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 100)); seed++ {
		if printed, err := attempt(BGP(seed), nil); err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, BGP(seed), printed)
		}
	}
}
