package config

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"quorate/internal/harness/testenv"
)

// TestRenderer edits a file at random: who has read the one before must say the same of the next
// one as who has not, for every director.
func TestRenderer(t *testing.T) {
	testenv.Heavy(t)
	nodes := []string{"d1", "d2"}
	clean := 0
	for _, seed := range seeds(12) {
		rng := rand.New(rand.NewPCG(seed, 2))
		piece := func(kinds int) string {
			text := fmt.Sprintf(memoPieces[rng.IntN(kinds)], 1+rng.IntN(50), 1+rng.IntN(9), 1+rng.IntN(9))
			if rng.IntN(4) == 0 {
				text = strings.Replace(text, "  weight", "  @d2 weight", 1)
			}
			return text
		}
		list := []string{"$WAIT=5\n",
			"vrrp_instance V {\n  interface eth0\n  virtual_router_id 1\n  @d1 priority 9\n  @d2 priority 8\n  virtual_ipaddress {\n    10.0.0.1\n  }\n}\n"}
		for range 12 {
			list = append(list, piece(3))
		}
		r := &Renderer{}
		for range 20 {
			before := slices.Clone(list)
			if at := 2 + rng.IntN(len(list)-2); rng.IntN(3) == 0 {
				list = slices.Insert(list, at, piece(len(memoPieces)))
			} else {
				list[at] = piece(3)
			}
			src := Files{"k": strings.Join(list, ""), "part.conf": "quorum 1\n", "more.conf": ""}
			got, found := r.RenderOn("k", src, nodes, nil)
			_, should := Render("k", src, nodes)
			if a, b := found.Text(src), should.Text(src); a != b {
				t.Fatalf("seed %d: findings\n%s\nand by who reads it for the first time\n%s\nof\n%s", seed, a,
					b, src["k"])
			}
			for _, n := range nodes {
				plain, _ := Parse("k", src, Options{ConfigID: n})
				if a, b := withoutPlaces(got[n]), withoutPlaces(plain); !found.HasErrors() && a != b {
					t.Fatalf("seed %d: %s gets\n%s\nand alone\n%s", seed, n, a, b)
				}
			}
			if found.HasErrors() {
				list = before
			} else {
				clean++
			}
		}
	}
	if clean < 60 {
		t.Errorf("only %d files without errors", clean)
	}
}
