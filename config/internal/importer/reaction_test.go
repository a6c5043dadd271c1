package importer_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"quorate/config"
	"quorate/config/internal/diag"
)

// instance returns a vrrp_instance with some lines, which | separates.
func instance(name, lines string) string {
	return "vrrp_instance " + name + " {\n" + strings.ReplaceAll(lines, "|", "\n") + "\n}\n"
}

const validLines = "interface eth0|virtual_router_id 1|virtual_ipaddress {|192.0.2.1|}"

// fatalFiles are files with which keepalived does not start. TestImportAgreesWithKeepalived checks that.
var fatalFiles = []string{
	instance("A", validLines) + instance("B", validLines),
	instance("A", "interface eth0|virtual_ipaddress {|192.0.2.1|}"),
	instance("A", "interface eth0|virtual_router_id 1|version 3"),
	instance("A", "interface eth0|virtual_router_id 1|strict_mode"),
	instance("A", validLines+"|priority"),
	instance("A", validLines+"|virtual_routes {|10.1.0.0/16 dev eth0 metric|}"),
	"vrrp_script web {\nscript \"/usr/bin/true\n}\n" + instance("A", validLines),
}

// A finding may say what keepalived does only if TestImportAgreesWithKeepalived has a line with that finding.
func TestReactionsAreTested(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.conf")
	texts := slices.Clone(fatalFiles)
	for _, path := range append(paths, writeSweeps(t)...) {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, string(text))
	}
	var tested strings.Builder
	for _, text := range texts {
		for _, d := range config.Lint("k", config.Files{"k": text}, config.Options{}) {
			if d.Keepalived != diag.Untested {
				tested.WriteString(d.Message + "\n" + d.Hint + "\n")
			}
		}
	}
	sources, _ := filepath.Glob("../../*.go")
	claims, files := 0, token.NewFileSet()
	for _, path := range sources {
		file, err := parser.ParseFile(files, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			if wording := claimedWording(n); wording != "" {
				if claims++; !strings.Contains(tested.String(), wording) {
					t.Errorf("%s: no line of testdata/ is reported with %q. Add one, or use Errorf or unusable",
						files.Position(n.Pos()), wording)
				}
			}
		}
	}
	if claims < 50 {
		t.Errorf("found only %d claims", claims)
	}
}

// claimedWording returns the longest fixed part of the message or hint, if n reports a finding with a reaction.
func claimedWording(n ast.Node) (longest string) {
	call, _ := n.(*ast.CallExpr)
	if call == nil {
		return ""
	}
	method, _ := call.Fun.(*ast.SelectorExpr)
	if method == nil || !slices.Contains([]string{"Skipf", "WarnSkipf", "Exitf", "bad"}, method.Sel.Name) {
		return ""
	}
	for n := range ast.Preorder(call) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value)
			for _, part := range regexp.MustCompile(`%(\[\d\])?[a-z]`).Split(text, -1) {
				if len(part) > len(longest) && strings.Contains(part, " ") {
					longest = part
				}
			}
		}
	}
	return longest
}
