package config

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// String returns the word that operators see: "error", "warning" or "info".
func (s Severity) String() string {
	switch s {
	case Error:
		return "error"
	case Warning:
		return "warning"
	case Info:
		return "info"
	}
	return fmt.Sprintf("severity(%d)", uint8(s))
}

// String is the first line of what Format prints.
func (d Diagnostic) String() string {
	return fmt.Sprintf("%s: %s: %s [%s]%s", d.Pos, d.Severity, d.Message, d.Code, d.Extent())
}

// Extent says for which directors and on how many more lines a finding holds; empty when Pos says
// all.
func (d Diagnostic) Extent() string {
	s := ""
	switch {
	case d.More == 1:
		s = " (and on 1 more line)"
	case d.More > 1:
		s = fmt.Sprintf(" (and on %d more lines)", d.More)
	}
	if len(d.Nodes) > 0 {
		s += " (for " + strings.Join(d.Nodes, ", ") + ")"
	}
	return s
}

// Advice reports whether keepalived's own test would say nothing about it: the file does what it
// says, but that may not be what was meant. clusterd -t prints it and leaves the exit status alone.
func (d Diagnostic) Advice() bool {
	return d.Severity == Info || d.Severity == Warning && slices.Contains(advice, d.Code)
}

var advice = []string{
	"address-not-owned", "ah-trap", "check-source-moves", "check-too-slow", "close-priorities",
	"comment-in-value", "default-priority", "duplicate-address", "duplicate-keyword", "escapes-differ",
	"first-address",
	"include-no-match", "interface-without-address", "mixed-families", "no-check", "no-check-source",
	"no-effect", "no-effect-yet", "nopreempt-weight", "own-address", "quorum-without-sorry",
	"readable-secret",
	"server-is-service", "server-is-vip", "short-advert-int", "short-check-timer", "surplus-words", "unsafe-argument",
	"weight-too-large", "weight-too-small",
	"mixed-line-ends", codeComment, codeEmpty, codeInvisible, codeLookalike, codeNotUTF8, codeQuotes, codeSemicolon,
}

// Diagnostics are the findings of one reading, in the order of Sort.
type Diagnostics []Diagnostic

// HasErrors reports whether the file must be refused.
func (ds Diagnostics) HasErrors() bool { return ds.Count(Error) > 0 }

const unlistedSuffix = " more findings of this kind are not listed"

// unlisted returns the number of findings that d summarizes, or 0 for an ordinary finding. It is read
// from the message so that it survives the API.
func (d Diagnostic) unlisted() int {
	if count, ok := strings.CutSuffix(d.Message, unlistedSuffix); ok {
		if n, err := strconv.Atoi(count); err == nil {
			return n
		}
	}
	return 0
}

// Count returns how many findings have severity s, including those that are not listed.
func (ds Diagnostics) Count(s Severity) int {
	n := 0
	for _, d := range ds {
		if d.Severity == s {
			n += max(1, d.unlisted())
		}
	}
	return n
}

// Errors has the errors in one line, as an entry of a log is one. The first of them is often what
// follows from the next: a block lacks the keyword that is misspelt in it.
func (ds Diagnostics) Errors() string {
	const most = 5
	var list []string
	for _, d := range ds {
		if d.Severity == Error {
			list = append(list, d.String())
		}
	}
	if more := len(list) - most; more > 0 {
		list = append(list[:most], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(list, "; ")
}

// Sort orders by file, line and column, errors first where they share a place.
func (ds Diagnostics) Sort() {
	slices.SortStableFunc(ds, func(a, b Diagnostic) int {
		return cmp.Or(
			comparePos(a.Pos, b.Pos),
			cmp.Compare(b.Severity, a.Severity),
			cmp.Compare(a.Code, b.Code),
			cmp.Compare(a.unlisted(), b.unlisted()),
			cmp.Compare(a.Message, b.Message),
		)
	})
}

// Format writes the findings as a compiler would: a first line
// "file:line:col: error: message [code]", the physical line, a caret under the
// word meant, and the hint. src supplies the lines; nil leaves them out.
func (ds Diagnostics) Format(w io.Writer, src Source) error {
	files := map[FileName]*shown{}
	for _, d := range ds {
		if _, err := fmt.Fprintln(w, d.String()); err != nil {
			return err
		}
		if text, column, ok := sourceLine(files, src, d.Pos); ok {
			text, column = window(text, column)
			if _, err := fmt.Fprintf(w, "  %s\n  %s\n", printable(text), caret(text, column)); err != nil {
				return err
			}
		}
		if d.Hint != "" {
			if _, err := fmt.Fprintf(w, "  hint: %s\n", d.Hint); err != nil {
				return err
			}
		}
	}
	return nil
}

// Text is Format into a string.
func (ds Diagnostics) Text(src Source) string {
	var b strings.Builder
	_ = ds.Format(&b, src) // a strings.Builder never fails
	return b.String()
}

// shown is a file of which lines are shown. It is read as far as they go.
type shown struct {
	rest    string
	m       masker
	lines   []string
	secrets map[int][]span // by line, from 0
}

func newShown(src Source, name string) *shown {
	text, _, err := readText(src, name)
	if err != nil || len(text) > MaxBytes {
		return &shown{}
	}
	return &shown{rest: text, m: masker{vars: secretVariables(Files{"": text})}, secrets: map[int][]span{}}
}

func (f *shown) readTo(line int) {
	for f.rest != "" && len(f.lines) < line {
		var text string
		text, f.rest, _ = strings.Cut(f.rest, "\n")
		if s := f.m.line(text); s != nil {
			f.secrets[len(f.lines)] = s
		}
		f.lines = append(f.lines, strings.TrimRight(text, "\r"))
	}
}

// sourceLine returns a line without its secrets, and where the column is in it.
func sourceLine(files map[FileName]*shown, src Source, p Pos) (text string, column int, ok bool) {
	if src == nil || p.Line < 1 || p.Column < 1 {
		return "", 0, false
	}
	f := files[p.File]
	if f == nil {
		f = newShown(src, p.File.String())
		files[p.File] = f
	}
	line := int(p.Line)
	if f.readTo(line); line > len(f.lines) {
		return "", 0, false
	}
	text = f.lines[line-1]
	secrets := f.secrets[line-1]
	return hide(text, secrets), hideColumn(min(int(p.Column), len(text)+1), secrets),
		strings.TrimSpace(text) != ""
}

// window cuts a line that nobody can read in a terminal to what stands around a column.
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

// printable replaces what could steer a terminal: a configuration file is foreign text.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r != '\t' && (r < ' ' || r == 0x7f || (r >= 0x80 && r < 0xa0) || r == utf8.RuneError) {
			return '?'
		}
		return r
	}, s)
}

// caret returns the line to print below text: blanks (tabs kept, so that both lines
// align whatever the tab width) and ^~~~ as long as the word at column, counted in the
// cells of a terminal.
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
	for _, r := range wordAt(text[i:]) {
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

// cells is how much room a character takes in a terminal.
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

// wordAt returns the word that starts s, quotes included.
func wordAt(s string) string {
	if s == "" {
		return ""
	}
	if s[0] == '"' {
		if j := strings.IndexByte(s[1:], '"'); j >= 0 {
			return s[:j+2]
		}
		return strings.TrimRight(s, " \t")
	}
	if strings.HasPrefix(s, "${") {
		if j := strings.IndexByte(s, '}'); j > 0 {
			return s[:j+1]
		}
	}
	if j := strings.IndexAny(s, " \t\f\v\"{}#!"); j > 0 {
		return s[:j]
	} else if j == 0 {
		return s[:1]
	}
	return s
}

// sink gathers findings up to a limit: a hostile file must not cost memory. Errors fill it
// up, which ends the reading. A warning or remark that says the same of several lines stands
// at the first of them. Those of one kind are counted from maxOfKind on, so that a large file
// is read to its end.
type sink struct {
	list        Diagnostics
	errors      int
	full        bool
	kinds       map[string]*kindCount
	now         *stmt  // being judged: what is secret in it is not in a finding
	line        string // being read
	comment     word   // the last // or /* in a list entry, which explains an error at its position
	commentHint string // for that word
	memo        *remembered
	marks       int // findings, and what has an effect elsewhere: see Memo
}

type kindCount struct {
	n    int
	last Diagnostic           // by position; the summary of unlisted findings goes there
	said map[string]*repeated // by file, keyword, message and hint
}

// repeated is a finding that several lines have.
type repeated struct {
	at   int // in the list
	last Pos
}

func (s *sink) add(d Diagnostic) {
	if s.full {
		return
	}
	if w := s.comment; w.text != "" && d.Severity == Error && d.Pos == w.pos {
		d.Message, d.Hint = w.text+" does not start a comment: it is read as a value", s.commentHint
	}
	d.Message, d.Hint = printable(d.Message), printable(d.Hint)
	if s.memo != nil && s.memo.listens {
		s.memo.heard = append(s.memo.heard, d)
	} else {
		s.marks++
	}
	if d.Severity < Error {
		k := s.kinds[d.Code]
		if k == nil {
			if s.kinds == nil {
				s.kinds = map[string]*kindCount{}
			}
			k = &kindCount{last: d, said: map[string]*repeated{}}
			s.kinds[d.Code] = k
		}
		key := strings.Join([]string{d.File.String(), d.Keyword, d.Message, d.Hint}, "\x00")
		if r := k.said[key]; r != nil && len(d.Nodes) == 0 {
			if r.last.Line != d.Line { // a line that is repeated has its findings once
				s.list[r.at].More++
				r.last = d.Pos
				if comparePos(d.Pos, s.list[r.at].Pos) < 0 {
					s.list[r.at].Pos = d.Pos
				}
			}
			return
		}
		if comparePos(d.Pos, k.last.Pos) > 0 {
			k.last = d
		}
		if k.n++; k.n > maxOfKind {
			return
		}
		k.said[key] = &repeated{at: len(s.list), last: d.Pos}
		s.list = append(s.list, s.clean(d))
		return
	}
	if s.errors++; s.errors > maxDiagnostics {
		s.full = true
		s.list = append(s.list, Diagnostic{Severity: Error, Code: "too-many-errors", Pos: d.Pos,
			Message: fmt.Sprintf("more than %d errors; the rest of the file is not checked", maxDiagnostics),
			Hint:    "is this a keepalived.conf? fix the first errors and check it again"})
		return
	}
	s.list = append(s.list, s.clean(d))
}

// clean takes the secrets of what is being read out of a finding.
func (s *sink) clean(d Diagnostic) Diagnostic {
	about := func(text string, m masker) {
		if secrets := m.line(text); len(secrets) > 0 {
			d.Message, d.Hint, d.Keyword = withoutSecrets(d.Message, text, secrets),
				withoutSecrets(d.Hint, text, secrets), withoutSecrets(d.Keyword, text, secrets)
		}
	}
	about(s.line, masker{})
	if s.now != nil && len(s.now.words) > 0 {
		about(s.now.text(), s.now.masker())
	}
	return d
}

// close says how many findings were counted only, and sorts.
func (s *sink) close() Diagnostics {
	codes := make([]string, 0, len(s.kinds))
	for code, k := range s.kinds {
		if k.n > maxOfKind {
			codes = append(codes, code)
		}
	}
	slices.Sort(codes)
	for _, code := range codes {
		k := s.kinds[code]
		s.list = append(s.list, Diagnostic{Severity: k.last.Severity, Code: code, Pos: k.last.Pos,
			Keyword: k.last.Keyword,
			Message: strconv.Itoa(k.n-maxOfKind) + unlistedSuffix})
	}
	idle := map[Pos]bool{} // lines that do nothing: how old their words are is no matter
	for _, d := range s.list {
		if d.Code == "ignored" {
			idle[Pos{File: d.File, Line: d.Line}] = true
		}
	}
	s.list = slices.DeleteFunc(s.list, func(d Diagnostic) bool {
		return d.Code == "deprecated" && idle[Pos{File: d.File, Line: d.Line}]
	})
	s.list = mergeCauses(s.list)
	s.list.Sort()
	// A line that is repeated, or a variable that is used twice, has its findings once.
	s.list = slices.CompactFunc(s.list, func(a, b Diagnostic) bool {
		return a.Pos == b.Pos && a.Code == b.Code && a.Message == b.Message && slices.Equal(a.Nodes, b.Nodes)
	})
	return s.list
}

func (s *sink) errorf(p Pos, code, keyword, hint, format string, args ...any) {
	s.add(Diagnostic{Severity: Error, Code: code, Pos: p, Keyword: keyword, Hint: hint,
		Message: fmt.Sprintf(format, args...)})
}

func (s *sink) warnf(p Pos, code, keyword, hint, format string, args ...any) {
	s.add(Diagnostic{Severity: Warning, Code: code, Pos: p, Keyword: keyword, Hint: hint,
		Message: fmt.Sprintf(format, args...)})
}

func (s *sink) infof(p Pos, code, keyword, hint, format string, args ...any) {
	s.add(Diagnostic{Severity: Info, Code: code, Pos: p, Keyword: keyword, Hint: hint,
		Message: fmt.Sprintf(format, args...)})
}
