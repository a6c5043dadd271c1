package swarm

import (
	"cmp"
	"strings"
	"testing"
)

func TestRandomBlockedPorts(t *testing.T) {
	yielded := 0
	for seed := *firstSeed; seed < *firstSeed+uint64(cmp.Or(*seeds, 40)); seed++ {
		printed, err := attempt(blockedPorts(seed), nil)
		if err != nil {
			t.Fatalf("seed %d: %v\n\n%s\n--- it prints\n%s", seed, err, blockedPorts(seed), printed)
		}
		yielded += strings.Count(printed, "reason=isolated")
	}
	if yielded == 0 {
		t.Error("no isolated director has yielded")
	}
}
