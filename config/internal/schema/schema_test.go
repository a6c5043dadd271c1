package schema

import (
	"slices"
	"strings"
	"testing"
)

// Every row of values.tsv names keywords and a feature that exist, and every feature is used.
func TestTables(t *testing.T) {
	have := map[string]bool{}
	EachRow(func(f []string) {
		if len(f) != 9 {
			t.Errorf("keywords.tsv: %d columns in %q", len(f), f)
		}
		have[f[0]+" "+f[1]] = true
	})
	names := map[string]bool{"block": true, "@": true}
	for _, f := range Features {
		if names[f.Name] {
			t.Errorf("two features %s", f.Name)
		}
		names[f.Name] = true
		if !f.Done && f.Why == "" {
			t.Errorf("feature %s has no reason", f.Name)
		}
		if f.Done != (f.Loss == 0) {
			t.Errorf("feature %s: a Loss must be recorded if, and only if, its keywords are ignored", f.Name)
		}
		if unsafe := f.Loss == Unsafe; unsafe != (f.When != "") || unsafe != (f.Remedy != "") {
			t.Errorf("feature %s: When and Remedy belong to an Unsafe loss", f.Name)
		}
		if f.Done && f.Why != "" {
			t.Errorf("feature %s is supported, so its text is never shown", f.Name)
		}
	}
	used := map[string]bool{}
	rows(valuesTSV, func(f []string) {
		if len(f) != 5 {
			t.Errorf("values.tsv: %d columns in %q", len(f), f)
			return
		}
		used[f[4]] = true
		if !names[f[4]] {
			t.Errorf("values.tsv: no feature %q", f[4])
		}
		for kw := range strings.SplitSeq(f[1], ",") {
			if !slices.ContainsFunc(expandBlockAlias(f[0]), func(b string) bool { return have[b+" "+kw] }) {
				t.Errorf("values.tsv: %s %s is not in keywords.tsv", f[0], kw)
			}
		}
	})
	for name := range names {
		if !used[name] {
			t.Errorf("no keyword asks for feature %s", name)
		}
	}
}
