package problem

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the list of codes in docs/reference/problems.md")

const (
	manualPage = "../../../docs/reference/problems.md"
	beginCodes = "<!-- written by go test ./internal/rules/problem -rewrite -->\n"
	endCodes   = "<!-- end -->\n"
)

func readManual(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile(manualPage)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func codeTable() string {
	severity := map[Severity]string{Remark: "remark", Warning: "warning", Critical: "critical"}
	yes := map[bool]string{true: "yes"}
	var b strings.Builder
	b.WriteString("| code | meaning | worst severity | impact | notifies | rolls back | explains |\n")
	b.WriteString("|---|---|---|---|---|---|---|\n")
	for _, s := range All() {
		notifies := yes[s.Notifies()]
		if s.AsService() {
			notifies = "as service"
		}
		var explains []string
		for _, c := range s.Explains {
			explains = append(explains, "`"+string(c)+"`")
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s | %s |\n", s.Code, s.Title, severity[s.Worst], s.Impact,
			notifies, yes[s.RollsBack()], strings.Join(explains, ", "))
	}
	return b.String()
}

func TestManualListsCodes(t *testing.T) {
	head, rest, _ := strings.Cut(readManual(t), beginCodes)
	got, tail, found := strings.Cut(rest, endCodes)
	switch want := codeTable(); {
	case !found:
		t.Fatalf("%s lacks the lines %q and %q", manualPage, beginCodes, endCodes)
	case *rewrite:
		if err := os.WriteFile(manualPage, []byte(head+beginCodes+want+endCodes+tail), 0o644); err != nil {
			t.Fatal(err)
		}
	case got != want:
		t.Errorf("%s is out of date: go test ./internal/rules/problem -rewrite", manualPage)
	}
}

// declaredReasons returns the values of the package's Reason constants.
func declaredReasons(t *testing.T) (reasons []string) {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "cause.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for n := range ast.Preorder(file) {
		spec, ok := n.(*ast.ValueSpec)
		if !ok {
			continue
		}
		if typ, ok := spec.Type.(*ast.Ident); ok && typ.Name == "Reason" {
			for _, v := range spec.Values {
				reasons = append(reasons, strings.Trim(v.(*ast.BasicLit).Value, `"`))
			}
		}
	}
	if len(reasons) == 0 {
		t.Fatal("cause.go declares no reason")
	}
	return reasons
}

func TestManualListsReasons(t *testing.T) {
	_, table, _ := strings.Cut(readManual(t), "| reason | meaning |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	for line := range strings.Lines(table) {
		if row, ok := strings.CutPrefix(line, "| `"); ok {
			reason, _, _ := strings.Cut(row, "`")
			listed = append(listed, reason)
		}
	}
	declared := declaredReasons(t)
	for _, r := range declared {
		if !slices.Contains(listed, r) {
			t.Errorf("%s lacks the reason %s", manualPage, r)
		}
	}
	for _, r := range listed {
		if !slices.Contains(declared, r) {
			t.Errorf("%s lists the unknown reason %s", manualPage, r)
		}
	}
}
