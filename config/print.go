package config

import (
	"strings"
)

// PrintOptions says how a configuration is written out.
type PrintOptions struct {
	ShowSecrets bool // passwords and keys; otherwise ********
	Origin      bool // a comment behind each line: the file and line it comes from
}

// Print writes out what the director opt.ConfigID reads: the file after conditions,
// variables, repetitions and includes, one statement per line. Reading that text gives the
// same tree again, unless secrets are masked.
func Print(main string, src Source, opt Options, po PrintOptions) (string, Diagnostics) {
	var b strings.Builder
	var m masker
	ds := eachStatement(main, src, opt, func(st *stmt) {
		if b.Len() > 0 && st.block {
			b.WriteByte('\n')
		}
		printStmt(&b, st, 0, po, &m)
	})
	return b.String(), ds
}

func printStmt(b *strings.Builder, s *stmt, depth int, po PrintOptions, m *masker) {
	b.WriteString(strings.Repeat("    ", depth))
	text := s.text()
	if s.block {
		text += " {"
	}
	if !po.ShowSecrets {
		text = hide(text, m.line(text))
	}
	b.WriteString(text)
	if po.Origin {
		b.WriteString("    # " + Pos{File: s.pos.File, Line: s.pos.Line}.String())
	}
	b.WriteByte('\n')
	if !s.block {
		return
	}
	for _, c := range s.children {
		printStmt(b, c, depth+1, po, m)
	}
	m.line("}")
	b.WriteString(strings.Repeat("    ", depth))
	b.WriteString("}\n")
}

// text is the statement as one line, without its block.
func (s *stmt) text() string {
	var b strings.Builder
	b.WriteString(written(s.words[0]))
	if s.kw != nil && s.kw.kind == "kwq" {
		b.WriteString(rewritten(s.glued))
		if s.rest.text != "" {
			b.WriteString(" " + rewritten(s.rest.text))
		}
		return b.String()
	}
	for _, w := range s.words[1:] {
		b.WriteString(" " + writtenValue(s.keyword(), w))
	}
	return b.String()
}

// written puts a word into quotes when it would not be read back as one word without.
func written(w word) string {
	if w.text == "" || strings.ContainsAny(w.text, blanks+"#!{}$\"") ||
		strings.IndexByte("@~", w.text[0]) >= 0 {
		if strings.ContainsAny(w.text, `"`) {
			return w.text
		}
		return `"` + w.text + `"`
	}
	return w.text
}

// writtenValue is written for a value of the keyword kw. It keeps the quotes that allow a semicolon
// in an interface name.
func writtenValue(kw string, w word) string {
	s := written(w)
	if w.quoted && strings.Contains(s, ";") && !strings.Contains(s, `"`) && isField(uncheckedNames, kw) {
		return `"` + s + `"`
	}
	return s
}

// rewritten is the rest of a line with its own quoting.
func rewritten(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return r >= plainOpen && r <= plainDollar }) < 0 {
		return s
	}
	return strings.NewReplacer(string(plainOpen), "{", string(plainClose), "}", string(plainDollar),
		"$").Replace(s)
}
