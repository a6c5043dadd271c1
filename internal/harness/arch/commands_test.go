package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// command is a command that a text tells somebody to paste, up to a word that is put in.
var command = regexp.MustCompile(`\b(?:clusterctl|mv|chmod|chown|scp|tcpdump|ethtool|sysctl -w|` +
	`ip (?:addr|address|route|link|neigh)) (?:[^;:,()\n.]|\.[^ ])*$`)

var verb = regexp.MustCompile(`%[-+# 0-9.]*(?:\[(\d+)\])?([a-zA-Z%])`)

// TestCommandsAreQuoted: whoever may push a configuration chooses names, and root pastes what
// status says. Texts are put in with %s; %v is for addresses and numbers, which need no quotes.
func TestCommandsAreQuoted(t *testing.T) {
	for pkg, files := range sources(t) {
		if strings.HasPrefix(pkg, "sim") || pkg == "bench" {
			continue // they play commands, and tell nobody to
		}
		for _, f := range files {
			for _, e := range unquotedWords(f.ast) {
				t.Errorf("%s: a word in a command that somebody pastes: put shellescape.Quote around it",
					f.set.Position(e.Pos()))
			}
		}
	}
}

func TestUnquotedWordsAreFound(t *testing.T) {
	for text, want := range map[string]int{
		`f("clusterctl why " + x)`:                               1,
		`f("then: clusterctl why " + x + " --since 1h " + y)`:    2,
		`f("clusterctl why " + shellescape.Quote(x))`:            0,
		`f("on %s: clusterctl why %s", x, y)`:                    1,
		`f("on %s: clusterctl why %s", x, shellescape.Quote(y))`: 0,
		`f("clusterctl why %[1]s, " + "as %[1]s says", x)`:       1,
		`f("clusterctl diff %d; %s", x, y)`:                      0,
		`f("tcpdump -ni %s vrrp", x)`:                            1,
		`f(w, "mv %s "+"%s.old", x, y)`:                          2,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p\nvar _ = "+text, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(unquotedWords(file)); got != want {
			t.Errorf("%s: %d words are found, want %d", text, got, want)
		}
	}
}

// unquotedWords finds what is put into commands as it is.
func unquotedWords(file *ast.File) (out []ast.Expr) {
	check := func(before string, word ast.Expr) {
		if c := command.FindString(before); c != "" && !strings.Contains(c, " says ") && !isQuoted(word) {
			out = append(out, word)
		}
	}
	inner := map[ast.Node]bool{} // parts of a sum that was looked at
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BinaryExpr:
			if n.Op != token.ADD || inner[n] {
				break
			}
			before := ""
			for _, part := range sum(n, inner) {
				text, ok := literal(part)
				if !ok {
					check(before, part)
					text = "WORD"
				}
				before += text
			}
		case *ast.CallExpr:
			for k, arg := range n.Args {
				format := ""
				for _, part := range sum(arg, map[ast.Node]bool{}) {
					text, _ := literal(part)
					format += text
				}
				next := k + 1
				for _, m := range verb.FindAllStringSubmatchIndex(format, -1) {
					kind := format[m[4]:m[5]]
					if kind == "%" {
						continue
					}
					if m[2] >= 0 {
						i, _ := strconv.Atoi(format[m[2]:m[3]])
						next = k + i
					}
					if next < len(n.Args) && (kind == "s" || kind == "q") {
						check(format[:m[0]], n.Args[next])
					}
					next++
				}
			}
		}
		return true
	})
	return out
}

// sum returns what is added, from left to right.
func sum(e ast.Expr, inner map[ast.Node]bool) []ast.Expr {
	b, ok := e.(*ast.BinaryExpr)
	if !ok || b.Op != token.ADD {
		return []ast.Expr{e}
	}
	inner[b.X], inner[b.Y] = true, true
	return append(sum(b.X, inner), sum(b.Y, inner)...)
}

func literal(e ast.Expr) (string, bool) {
	l, ok := e.(*ast.BasicLit)
	if !ok || l.Kind != token.STRING {
		return "", false
	}
	text, err := strconv.Unquote(l.Value)
	return text, err == nil
}

func isQuoted(e ast.Expr) bool {
	c, ok := e.(*ast.CallExpr)
	if !ok {
		return false
	}
	f, ok := c.Fun.(*ast.SelectorExpr)
	return ok && strings.HasPrefix(f.Sel.Name, "Quote")
}
