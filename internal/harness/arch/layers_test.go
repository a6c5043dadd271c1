package arch

import (
	"slices"
	"strings"
	"testing"
)

// A folder of the top-level internal directory. It decides what its packages may import.
type folder string

const (
	base    folder = "base"    // knows nothing of directors
	rules   folder = "rules"   // pure decisions about directors
	program folder = "program" // parts of the programs
	harness folder = "harness" // tests and labs
)

// internalLayer returns the folder of a package in the top-level internal directory, and otherwise "".
func internalLayer(pkg string) folder {
	for _, f := range []folder{base, rules, program, harness} {
		if strings.HasPrefix(pkg, "internal/"+string(f)+"/") {
			return f
		}
	}
	return ""
}

func isPure(pkg string) bool { return internalLayer(pkg) == rules || slices.Contains(pure, owner(pkg)) }

// aboveProgram are the top-level directories that use internal/program, so that it may not import them.
var aboveProgram = []string{"agent", "bench", "cmd", "sim", "web"}

// mayImport reports whether pkg may import another package of this module.
func mayImport(pkg, imported string) bool {
	top, _, _ := strings.Cut(imported, "/")
	switch internalLayer(pkg) {
	case base:
		return false
	case rules:
		return isPure(imported) && !slices.Contains(aboveProgram, top)
	case program:
		return internalLayer(imported) != harness && !slices.Contains(aboveProgram, top)
	case harness:
		return true
	}
	if internalLayer(imported) == base && !isPure(pkg) {
		return true
	}
	allowed := layer[owner(pkg)]
	return slices.Contains(allowed, imported) || slices.Contains(allowed, owner(imported)) || owner(imported) == owner(pkg)
}

func TestLayersOfInternal(t *testing.T) {
	for _, c := range []struct {
		pkg, imported string
		allowed       bool
	}{
		{"internal/base/pulse", "internal/base/procs", false},
		{"internal/base/pulse", "config", false},
		{"internal/rules/heal", "internal/rules/fitness", true},
		{"internal/rules/heal", "node", true},
		{"internal/rules/heal", "node/host", false},
		{"internal/rules/heal", "internal/base/pulse", false},
		{"internal/rules/heal", "sim", false},
		{"internal/program/daemon", "node/host", true},
		{"internal/program/daemon", "agent", false},
		{"internal/program/daemon", "internal/harness/poll", false},
		{"internal/harness/lab", "sim/netns", true},
		{"node/host", "internal/base/memcap", true},
		{"node", "internal/base/pulse", false},
		{"agent", "internal/harness/poll", false},
	} {
		if got := mayImport(c.pkg, c.imported); got != c.allowed {
			t.Errorf("%s may import %s: %t", c.pkg, c.imported, got)
		}
	}
}
