package swarm

import (
	"cmp"
	"strings"
	"testing"
)

func TestRandomDraining(t *testing.T) {
	var all strings.Builder
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 40)); seed++ {
		printed, err := attempt(draining(seed), nil)
		if err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, draining(seed), printed)
		}
		all.WriteString(printed)
	}
	for _, event := range []string{"nft add table", "clients.draining", "clients.drained", "clients.released"} {
		if !strings.Contains(all.String(), event) {
			t.Errorf("no scenario has %q", event)
		}
	}
}
