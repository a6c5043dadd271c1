package format

import (
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/redact"
	"quorate/config/internal/syntax"
)

// PrintOptions controls Print and Statements.
type PrintOptions struct {
	ShowSecrets bool // do not mask passwords and keys
	Origin      bool // end each line with a comment that gives its source position
}

// Print returns a configuration after conditions, variables, repetitions and includes, with one
// statement per line. The text parses to the same tree, unless secrets are masked.
func Print(in syntax.Input, po PrintOptions) (string, diag.Diagnostics) {
	var b strings.Builder
	var m redact.Masker
	syntax.Parse(in, syntax.Options{}, func(st *syntax.Stmt) {
		if b.Len() > 0 && st.IsBlock {
			b.WriteByte('\n')
		}
		printStmt(&b, st, 0, po, &m)
	})
	return b.String(), in.Sink.Close()
}

func printStmt(b *strings.Builder, s *syntax.Stmt, depth int, po PrintOptions, m *redact.Masker) {
	b.WriteString(strings.Repeat("    ", depth))
	text := s.Text()
	if s.IsBlock {
		text += " {"
	}
	if !po.ShowSecrets {
		text = redact.Hide(text, m.Line(text))
	}
	b.WriteString(text)
	if po.Origin {
		b.WriteString("    # " + diag.Pos{File: s.Pos.File, Line: s.Pos.Line}.String())
	}
	b.WriteByte('\n')
	if !s.IsBlock {
		return
	}
	for _, c := range s.Children {
		printStmt(b, c, depth+1, po, m)
	}
	m.Line("}")
	b.WriteString(strings.Repeat("    ", depth))
	b.WriteString("}\n")
}
