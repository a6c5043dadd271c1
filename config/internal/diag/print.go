package diag

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
	"quorate/config/internal/source"
)

// maxShown is the length above which an excerpt is shortened.
const maxShown = 400

// Format prints the diagnostics as a compiler does: "file:line:col: error: message [code]", the source
// line with a caret, and the hint. If src is nil, source lines are omitted.
func (ds Diagnostics) Format(w io.Writer, src source.Source) (err error) {
	if len(ds) > 0 {
		_, err = io.WriteString(w, ds.Text(src))
	}
	return err
}

// Text returns the output of Format.
func (ds Diagnostics) Text(src source.Source) string {
	var b strings.Builder
	files := map[FileName]*excerpts{}
	for _, d := range ds {
		fmt.Fprintln(&b, d)
		if text, column, ok := sourceLine(files, src, d.Pos); ok {
			text, column = window(text, column)
			fmt.Fprintf(&b, "  %s\n  %s\n", printable(text), caret(text, column))
		}
		if d.Hint != "" {
			fmt.Fprintf(&b, "  hint: %s\n", d.Hint)
		}
	}
	return b.String()
}

// excerpts holds the lines of a file, and their secrets, as far as they were needed.
type excerpts struct {
	rest    string
	m       redact.Scanner
	lines   []string
	secrets map[int][]redact.Span // by line, from 0
}

func newExcerpts(src source.Source, name string) *excerpts {
	text, _, err := source.ReadText(src, name)
	if err != nil || len(text) > source.MaxBytes {
		return &excerpts{}
	}
	return &excerpts{rest: text, m: redact.NewScanner(redact.ForFile(text)), secrets: map[int][]redact.Span{}}
}

func (f *excerpts) readTo(line int) {
	for f.rest != "" && len(f.lines) < line {
		var text string
		text, f.rest, _ = strings.Cut(f.rest, "\n")
		if s := f.m.Line(text); s != nil {
			f.secrets[len(f.lines)] = s
		}
		f.lines = append(f.lines, strings.TrimRight(text, "\r"))
	}
}

// sourceLine returns the line at p with its secrets hidden, and the adjusted column.
func sourceLine(files map[FileName]*excerpts, src source.Source, p Pos) (text string, column int, ok bool) {
	if src == nil || p.Line < 1 || p.Column < 1 {
		return "", 0, false
	}
	f := files[p.File]
	if f == nil {
		f = newExcerpts(src, p.File.String())
		files[p.File] = f
	}
	line := int(p.Line)
	if f.readTo(line); line > len(f.lines) {
		return "", 0, false
	}
	text = f.lines[line-1]
	secrets := f.secrets[line-1]
	return redact.Hide(text, secrets), redact.ShiftColumn(min(int(p.Column), len(text)+1), secrets),
		strings.TrimSpace(text) != ""
}

// window shortens a very long line to the text around a column.
func window(text string, column int) (string, int) {
	if len(text) <= maxShown {
		return text, column
	}
	const before, after, more = 60, 100, "..."
	column = min(column, len(text)+1)
	from, to := max(0, column-1-before), min(len(text), column-1+after)
	for from > 0 && !utf8.RuneStart(text[from]) {
		from--
	}
	for to < len(text) && !utf8.RuneStart(text[to]) {
		to++
	}
	cut, at := text[from:to], column-from
	if from > 0 {
		cut, at = more+cut, at+len(more)
	}
	if to < len(text) {
		cut += more
	}
	return cut, at
}

// printable replaces control characters, because text from a file is untrusted and could drive a
// terminal.
func printable(s string) string {
	plain := 0
	for plain < len(s) && ' ' <= s[plain] && s[plain] <= '~' {
		plain++
	}
	if plain == len(s) {
		return s
	}
	return strings.Map(func(r rune) rune {
		if r != '\t' && (r < ' ' || r == 0x7f || (r >= 0x80 && r < 0xa0) || r == utf8.RuneError) {
			return '?'
		}
		return r
	}, s)
}

// caret returns the ^~~~ line for the word at column, measured in terminal cells. It keeps tabs, so
// that the lines align at any tab width.
func caret(text string, column int) string {
	i := min(column-1, len(text))
	var b strings.Builder
	for _, r := range text[:i] {
		if r == '\t' {
			b.WriteByte('\t')
		} else {
			b.WriteString(strings.Repeat(" ", cells(r)))
		}
	}
	wide := 0
	for _, r := range lex.WordAt(text[i:]) {
		wide += cells(r)
	}
	b.WriteByte('^')
	b.WriteString(strings.Repeat("~", max(0, wide-1)))
	return b.String()
}

// wideRunes take two cells of a terminal (Unicode 16, EastAsianWidth.txt: W and F, the blocks of
// text).
var wideRunes = [][2]rune{{0x1100, 0x115f}, {0x2e80, 0x303e}, {0x3041, 0xa4cf}, {0xac00, 0xd7a3},
	{0xf900, 0xfaff}, {0xfe30, 0xfe6f},
	{0xff00, 0xff60}, {0xffe0, 0xffe6}, {0x1f300, 0x1f64f}, {0x1f900, 0x1f9ff}, {0x20000, 0x3fffd}}

// cells returns the width of a character in a terminal.
func cells(r rune) int {
	if r < wideRunes[0][0] && !unicode.Is(unicode.Mn, r) {
		return 1
	}
	if unicode.Is(unicode.Mn, r) {
		return 0
	}
	for _, w := range wideRunes {
		if r >= w[0] && r <= w[1] {
			return 2
		}
	}
	return 1
}
