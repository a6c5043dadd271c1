package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A test that returns before it has done anything is counted as passed. It must skip instead, which the runner reports.
func TestNoTestReturnsAtOnce(t *testing.T) {
	set := token.NewFileSet()
	for _, f := range tracked(t) {
		if !strings.HasSuffix(f, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, filepath.Join(root(t), f), nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, at := range earlyReturns(file) {
			t.Errorf("%s: the test returns before it has used its *testing.T, and would count as passed; "+
				"give it the share long in scripts/rotation, or skip it with package testenv", set.Position(at))
		}
	}
}

func TestEarlyReturns(t *testing.T) {
	for body, want := range map[string]int{
		`if !testenv.Soak() { return }; check(t)`:                         1,
		`t.Parallel(); n := size(); if n == 0 { return }; check(t)`:       1,
		`if !long { t.Log("not now"); return }; check(t)`:                 1,
		`switch { case short: return }; check(t)`:                         1,
		`t.Run("a", func(t *testing.T) { if !long { return }; do(t) })`:   1,
		`for s := range 9 { if found(s) { return } }; t.Error("none")`:    0,
		`if !inGuest(t) { return }; check(t)`:                             0,
		`check(t); if !testenv.Soak() { return }; more(t)`:                0,
		`less := func(a, b int) bool { return a < b }; check(t, less)`:    0,
		`if err := open(); err != nil { t.Error(err); return }; check(t)`: 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func TestX(t *testing.T) {"+body+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(earlyReturns(file)); got != want {
			t.Errorf("%s: %d early returns, want %d", body, got, want)
		}
	}
}

// earlyReturns finds the tests and subtests of a file in which a return statement precedes the first use of t.
func earlyReturns(file *ast.File) (found []token.Pos) {
	check := func(signature *ast.FuncType, body *ast.BlockStmt) {
		if params := signature.Params.List; len(params) == 1 && len(params[0].Names) == 1 && signature.Results == nil {
			if at := returnBeforeUse(body, params[0].Names[0].Name); at.IsValid() {
				found = append(found, at)
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			if strings.HasPrefix(n.Name.Name, "Test") && n.Name.Name != "TestMain" {
				check(n.Type, n.Body)
			}
		case *ast.CallExpr:
			method, isMethod := n.Fun.(*ast.SelectorExpr)
			if isMethod && method.Sel.Name == "Run" && len(n.Args) == 2 {
				if subtest, ok := n.Args[1].(*ast.FuncLit); ok {
					check(subtest.Type, subtest.Body)
				}
			}
		}
		return true
	})
	return found
}

// idleMethods are the methods of testing.T whose call tests nothing.
var idleMethods = []string{"Parallel", "Helper", "Log", "Logf"}

// returnBeforeUse ignores the return statements of closures, and of loops, which end a search that has succeeded.
func returnBeforeUse(body *ast.BlockStmt, t string) (at token.Pos) {
	used := false
	ast.PreorderStack(body, nil, func(n ast.Node, stack []ast.Node) bool {
		switch n := n.(type) {
		case *ast.SelectorExpr:
			return !slices.Contains(idleMethods, n.Sel.Name)
		case *ast.Ident:
			used = used || n.Name == t
		case *ast.ReturnStmt:
			if !used && !slices.ContainsFunc(stack, isLoopOrClosure) {
				at = n.Pos()
			}
		}
		return true
	})
	return at
}

func isLoopOrClosure(n ast.Node) bool {
	switch n.(type) {
	case *ast.ForStmt, *ast.RangeStmt, *ast.FuncLit:
		return true
	}
	return false
}
