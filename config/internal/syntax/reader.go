package syntax

import (
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// reader expands files into statements and braces, for one config ID.
type reader struct {
	src  source.Source
	id   string
	sink *diag.Sink
	opt  Options
	out  Handler
	tree *builder // same as out in Parse; nil in Scan

	offer Offer // nil in Parse

	frames   []*frame
	vars     map[string]*variable
	ids      []Word            // see Result.ConfigIDs
	seen     map[string]bool   // names in ids
	randoms  int               // uses of ${_RANDOM}
	reported map[diag.Pos]bool // positions of those already reported

	// Totals that are compared with limits.
	bytes, files  int
	pieces        int // see maxPieces
	expanded      int // bytes produced by variables
	lookedAhead   int // bytes scanned to find a wrong brace
	substitutions int

	words     []Word // buffer for the current statement
	cut       Cut    // of the current line
	candidate candidate
	skipped   bool
	stopped   bool
	// deferChecks is set if there are cached blocks; see checkUncached.
	deferChecks bool
}

// frame is a source of physical lines: a file, a multi-line variable or a repetition.
type frame struct {
	file   string
	name   diag.FileName // file, interned
	data   string        // rest of the file
	lineno int32
	line   string // the current line
	body   []Line // remaining lines of a variable; nil for a file
	depth  int    // nesting of variables
	parent *frame // the file that includes this one
	rep    *repetition

	whole   string // the file; empty once checkUncached has checked all of it
	checked int    // offset in whole of the end of the last cached block
}

func (f *frame) next() (Line, bool) {
	if f.body != nil {
		if len(f.body) == 0 {
			return Line{}, false
		}
		l := f.body[0]
		f.body = f.body[1:]
		return l, true
	}
	if f.data == "" {
		return Line{}, false
	}
	text := f.data
	if i := strings.IndexByte(text, '\n'); i >= 0 {
		text, f.data = text[:i], text[i+1:]
	} else {
		f.data = ""
	}
	f.lineno++
	f.line = text
	return Line{Text: strings.TrimSuffix(text, "\r"), Pos: diag.Pos{File: f.name, Line: f.lineno, Column: 1}}, true
}

// stop ends the parse, when continuing would take too long or bury the cause.
func (r *reader) stop() { r.stopped = true; r.frames = nil }

func (r *reader) run() {
	for len(r.frames) > 0 && !r.stopped {
		f := r.frames[len(r.frames)-1]
		if f.rep != nil {
			r.repeat(f)
			continue
		}
		if f.body == nil && r.opt.Cache != nil {
			if r.checkCandidate(f); r.reuseService(f) {
				continue
			}
		}
		if f.body == nil && r.opt.Skip != nil && r.skipService(f) {
			continue
		}
		if f.body == nil && r.offer != nil && r.offerService(f) {
			continue
		}
		if f.body == nil && !r.opt.NoFastPath && r.fast(f) {
			if r.sink.Full() {
				r.stop()
			}
			continue
		}
		if l, ok := f.next(); !ok {
			r.checkUncached(f)
			r.frames = r.frames[:len(r.frames)-1]
		} else if f.body != nil || r.checkLine(l) {
			if r.logicalLine(l, f); r.sink.Full() {
				r.stop()
			}
		}
	}
}

// checkLine reports whether a physical line is usable. keepalived 2.2.7 silently cuts a line at a NUL
// byte. 2.4.3 drops the line, and so does quorate, with an error.
func (r *reader) checkLine(l Line) bool {
	r.out.Line(l)
	for i := 0; i < len(l.Text); i++ {
		if c := l.Text[i]; c < ' ' && !lex.IsBlank(c) {
			r.sink.Errorf(l.PosAt(i), "bad-byte", "", "delete this byte; a configuration is plain text",
				"the line contains the control character 0x%02x and is ignored", c)
			return false
		}
	}
	if len(l.Text) > MaxLine {
		r.sink.Errorf(l.Pos, "line-too-long", "", "split the line",
			"the line is too long: it has %d bytes; at most %d are read", len(l.Text), MaxLine)
		return false
	}
	if len(l.Text) > MaxKeepalivedLine {
		r.sink.Warnf(l.Pos, "line-too-long", "",
			"shorten the line if keepalived also needs to read this file",
			"the line has %d bytes; keepalived reads at most %d and treats the rest as another line",
			len(l.Text), MaxKeepalivedLine)
	}
	return true
}

// logicalLine processes a line in keepalived's order: comment, @ID, definition, ~SEQ and ~LST,
// substitution, include, braces. After a substitution it starts over.
func (r *reader) logicalLine(l Line, f *frame) {
	r.sink.Line, r.cut = l.Text, 0
	l = r.stripComment(l)
	r.checkCharacters(l)
	for {
		l = l.trimLeft()
		if l.Text == "" {
			return
		}
		switch l.Text[0] {
		case '@':
			rest, ok := r.conditional(l)
			if !ok {
				r.skipBody(rest, f)
				return
			}
			l = rest
			continue
		case '$':
			if r.define(l, f) {
				return
			}
		case '~':
			if r.sequence(l, f) {
				return
			}
		}
		next, changed, ok := r.substitute(l, f, true)
		if !ok {
			return
		}
		if !changed {
			break
		}
		l = r.stripComment(next)
	}
	r.split(l, f)
}

// stripComment cuts at the first # or ! outside double quotes. A backslash does not prevent that:
// keepalived turns \# into #, but its child processes strip comments again.
func (r *reader) stripComment(l Line) Line {
	quoted := false
	for i := 0; i < len(l.Text); i++ {
		switch l.Text[i] {
		case '"':
			quoted = !quoted
		case '#', '!':
			if quoted {
				continue
			}
			if i > 0 && l.Text[i-1] == '\\' {
				r.sink.Warnf(l.PosAt(i-1), "escaped-comment", "", "put the word in double quotes",
					"the %c starts a comment even after a backslash, so the rest of the line is ignored, "+
						"as in keepalived", l.Text[i])
				i--
			}
			r.cut = cutAt(l.Text, i)
			return l.slice(0, i)
		}
	}
	return l
}

// conditional reads "@ID rest" or "@^ID rest", and reports whether rest applies to this director.
func (r *reader) conditional(l Line) (rest Line, ok bool) {
	t := l.Text[1:]
	not := strings.HasPrefix(t, "^")
	if not {
		t = t[1:]
	}
	n := strings.IndexAny(t, lex.Blanks)
	if n <= 0 {
		r.sink.Warnf(l.Pos, "empty-conditional", "@",
			"use @NAME, then a space, then the configuration line",
			"@ must be followed by a name and a space; every director ignores this line")
		return Line{}, false
	}
	id := t[:n]
	if !r.seen[id] {
		if r.seen == nil {
			r.seen = map[string]bool{}
		}
		r.seen[id] = true
		r.ids = append(r.ids, Word{Text: id, Pos: l.Pos})
	}
	skip := len(l.Text) - len(t) + n
	return l.slice(skip, len(l.Text)).trimLeft(), (id == r.id) != not
}

// split cuts a line at the braces outside quotes, which need no spaces around them. The text after a
// brace is a logical line again.
func (r *reader) split(l Line, f *frame) {
	start, quoted, quoteAt := 0, false, 0
	for i := 0; i <= len(l.Text); i++ {
		if i == start {
			// Each segment may start with a directive.
			rest := l.slice(i, len(l.Text)).trimLeft()
			for strings.HasPrefix(rest.Text, "@") {
				covered, ok := r.conditional(rest)
				if !ok {
					if hasUnmatchedClose(covered.Text) {
						r.sink.Warnf(rest.Pos, "conditional-brace", "@", "put the } on a line of its own",
							"the @ prefix hides this line from director %q, including the closing }",
							r.id)
					}
					return
				}
				rest = covered
			}
			i = len(l.Text) - len(rest.Text)
			start = i
			if strings.HasPrefix(rest.Text, "$") && r.define(rest, f) {
				return
			}
			if r.include(rest, f) {
				return
			}
			if r.sequence(rest, f) {
				return // it repeats what follows the brace
			}
		}
		if i == len(l.Text) {
			break
		}
		switch c := l.Text[i]; c {
		case '"':
			quoted, quoteAt = !quoted, i
		case '{', '}':
			if quoted {
				continue
			}
			r.statement(l.slice(start, i))
			if c == '{' {
				r.out.Open(l.PosAt(i))
			} else {
				r.out.Close(l.PosAt(i))
			}
			if r.tree != nil && r.tree.tooDeep || r.sink.Full() {
				r.stop()
				return
			}
			start = i + 1
		}
	}
	s := r.statement(l.slice(start, len(l.Text)))
	if s == nil {
		return
	}
	if s.Cut = r.cut; quoted && r.tree != nil { // Scan leaves it to the handler; see Word.Unclosed
		// The statement is still used, so that the rest can be validated.
		r.sink.Reactf(s.ReactionToQuote(), l.PosAt(quoteAt), diag.CodeUnmatchedQuote, "",
			"close the quote on the same line", "the quote that starts here is never closed")
	}
}

// hasUnmatchedClose reports whether text closes a block that it did not open.
func hasUnmatchedClose(text string) bool {
	depth, quoted := 0, false
	for _, c := range []byte(text) {
		switch {
		case c == '"':
			quoted = !quoted
		case c == '{' && !quoted:
			depth++
		case c == '}' && !quoted:
			if depth--; depth < 0 {
				return true
			}
		}
	}
	return false
}

func (r *reader) statement(l Line) *Stmt {
	l = l.trim()
	if l.Text == "" {
		return nil
	}
	r.words = l.Words(r.words[:0])
	n := len(lex.WordAt(l.Text))
	s := r.out.Statement(r.words)
	s.Rest = l.slice(n, len(l.Text)).trimLeft()
	if s.Def.HasOwnQuoting() && n < len(l.Text) && !lex.IsBlank(l.Text[n]) {
		r.splitGlued(s)
	}
	return s
}

// splitGlued handles lines such as script"/bin/check". For keywords with their own quoting, keepalived
// 2.2.7 joins pieces that touch, so that text is part of the keyword and not the value.
func (r *reader) splitGlued(s *Stmt) {
	parts, open := lex.SplitQuoted(s.Rest.Text, false)
	if open {
		return // reported elsewhere
	}
	n := len(s.Rest.Text)
	if len(parts) > 1 {
		n = parts[1].Offset
	}
	s.Glued, s.Rest = strings.TrimRight(s.Rest.Text[:n], lex.Blanks), s.Rest.slice(n, len(s.Rest.Text))
	if len(parts) > 1 {
		r.sink.Warnf(s.Pos, "missing-blank", s.Keyword(), "put a space after "+s.Keyword(),
			`a space is missing after %[1]s, so keepalived skips %[2]s and uses "%[3]s" as the value`,
			s.Keyword(), lex.Shorten(Literal(s.Glued)), lex.Shorten(Literal(s.Rest.Text)))
	}
}

// fileFrame returns the file in which the frame is used.
func (f *frame) fileFrame() *frame {
	for f.body != nil && f.parent != nil {
		f = f.parent
	}
	return f
}
