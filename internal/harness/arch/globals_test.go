package arch

import (
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestPurePackagesKeepNothing: a package-level variable of a pure package is a table, written
// where it is declared and never again. Anything that could change it later is a finding.
func TestPurePackagesKeepNothing(t *testing.T) {
	compiled := compiledImports(t)
	all := sources(t)
	for _, pkg := range purePackages(t) {
		for _, w := range globalWrites(t, pkg, all[pkg], compiled) {
			t.Errorf("%s: %s: %s is pure, and a variable of the package would outlive its machine: two directors in one "+
				"simulator would share it, and a second run would start where the first one ended. "+
				"Keep it in the machine's struct, or hand it in", w.at, w.what, pkg)
		}
	}
}

// TestGlobalWritesAreFound has one case for every way to change a variable that the rule knows.
func TestGlobalWritesAreFound(t *testing.T) {
	const declared = `package p
type counter struct{ n int }
func (c *counter) add() { c.n++ }
func (c counter) get() int { return c.n }
var n int; var list = []int{1, 2}; var table = map[string]int{}; var c counter
`
	for body, found := range map[string]int{
		"n = 1":                              1,
		"n++":                                1,
		"list[0] += 2":                       1,
		"c.n = 3":                            1,
		"p := &n; *p = 2":                    1,
		"c.add()":                            1,
		"add := c.add; add()":                1,
		"delete(table, `a`)":                 1,
		"clear(table)":                       1,
		"copy(list, list)":                   1,
		"for n = range 3 {}":                 1,
		"n := 1; n++":                        0,
		"_ = c.get() + list[0] + len(table)": 0,
		"mine := c; mine.add()":              0,
	} {
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, "p.go", declared+"func f() { "+body+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := globalWrites(t, "p", []source{{set, file}}, nil); len(got) != found {
			t.Errorf("%s: %d findings, want %d: %v", body, len(got), found, got)
		}
	}
}

type write struct {
	at   token.Position
	what string
}

// globalWrites lists what in the files can change a package-level variable after its declaration.
func globalWrites(t *testing.T, pkg string, files []source, compiled types.Importer) []write {
	t.Helper()
	info := &types.Info{Uses: map[*ast.Ident]types.Object{},
		Selections: map[*ast.SelectorExpr]*types.Selection{}}
	set := token.NewFileSet()
	var parsed []*ast.File
	for _, f := range files {
		set, parsed = f.set, append(parsed, f.ast)
	}
	checked, err := (&types.Config{Importer: compiled}).Check(module+"/"+pkg, set, parsed, info)
	if err != nil {
		t.Fatal(err)
	}
	var out []write
	found := func(how string, exprs ...ast.Expr) {
		for _, e := range exprs {
			if id := variable(e); id != nil && info.Uses[id] != nil &&
				info.Uses[id].Parent() == checked.Scope() {
				out = append(out, write{set.Position(e.Pos()), how + " " + id.Name})
			}
		}
	}
	for _, f := range parsed {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				found("assigns to", n.Lhs...)
			case *ast.IncDecStmt:
				found("counts in", n.X)
			case *ast.RangeStmt:
				found("assigns to", n.Key, n.Value)
			case *ast.UnaryExpr:
				if n.Op == token.AND {
					found("takes the address of", n.X)
				}
			case *ast.SelectorExpr:
				if s := info.Selections[n]; s != nil && s.Kind() == types.MethodVal && takesAddress(s) {
					found("calls "+n.Sel.Name+", which can change", n.X)
				}
			case *ast.CallExpr:
				if id, ok := n.Fun.(*ast.Ident); ok && info.Uses[id] == types.Universe.Lookup(id.Name) {
					switch id.Name {
					case "delete", "clear", "copy":
						found(id.Name+" changes", n.Args[0])
					}
				}
			}
			return true
		})
	}
	return out
}

// variable is the variable that an expression is a part of: table in table[3].name.
func variable(e ast.Expr) *ast.Ident {
	for {
		switch x := e.(type) {
		case *ast.Ident:
			return x
		case *ast.IndexExpr:
			e = x.X
		case *ast.SliceExpr:
			e = x.X
		case *ast.SelectorExpr:
			e = x.X
		case *ast.StarExpr:
			e = x.X
		case *ast.ParenExpr:
			e = x.X
		default:
			return nil
		}
	}
}

// takesAddress: the method has a pointer receiver and is called on a value.
func takesAddress(s *types.Selection) bool {
	_, onPointer := s.Recv().Underlying().(*types.Pointer)
	_, wantsPointer := s.Obj().(*types.Func).Signature().Recv().Type().(*types.Pointer)
	return wantsPointer && !onPointer
}

// compiledImports reads the types of imported packages from what the go command has compiled.
func compiledImports(t *testing.T, more ...string) types.Importer {
	t.Helper()
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, pkg := range append(more, purePackages(t)...) {
		args = append(args, "./"+pkg)
	}
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = root(t), os.Stderr
	list, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(list)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
}
