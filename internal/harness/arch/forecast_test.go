package arch

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// Whether a backup preempts is predicted in one place. The packages that run the election read the same settings.
func TestOneForecast(t *testing.T) {
	readers := []string{"internal/rules/forecast", "config", "vrrp", "node/internal",
		"internal/rules/isolation", "internal/rules/sharedfault"}
	for pkg, files := range sources(t) {
		if slices.ContainsFunc(readers, func(r string) bool { return strings.HasPrefix(pkg+"/", r+"/") }) {
			continue
		}
		for _, f := range files {
			ast.Inspect(f.ast, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok && (s.Sel.Name == "Preempt" || s.Sel.Name == "PreemptBelow") {
					t.Errorf("%s reads %s; ask internal/rules/forecast instead", f.set.Position(s.Pos()), s.Sel.Name)
				}
				return true
			})
		}
	}
}
