package node

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// docs/reference/events.md has every kind of event with its comment, and the machines report no other.
func TestEventKinds(t *testing.T) {
	f, err := parser.ParseFile(token.NewFileSet(), "internal/event/kinds.go", nil, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	known, table := map[string]bool{}, ""
	ast.Inspect(f, func(n ast.Node) bool {
		if s, ok := n.(*ast.ValueSpec); ok {
			kind := strings.Trim(s.Values[0].(*ast.BasicLit).Value, `"`)
			known[kind] = true
			table += fmt.Sprintf("| `%s` | %s |\n", kind,
				strings.Join(strings.Fields(s.Doc.Text()+s.Comment.Text()), " "))
		}
		return true
	})
	doc, err := os.ReadFile("../docs/reference/events.md")
	if err != nil || !strings.Contains(string(doc), table) {
		t.Errorf("docs/reference/events.md lacks this table, %v:\n%s", err, table)
	}
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) < 50 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	told := regexp.MustCompile(`(?m)^\s*(?:\S+\s+)?# ([a-z]+\.[a-z-]+) `)
	found := map[string]bool{}
	for _, path := range files {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range told.FindAllStringSubmatch(string(b), -1) {
			found[m[1]] = true
			if !known[m[1]] {
				t.Errorf("%s reports %s, which kinds.go lacks", path, m[1])
			}
		}
	}
	if len(found) < 30 {
		t.Errorf("only %d kinds found in the golden files", len(found))
	}
}
