package config

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Text that was pasted from a web page, a word processor or another configuration language often
// parses, but does not mean what it looks like. keepalived and earlier releases run such files, so
// the findings here are warnings, and the values are used as written.

const (
	codeInvisible = "invisible-character"
	codeLookalike = "lookalike-character"
	codeQuotes    = "typographic-quotes"
	codeNotUTF8   = "not-utf8"
	codeComment   = "foreign-comment"
	codeSemicolon = "trailing-semicolon"
	codeEmpty     = "configures-nothing"
)

// RejectNew turns into errors the warnings for which a new file is refused. check, push and import
// call it. Code that loads a stored generation or starts a daemon must not.
func (ds Diagnostics) RejectNew() {
	for i := range ds {
		if ds[i].Code == codeQuotes {
			ds[i].Severity = Error
		}
	}
}

// pasteDamage returns the errors that show that copying has broken the syntax of a file. import refuses
// such a file, because commenting out the broken lines would leave only fragments of it.
func pasteDamage(ds Diagnostics) Diagnostics {
	return slices.DeleteFunc(ds, func(d Diagnostic) bool {
		damaged := d.Code == codeLookalike || d.Code == codeInvisible || d.Code == codeLineNumbers ||
			d.Code == "unknown-keyword" && (invisible(d.Keyword) != "" || d.Hint == lineNumberHint)
		return d.Severity != Error || !damaged
	})
}

const (
	lineNumberHint   = "if this is a line number from a listing, delete it"
	commentsHint     = "comments start with # or !"
	semicolonHint    = "delete the semicolon"
	blockCommentNote = "the lines between /* and */ are not commented out and take effect"
)

// opensComment reports whether word i starts a /* comment that does not end in the same statement.
func (s *stmt) opensComment(i int) bool {
	return strings.HasPrefix(s.words[i].text, "/*") &&
		!slices.ContainsFunc(s.words[i:], func(w word) bool { return strings.Contains(w.text, "*/") })
}

// commentHint is the hint for word i, which starts a comment in another language.
func (s *stmt) commentHint(i int) string {
	if s.opensComment(i) {
		return blockCommentNote + "; " + commentsHint
	}
	return commentsHint
}

func isInvisible(r rune) bool {
	return r >= 0x7f && (unicode.IsSpace(r) || unicode.In(r, unicode.Cf, unicode.Cc,
		unicode.Other_Default_Ignorable_Code_Point))
}

func isTypographicQuote(r rune) bool {
	return strings.ContainsRune("“”„‟‘’‚«»＂＇", r)
}

// lookalike returns the ASCII character that r resembles, or 0.
func lookalike(r rune) rune {
	switch {
	case r >= '！' && r <= '～':
		return r - '！' + '!'
	case r == '。':
		return '.'
	case r >= '‐' && r <= '―', r == '−':
		return '-'
	}
	return 0
}

func isASCII(s string) bool {
	for i := range len(s) {
		if s[i] >= 0x7f {
			return false
		}
	}
	return true
}

// checkCharacters reports the first misleading character of each kind in a line without its comment.
func (r *reader) checkCharacters(l line) {
	if isASCII(l.text) {
		return
	}
	kw := shorten(firstWord(skipConditions(strings.TrimLeft(l.text, blanks))))
	var reported []string
	warn := func(i int, code, hint, format string, args ...any) {
		if !slices.Contains(reported, code) {
			reported = append(reported, code)
			r.sink.warnf(l.posAt(i), code, kw, hint, format, args...)
		}
	}
	unclosed := strings.Count(l.text, `"`)%2 != 0
	quote, before := rune(0), ' '
	for i, c := range l.text {
		startsWord := unicode.IsSpace(before) || before == '='
		before = c
		switch ascii := lookalike(c); {
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case c == quote && c != 0:
			quote = 0
		case c == utf8.RuneError && !strings.HasPrefix(l.text[i:], "\ufffd"):
			warn(i, codeNotUTF8, "convert the file, for example: iconv -f latin1 -t utf8 FILE >NEW",
				"the line has a byte that is not UTF-8 outside its comment, so the file cannot be pushed")
		case isInvisible(c):
			warn(i, codeInvisible, "delete it, or replace it with an ordinary space",
				"the invisible character %U is not a separator and becomes part of the word", c)
		case isTypographicQuote(c):
			if quote == 0 && startsWord || unclosed {
				warn(i, codeQuotes, `write straight quotes ("); if the character belongs to the value, put `+
					"straight quotes around the value",
					"the typographic quote %c (%[1]U) does not quote anything and becomes part of the value", c)
			}
		case ascii != 0 && (quote == 0 || ascii == '-' && startsWord):
			warn(i, codeLookalike, "retype it as "+string(ascii),
				"%c (%[1]U) looks like %c but is a different character", c, ascii)
		}
	}
}

// checkPunctuation reports the comments and semicolons of other languages, which are read as values.
// The first values words of the statement are required, so // may start a path there.
func (c *ctx) checkPunctuation(s *stmt, values int) {
	for i, w := range s.words {
		if w.quoted || w.text == "" {
			continue
		}
		if s.kw != nil && s.kw.kind == "kwq" && strings.Contains(s.rest.text, "'") {
			return // the words are not those of the command
		}
		if w.text[0] == '/' && (w.text == "//" ||
			i >= values && (strings.HasPrefix(w.text, "//") || strings.HasPrefix(w.text, "/*"))) {
			if values == 0 {
				c.comment, c.commentHint = word{text: w.text[:2], pos: w.pos}, s.commentHint(i)
			}
			c.warnf(s.markAt(i), codeComment, s.keyword(), s.commentHint(i),
				"%s does not start a comment: it is read as a value", w.text[:2])
			return
		}
		if i == len(s.words)-1 && w.text[len(w.text)-1] == ';' {
			hint := "delete it, or put the value in double quotes"
			if s.hasSecret() {
				hint = "if the peers use it too, put the value in double quotes; otherwise delete it"
			}
			c.warnf(s.markAt(i), codeSemicolon, s.keyword(), hint,
				"the semicolon does not end the statement: it becomes part of the value")
		}
	}
}

func (s *stmt) hasSecret() bool {
	m := s.masker()
	return len(m.line(s.text())) > 0
}

// markAt returns the position for a finding about word i. The words after a password are masked
// together with it, so a caret there would point at the password. The keyword is marked instead.
func (s *stmt) markAt(i int) Pos {
	if s.kw != nil && s.kw.kind == "kwq" { // its text is not made of the words
		return s.words[i].pos
	}
	before, m := *s, s.masker()
	before.words = s.words[:max(i, 1)]
	end := len(before.text())
	if slices.ContainsFunc(m.line(s.text()), func(hidden span) bool { return hidden.from < end && end < hidden.to }) {
		return s.pos
	}
	return s.words[i].pos
}

// checkCut reports a text value that a comment character cuts off, as in /health#top.
func (c *ctx) checkCut(s *stmt) {
	explained := func(d Diagnostic) bool {
		return d.Code == "escaped-comment" && d.File == s.pos.File && d.Line == s.pos.Line
	}
	if s.cut == cutsRest && len(s.words) == 2 && !s.words[1].quoted && !slices.ContainsFunc(c.list, explained) {
		c.warnf(s.words[1].pos, "comment-in-value", s.keyword(),
			"if the text after the # or ! belongs to the value, put the whole value in double quotes; "+
				"otherwise put a space before the comment",
			"%s is cut off at a # or !, which starts a comment, as in keepalived", s.keyword())
	}
}

// mergeCauses leaves one finding where a warning of this file and another finding have one cause.
func mergeCauses(ds Diagnostics) Diagnostics {
	lineOf := func(d Diagnostic) Pos { return Pos{File: d.File, Line: d.Line} }
	syntax := func(d Diagnostic) bool {
		return d.Severity == Error && (d.Code == "unknown-keyword" || d.Code == "missing-brace")
	}
	punctuation := func(d Diagnostic) bool { return d.Code == codeComment || d.Code == codeSemicolon }
	broken, lookalikes, reported := map[Pos]bool{}, map[Pos]bool{}, map[Pos]bool{}
	for _, d := range ds {
		switch {
		case syntax(d):
			broken[lineOf(d)] = true
		case d.Code == codeLookalike:
			lookalikes[lineOf(d)] = true
		}
		if d.Severity >= Warning && !punctuation(d) {
			reported[d.Pos] = true
		}
	}
	ds = slices.DeleteFunc(ds, func(d Diagnostic) bool {
		if lookalikes[lineOf(d)] && (syntax(d) || d.Code == "surplus-words" && broken[lineOf(d)] && d.More == 0) {
			return true
		}
		return d.More == 0 &&
			(punctuation(d) && reported[d.Pos] || d.Code == codeInvisible && broken[lineOf(d)] &&
				invisible(d.Keyword) != "")
	})
	for i, d := range ds {
		if d.Code == codeLookalike && broken[lineOf(d)] {
			ds[i].Severity = Error
		}
	}
	return ds
}
