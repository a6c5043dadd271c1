package source

import (
	"strings"
	"testing"
)

func TestExpandBraces(t *testing.T) {
	for in, want := range map[string]string{
		"a":            "a",
		"a{b,c}d":      "abd acd",
		"{a,b}{c,d}":   "ac ad bc bd",
		"x{a,{b,c}y}z": "xaz xbyz xcyz",
		"x{a":          "x{a",
		"x{}":          "x",
		"x{a,}y":       "xay xy",
		"a}":           "a}",
	} {
		if got := strings.Join(ExpandBraces(in), " "); got != want {
			t.Errorf("%s: %s, want %s", in, got, want)
		}
	}
	if n := len(ExpandBraces(strings.Repeat("{a,b}", 1000))); n > maxBranches {
		t.Errorf("%d branches", n)
	}
}
