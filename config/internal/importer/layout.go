package importer

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/rope"
	"quorate/config/internal/syntax"
)

// Merge decides which statements and braces the result has. This file writes them with the comments
// and the layout of the original files: a line that needs no change is copied as it is.

// physicalLine is a line of an original file.
type physicalLine struct {
	text     string
	comment  int // offset of the comment, or the length of text
	pos      diag.Pos
	first    int      // sequence number of its first statement or brace; see process.seq
	count    int      // how many it has
	literal  bool     // it has no condition, variable, repetition or include
	above    []string // the comments and blank lines that precede it
	lastUsed int      // sequence number of the last of them that is in the result
}

func (l *physicalLine) indent() string {
	n := 0
	for n < len(l.text) && lex.IsBlank(l.text[n]) {
		n++
	}
	return l.text[:n]
}

func (l *physicalLine) code() string {
	return strings.Trim(l.text[:l.comment], lex.Blanks)
}

// tail returns the comment at the end of the line, with the white space before it.
func (l *physicalLine) tail() string {
	i := l.comment
	if i == len(l.text) {
		return ""
	}
	return l.text[len(strings.TrimRight(strings.TrimSuffix(l.text[:i], `\`), lex.Blanks)):]
}

// original is one director's configuration, line by line, with its includes in place.
type original struct {
	lines []*physicalLine
	bySeq []*physicalLine // index 0 is unused
	below []string        // the comments after the last statement
	slab  slab[physicalLine]

	inPlaceOf *physicalLine // of the folded service that these lines are from, if they are
}

func (o *original) reset() {
	o.lines, o.bySeq = o.lines[:0], o.bySeq[:0]
	o.slab.rewind()
}

var expands = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(^|[{}])\s*(@|~|include)|\$`) })

func (o *original) addLine(l syntax.Line) {
	p := o.slab.next()
	p.text, p.pos, p.comment = l.Text, l.Pos, lex.CommentStart(l.Text)
	p.literal = !lex.MayExpand(l.Text[:p.comment]) || !expands().MatchString(p.code())
	o.lines = push(o.lines, p)
}

// addToken attributes the next statement or brace to the line that was read last.
func (o *original) addToken(at diag.Pos) {
	if len(o.bySeq) == 0 {
		o.bySeq = append(o.bySeq, nil)
	}
	l := o.lines[len(o.lines)-1]
	if l.count++; l.count == 1 {
		l.first = len(o.bySeq)
	}
	l.literal = l.literal && at.File == l.pos.File && at.Line == l.pos.Line
	o.bySeq = push(o.bySeq, l)
}

// attachComments moves the comments of lines that have nothing in the result to the next line that
// has. kept holds the lines with comments that are in the result for any director.
func (o *original) attachComments(kept map[string]bool) {
	var pending []string
	for _, l := range o.lines {
		if l.lastUsed > 0 {
			l.above, pending = pending, nil
			if l.tail() != "" && l.code() == "" { // a repetition continued after the end of an include
				l.above, l.text, l.comment = append(l.above, l.text), "", 0
			}
			continue
		}
		switch code := l.code(); {
		case code == "":
			pending = append(pending, l.text)
		case syntax.IsInclude(lex.FirstWord(lex.SkipConditions(code))):
			pending = append(pending, l.indent()+"# "+strings.TrimLeft(l.text, lex.Blanks))
		case l.tail() != "" && !kept[l.text]:
			pending = append(pending, l.indent()+l.text[l.comment:])
		}
	}
	if o.below = pending; o.inPlaceOf != nil {
		o.lines[0].above = o.inPlaceOf.above
	}
}

// origin is a statement or brace in a director's original.
type origin struct {
	*original
	seq int
}

func (o origin) line() *physicalLine { return o.bySeq[o.seq] }

// token is a statement or a brace of the result.
type token struct {
	text     string
	depth    int
	prefixes []string // the token is written once with each; "" is for all directors
	from     []origin // the first one gives the layout; empty if the originals lack the token
	changed  bool     // its text differs from the original
	opens    bool     // it is the { of the previous token
	variant  bool     // it is another director's version of the previous token
	whole    bool     // it is the finished lines of a service, and its findings have positions in them
	findings []diag.Diagnostic
}

// lineWriter writes tokens.
type lineWriter struct {
	name     string
	b        rope.Builder
	lines    int
	indents  []string // of the last token at each depth
	findings []diag.Diagnostic
	written  map[string]bool // the comments above the current setting
}

// writeTokens returns the text of the file called name, and the tokens' findings with their
// positions in it.
func writeTokens(name string, tokens []*token, originals []*original) (string, []diag.Diagnostic) {
	kept := map[string]bool{}
	for _, t := range tokens {
		for _, o := range t.from {
			l := o.line()
			if l.lastUsed = max(l.lastUsed, o.seq); l.tail() != "" {
				kept[l.text] = true
			}
		}
	}
	var below [][]string
	for _, o := range originals {
		o.attachComments(kept)
		below = append(below, o.below)
	}
	w := &lineWriter{name: name}
	for len(tokens) > 0 {
		tokens = tokens[w.next(tokens):]
	}
	w.written = nil
	w.comments(below)
	return w.b.String(), w.findings
}

// unchanged returns how many of the first tokens make up a whole original line, or 0.
func unchanged(tokens []*token) int {
	if len(tokens[0].from) == 0 {
		return 0
	}
	first := tokens[0].from[0]
	l := first.line()
	if !l.literal || l.count > len(tokens) {
		return 0
	}
	for i, t := range tokens[:l.count] {
		if t.changed || t.prefixes[0] != "" || len(t.from) == 0 ||
			t.from[0] != (origin{first.original, l.first + i}) {
			return 0
		}
	}
	return l.count
}

// next writes one line, with the comments above it, and returns the number of tokens on that line.
func (w *lineWriter) next(tokens []*token) int {
	t := tokens[0]
	if !t.variant {
		w.written = nil
	}
	if t.whole {
		w.service(t)
		return 1
	}
	n := unchanged(tokens)
	copied, text := n > 0, t.text
	if !copied {
		if n = 1; len(tokens) > 1 && tokens[1].opens {
			n, text = 2, text+" {"
		}
	}
	var above [][]string
	var tails []string
	for _, k := range tokens[:n] {
		for _, o := range k.from {
			l := o.line()
			if l.above != nil {
				above, l.above = append(above, l.above), nil
			}
			if o.seq == l.lastUsed && l.tail() != "" {
				tails, l.lastUsed = append(tails, l.tail()), 0
			}
		}
	}
	indent, tail := w.indent(t), ""
	if copied {
		l := t.from[0].line()
		text, tail = strings.TrimSuffix(l.text[len(indent):], l.tail()), l.tail()
	} else if len(tails) > 0 {
		tail = tails[0]
	}
	for _, other := range tails { // a line has room for one comment
		if other = strings.TrimLeft(other, lex.Blanks); other != strings.TrimLeft(tail, lex.Blanks) {
			above = append(above, []string{indent + other})
		}
	}
	w.comments(above)
	for _, prefix := range t.prefixes {
		w.write(indent, prefix, text, tail)
	}
	for _, k := range tokens[:n] {
		for _, d := range k.findings {
			d.Pos = diag.At(w.name, w.lines, len(indent)+len(t.prefixes[len(t.prefixes)-1])+1+int(d.Column))
			w.report(d)
		}
		for len(w.indents) <= k.depth {
			w.indents = append(w.indents, "")
		}
		w.indents[k.depth] = indent
	}
	return n
}

// service writes a whole token, with the comments above it.
func (w *lineWriter) service(t *token) {
	var above [][]string
	for _, o := range t.from {
		if l := o.line(); l.above != nil {
			above, l.above = append(above, l.above), nil
		}
	}
	w.comments(above)
	for _, d := range t.findings {
		d.Pos = diag.At(w.name, w.lines+int(d.Line), int(d.Column))
		w.report(d)
	}
	for line := range strings.Lines(t.text) {
		w.write(strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r"))
	}
}

func (w *lineWriter) report(d diag.Diagnostic) {
	d.Keyword = strings.Clone(d.Keyword) // it must not keep the original file in memory
	w.findings = append(w.findings, d)
}

// indent returns the original indentation of a token that started its line, and otherwise one that
// fits the surrounding lines.
func (w *lineWriter) indent(t *token) string {
	if len(t.from) > 0 {
		if l := t.from[0].line(); l.first == t.from[0].seq {
			return l.indent()
		}
	}
	switch {
	case (t.text == "}" || t.text == "# }" || t.opens) && t.depth < len(w.indents):
		return w.indents[t.depth]
	case t.depth > 0 && t.depth <= len(w.indents):
		return w.indents[t.depth-1] + "    "
	}
	return ""
}

// comments writes the comments that several directors have in one place: all of the first list, and
// from the others what is not there yet.
func (w *lineWriter) comments(lists [][]string) {
	if len(lists) == 0 {
		return
	}
	if w.written == nil {
		w.written = map[string]bool{}
	}
	written := w.written
	for _, list := range lists {
		list = slices.DeleteFunc(list, func(c string) bool { return written[strings.Trim(c, lex.Blanks)] })
		for _, c := range list {
			written[strings.Trim(c, lex.Blanks)] = true
			w.write(c)
		}
	}
}

func (w *lineWriter) write(parts ...string) {
	w.b.Add(parts...)
	w.b.Add("\n")
	w.lines++
}
