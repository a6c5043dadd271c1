package format

import (
	"path"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/rope"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
	"quorate/internal/base/textfile"
)

// Layout formats a file: four spaces per level, one space between words, opening braces at the end of
// their line, and the trailing comments of a block in one column. It keeps comments and directives,
// and never changes the meaning. Lines with an unclosed quote and the lines of a multi-line variable
// are left alone. The result is UTF-8 with LF line ends.
//
// The file need not be valid. If it is no configuration, exceeds a limit of the parser, or the result
// would, Layout returns only the errors that say so.
func Layout(name, text string, keywords *schema.Schema) (string, diag.Diagnostics) {
	text, _ = textfile.Decode(text)
	sink := &diag.Sink{}
	res := syntax.Parse(syntax.Input{Main: name, Source: source.Files{name: text}, Schema: keywords, Sink: sink},
		syntax.Options{}, func(*syntax.Stmt) {})
	if refused := diag.Refused(sink.List); refused != nil {
		return "", refused
	}
	if !res.Complete && len(sink.List) == 1 && sink.List[0].Code == "bad-byte" { // an unreadable encoding
		return "", sink.List
	}
	f := &formatter{}
	body := false // inside a multi-line variable
	for raw := range strings.SplitSeq(strings.TrimSuffix(text, "\n"), "\n") {
		if n := len(f.out); n > 1 && f.out[n-2].endsGroup() { // the last line may still change
			f.write(f.out[:n-1])
			f.out = append(f.out[:0], f.out[n-1])
		}
		raw = strings.TrimRight(raw, lex.Blanks)
		if len(raw) > syntax.MaxLine { // the parser has given up before this line
			f.out = append(f.out, formatted{code: raw, verbatim: true})
			continue
		}
		if body {
			f.out = append(f.out, formatted{code: raw, verbatim: true})
			body = strings.HasSuffix(raw, `\`)
			continue
		}
		trimmed := strings.TrimLeft(raw, lex.Blanks)
		if _, _, multi, ok := lex.Definition(strings.TrimSpace(lex.SkipConditions(trimmed))); ok && multi {
			f.line(trimmed, "")
			body = true
			continue
		}
		f.physical(trimmed)
	}
	if laid, ok := f.join(); ok {
		return laid, nil
	}
	sink = &diag.Sink{}
	sink.Stopf(diag.At(name, 0, 0), "check that this is the right file, and that its braces match",
		"the formatted file would be larger than the limit of %d MiB", source.MaxBytes>>20)
	return "", sink.List
}

type formatted struct {
	depth    int
	code     string
	comment  string
	verbatim bool
}

// endsGroup reports whether the comments of the next line are aligned on their own.
func (l formatted) endsGroup() bool { return l.depth == 0 && (l.code == "}" || l.code == "") }

type formatter struct {
	text  rope.Builder
	out   []formatted // not yet in text
	depth int
}

func (f *formatter) line(code, comment string) {
	f.out = append(f.out, formatted{depth: f.depth, code: code, comment: comment})
}

// physical formats one line of the file.
func (f *formatter) physical(text string) {
	code, comment, ok := lex.CutComment(text)
	switch {
	case text == "":
		if n := len(f.out); n > 0 && (f.out[n-1].code != "" || f.out[n-1].comment != "") {
			f.out = append(f.out, formatted{})
		}
		return
	case !ok:
		f.line(text, "")
		return
	case code == "":
		f.line("", comment)
		return
	}
	if keep := lex.SkipConditions(code); strings.HasPrefix(keep, "include") || strings.HasPrefix(keep, "~") ||
		strings.HasPrefix(keep, "$") || (keep != code && strings.ContainsAny(code, "{}")) {
		// Do not split: the braces belong to a pattern or tuple, or a condition covers the whole line.
		code = squeeze(code)
		opened, closed := countBraces(code)
		if strings.HasPrefix(keep, "include") || strings.HasPrefix(keep, "~") {
			opened, closed = 0, 0
		}
		if strings.HasPrefix(keep, "}") {
			f.depth = max(0, f.depth-1)
			closed--
		}
		f.line(code, comment)
		f.depth = max(0, f.depth+opened-closed)
		return
	}
	if code == "{" && comment == "" && f.joinBrace() {
		return
	}
	if opened, closed := countBraces(code); opened == closed {
		if !strings.HasPrefix(code, "}") {
			f.line(squeeze(code), comment)
			return
		}
	}
	code, rest := cutBeforeDirective(code)
	if rest != "" {
		if comment != "" {
			rest += " " + comment
		}
		defer f.physical(rest)
		comment = ""
	}
	segments := lex.SplitBraces(code)
	for i, seg := range segments {
		c := ""
		if i == len(segments)-1 {
			c = comment
		}
		if i == 0 && seg == "{" && c == "" && f.joinBrace() {
			continue
		}
		if seg == "}" {
			f.depth = max(0, f.depth-1)
		}
		f.line(squeeze(seg), c)
		if strings.HasSuffix(seg, "{") {
			f.depth++
		}
	}
}

// joinBrace appends a { to the previous line and reports whether it could. It cannot if that line is a
// directive.
func (f *formatter) joinBrace() bool {
	n := len(f.out)
	if n == 0 {
		return false
	}
	l := &f.out[n-1]
	if l.comment != "" || l.code == "" || l.verbatim || strings.IndexByte("@~$", l.code[0]) >= 0 ||
		strings.HasPrefix(l.code, "include") ||
		strings.HasSuffix(l.code, "{") || strings.HasSuffix(l.code, "}") {
		return false
	}
	l.code += " {"
	f.depth++
	return true
}

// cutBeforeDirective splits a line after the first brace that is followed by a directive. The rest
// must stay on one line, because the directive covers all of it.
func cutBeforeDirective(s string) (code, rest string) {
	code = s
	lex.EachBrace(s, func(i int) {
		next := strings.TrimLeft(s[i+1:], lex.Blanks)
		_, _, _, def := lex.Definition(next)
		if rest == "" && (strings.HasPrefix(next, "@") || lex.IsRepetition(next) || def ||
			strings.HasPrefix(next, "include")) {
			code, rest = s[:i+1], next
		}
	})
	return code, rest
}

func countBraces(s string) (opened, closed int) {
	lex.EachBrace(s, func(i int) {
		if s[i] == '{' {
			opened++
		} else {
			closed++
		}
	})
	return opened, closed
}

// squeeze leaves one space between words outside quotes, and one before a final {. Lines with single
// quotes are not changed.
func squeeze(s string) string {
	if strings.IndexByte(s, '\'') >= 0 {
		return s
	}
	var b strings.Builder
	quoted, blank := false, false
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '"' {
			quoted = !quoted
		}
		if !quoted && lex.IsBlank(c) {
			blank = true
			continue
		}
		if blank {
			b.WriteByte(' ')
			blank = false
		} else if c == '{' && i == len(s)-1 && i > 0 && !quoted && s[i-1] != '$' && !lex.IsBlank(s[i-1]) {
			b.WriteByte(' ')
		}
		b.WriteByte(c)
	}
	return b.String()
}

// commentColumn is the minimum column of trailing comments.
const commentColumn = 36

// join writes the last lines, and returns the text. ok is false if it is too large for a configuration.
func (f *formatter) join() (text string, ok bool) {
	for n := len(f.out); n > 0 && f.out[n-1] == (formatted{}); n-- {
		f.out = f.out[:n-1]
	}
	if f.write(f.out); f.text.Len() > source.MaxBytes {
		return "", false
	}
	return f.text.String(), true
}

// write adds lines to the text until that is too large. It aligns the trailing comments of each
// top-level block.
func (f *formatter) write(lines []formatted) {
	for len(lines) > 0 {
		n, column := 0, commentColumn
		for _, l := range lines {
			if l.comment != "" && l.code != "" {
				column = max(column, 4*l.depth+len(l.code)+2)
			}
			if n++; l.endsGroup() {
				break
			}
		}
		for _, l := range lines[:n] {
			switch {
			case f.text.Len() > source.MaxBytes:
				return
			case l.verbatim:
				f.text.Add(l.code)
			case l.code != "" || l.comment != "":
				f.text.Add(strings.Repeat(" ", 4*l.depth), l.code)
				if l.comment != "" && l.code != "" {
					f.text.Add(strings.Repeat(" ", column-4*l.depth-len(l.code)))
				}
				f.text.Add(l.comment)
			}
			f.text.Add("\n")
		}
		lines = lines[n:]
	}
}

// Inline returns the main file with its includes in place. ok is false if an include depends on a
// director or a variable.
func Inline(main string, files source.Files) (text string, ok bool) {
	var b strings.Builder
	ok = inline(&b, main, files, 0)
	return b.String(), ok
}

const inlineDepth = 16 // a push rejects include cycles

func inline(b *strings.Builder, file string, files source.Files, depth int) (ok bool) {
	for line := range strings.Lines(files[file]) {
		code := strings.TrimSpace(line)
		kw := lex.FirstWord(code)
		if !syntax.IsInclude(kw) {
			if strings.IndexByte("@~$", (code + " ")[0]) >= 0 && strings.Contains(code, " include") {
				return false
			}
			b.WriteString(line)
			continue
		}
		pattern, _, _ := strings.Cut(code[len(kw):], "#")
		pattern, _, _ = strings.Cut(pattern, "!")
		pattern = strings.Trim(strings.TrimSpace(pattern), `"`)
		if strings.Contains(pattern, "$") || depth == inlineDepth {
			return false
		}
		if !path.IsAbs(pattern) {
			pattern = source.Join(path.Dir(file), pattern)
		}
		b.WriteString("# " + strings.TrimRight(code, "\n") + "\n")
		for _, branch := range source.ExpandBraces(pattern) {
			names, err := files.Glob(branch)
			if err != nil {
				return false
			}
			for _, name := range names {
				b.WriteString("# ---- " + name + "\n")
				if !inline(b, name, files, depth+1) {
					return false
				}
				if !strings.HasSuffix(files[name], "\n") {
					b.WriteString("\n")
				}
				b.WriteString("# ---- end of " + name + "\n")
			}
		}
	}
	return true
}
