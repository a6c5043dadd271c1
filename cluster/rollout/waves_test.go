package rollout

import (
	"slices"
	"testing"
)

// A director that seems cut off at the commit may fetch the generation a moment later.
func TestTakerComesAfterOwner(t *testing.T) {
	for _, state := range []State{Waiting, Silent} {
		for _, others := range [][]Progress{nil, {{Member: "d3", State: Waiting}}, {{Member: "d3", State: Waiting, Owns: 5}}} {
			var p Push
			p.Trial, p.agreed = &Terms{}, []string{"d1", "d2", "d3"}
			p.plan(append([]Progress{{Member: "d1", State: state, Takes: true}, {Member: "d2", State: Waiting, Owns: 1}}, others...))
			ownerFirst := func(wave []string) bool { return slices.Contains(wave, "d2") && !slices.Contains(wave, "d1") }
			if !slices.ContainsFunc(p.waves, ownerFirst) {
				t.Errorf("with the taker %v and the others %v, the waves are %v", state, others, p.waves)
			}
		}
	}
}
