package config

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The importer keeps services as text to save memory, which must not show in its result.
func TestFoldingChangesNothing(t *testing.T) {
	var base []string
	for i := range 4 {
		base = append(base, "", fmt.Sprint("# service ", i), fmt.Sprintf("virtual_server 192.0.2.1 %d { # web", 80+i),
			"  lb_algo rr", "  lb_kind NAT", "  protocol TCP", "  real_server 10.0.0.1 80", "  {", fmt.Sprint("    weight 1 ! low ", i),
			`    MISC_CHECK { misc_path "/bin/true {" }`, "    # the end", "  }", "}")
	}
	extras := []string{"", "# note", "weight 2", "weight x", "delay_loop 6s", "bogus 1", "bogus {", "}", "{",
		"nb_get_retry 3", "@d1 quorum 2", "$W=3", "real_server 10.0.0.2 80 { }", "real_server 10.0.0.1 80 { }",
		"net_namespace a", "include more", "virtual_server group none { }", "\tvirtual_server 192.0.2.1 80 { }",
		"global_defs { router_id a }", "~SEQ(n,1,2) include more", "lb_algo wlc", "nat_mask 255.0.0.0"}
	for seed := range uint64(800) {
		r := rand.New(rand.NewPCG(seed, 0))
		mutate := func(lines []string) []string {
			lines = slices.Clone(lines)
			for range r.IntN(3) {
				switch at := r.IntN(len(lines)); r.IntN(5) {
				case 0:
					lines = slices.Delete(lines, at, at+1)
				case 1:
					lines[at] += fmt.Sprint(" # why ", at)
				default:
					lines = slices.Insert(lines, at, extras[r.IntN(len(extras))])
				}
			}
			return lines
		}
		files := Files{"more": "virtual_server 192.0.2.2 80 {\n  protocol TCP\n}"}
		nodes, mains, common := []string{"d1", "d2", "d3"}[:1+r.IntN(3)], map[string]string{}, mutate(base)
		for _, n := range nodes {
			mains[n], files[n] = n, strings.Join(mutate(common), []string{"\n", "\n", "\r\n"}[r.IntN(3)])
		}
		var results [2]string
		for i := range results {
			im := newImporter()
			im.NoFolding = i == 1
			text, ds := im.Merge("all", nodes, mains, func(string) Source { return files })
			results[i] = text + ds.Text(nil)
		}
		if results[0] != results[1] {
			t.Fatalf("seed %d: %q\nfolded:\n%s\nunfolded:\n%s", seed, files, results[0], results[1])
		}
	}
}
