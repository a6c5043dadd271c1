package arch

import (
	"go/ast"
	"slices"
	"strconv"
	"testing"

	"quorate/internal/rules/problem"
)

// The kind of a condition is the code of its problem, so each needs a row in the table.
func TestEveryConditionHasACode(t *testing.T) {
	all, kinds, used := sources(t), map[string]problem.Code{}, 0
	name := func(e ast.Expr) string {
		if sel, ok := e.(*ast.SelectorExpr); ok {
			e = sel.Sel
		}
		if id, ok := e.(*ast.Ident); ok {
			return id.Name
		}
		return ""
	}
	for _, f := range all["node/internal/event"] {
		for n := range ast.Preorder(f.ast) {
			if spec, ok := n.(*ast.ValueSpec); ok && name(spec.Type) == "EventKind" && len(spec.Values) == 1 {
				kind, _ := strconv.Unquote(spec.Values[0].(*ast.BasicLit).Value)
				kinds[spec.Names[0].Name] = problem.Code(kind)
			}
		}
	}
	for _, files := range all {
		for _, f := range files {
			for n := range ast.Preorder(f.ast) {
				literal, ok := n.(*ast.CompositeLit)
				if !ok || name(literal.Type) != "Condition" {
					continue
				}
				for _, field := range literal.Elts {
					kv, ok := field.(*ast.KeyValueExpr)
					if !ok || name(kv.Key) != "Kind" || kinds[name(kv.Value)] == "" {
						continue
					}
					code := kinds[name(kv.Value)]
					if used++; !slices.ContainsFunc(problem.All(), func(s problem.Spec) bool { return s.Code == code }) {
						t.Errorf("%s: internal/rules/problem/table.go has no row for %s", f.set.Position(kv.Pos()), code)
					}
				}
			}
		}
	}
	if used < 40 {
		t.Errorf("found only %d conditions", used)
	}
}
