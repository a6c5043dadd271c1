package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// messageFields hold text for people.
	messageFields = []string{"Text", "Detail", "Todo", "Message", "Lowered", "Hint", "Because", "Trigger"}
	searches      = regexp.MustCompile(`^(Contains|HasPrefix|HasSuffix|Cut|Index|LastIndex|Fields|Split|Count|EqualFold|Match|Find)`)
)

// textIsInput are the packages in which a field named Text holds what a user or another program wrote.
var textIsInput = []string{"config", "node/doctor", "node/netstate", "sim/scenario", "sim/real", "sim/internal/neverworse"}

// readsMessages are the files that may search a message, each with the reason.
var readsMessages = map[string]string{
	"internal/rules/released/":            "it converts the journals of earlier releases",
	"api/overview/events.go":              "the user's own search of the events",
	"checker/probe/clientcert.go":         "the PKCS#12 library has no typed error",
	"internal/program/console/console.go": "cobra has no typed error",
	"cluster/etcdstore/contact.go":        "it prints a gRPC error without its prefix",
	"sim/scenario/shrink.go":              "it compares the output of two failed runs",
	"api/apitest/reports.go":              "it parses test fixtures",
	"cluster/clustertest/":                "a test suite",
	"config/internal/importer/ignored.go": "it avoids printing one remark twice",
	"internal/program/daemon/textlog.go":  "it avoids printing one detail twice",
	"node/host/evidence/evidence.go":      "it joins the lines of an error",
	"node/host/internal/syncpipe/":        "it prints the first line of an error",
	"node/host/notify/postbox.go":         "it encodes long lines of a mail",
	"sim/scenario/file.go":                "it prints the first line of an error",
	"sim/rehearsal/verdict.go":            "it quotes the lines of a failed scenario that report a violation",
}

// Diagnosis uses typed facts. Text is rendered last and never read again.
func TestMessagesAreNotSearched(t *testing.T) {
	for pkg, files := range sources(t) {
		input := slices.ContainsFunc(textIsInput, func(p string) bool { return strings.HasPrefix(pkg+"/", p+"/") })
		for _, f := range files {
			path := pkg + "/" + filepath.Base(f.set.Position(f.ast.Pos()).Filename)
			if readsMessages[path] != "" || readsMessages[pkg+"/"] != "" {
				continue
			}
			for _, at := range messageSearches(f.ast, input) {
				t.Errorf("%s searches a message; add a typed fact",
					f.set.Position(at))
			}
		}
	}
}

func TestMessageSearchesAreFound(t *testing.T) {
	for body, want := range map[string]int{
		`strings.Contains(p.Text, "x")`:                      1,
		`strings.HasPrefix(strings.ToLower(e.Detail), "x")`:  1,
		`re.FindStringSubmatch(c.Todo)`:                      1,
		`strings.Cut(err.Error(), ":")`:                      1,
		`d := e.Detail + "."; strings.Fields(d)`:             1,
		`_ = e.Message == "x"`:                               1,
		`switch e.Hint { case "x": }`:                        1,
		`_ = e.Message == ""`:                                0,
		`strings.TrimPrefix(p.Text, name)`:                   0,
		`strings.Fields(scanner.Text())`:                     0,
		`slices.Contains(list, e.Instance); print(e.Detail)`: 0,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "p.go", "package p; func f() { "+body+" }", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := messageSearches(file, false); len(got) != want {
			t.Errorf("%s: %d findings, want %d", body, len(got), want)
		}
	}
}

// messageSearches finds the places that search a message, or compare it with a literal. It follows a message
// into the local variables that are declared with it.
func messageSearches(file *ast.File, textIsInput bool) (found []token.Pos) {
	var locals map[string]bool
	var isMessage func(ast.Expr) bool
	isMessage = func(e ast.Expr) bool {
		switch e := e.(type) {
		case *ast.Ident:
			return locals[e.Name]
		case *ast.SelectorExpr:
			return slices.Contains(messageFields, e.Sel.Name) && (e.Sel.Name != "Text" || !textIsInput)
		case *ast.BinaryExpr:
			return e.Op == token.ADD && (isMessage(e.X) || isMessage(e.Y))
		case *ast.CallExpr:
			pkg, name := callee(e)
			return name == "Error" && len(e.Args) == 0 || (pkg == "strings" || pkg == "cmp") && slices.ContainsFunc(e.Args, isMessage)
		}
		return false
	}
	ast.Inspect(file, func(n ast.Node) bool {
		is := false
		switch n := n.(type) {
		case *ast.FuncDecl:
			locals = map[string]bool{}
		case *ast.AssignStmt:
			for k, value := range n.Rhs {
				if id, ok := n.Lhs[k].(*ast.Ident); ok && n.Tok == token.DEFINE && locals != nil {
					locals[id.Name] = isMessage(value)
				}
			}
		case *ast.CallExpr:
			pkg, name := callee(n)
			is = pkg != "slices" && searches.MatchString(name) && len(n.Args) > 0 && isMessage(n.Args[0])
		case *ast.BinaryExpr:
			literal, ok := n.Y.(*ast.BasicLit)
			is = ok && (n.Op == token.EQL || n.Op == token.NEQ) && literal.Kind == token.STRING && literal.Value != `""` &&
				isMessage(n.X)
		case *ast.SwitchStmt:
			is = n.Tag != nil && isMessage(n.Tag)
		}
		if is {
			found = append(found, n.Pos())
		}
		return true
	})
	return found
}

// callee returns x and f of a call x.f().
func callee(call *ast.CallExpr) (x, f string) {
	if sel, ok := call.Fun.(*ast.SelectorExpr); ok {
		if id, ok := sel.X.(*ast.Ident); ok {
			x = id.Name
		}
		f = sel.Sel.Name
	}
	return x, f
}
