package syntax

import (
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
	"quorate/config/internal/schema"
)

// Stmt is a statement and, if it has one, its block. Comments, conditions, variables and includes
// are already resolved; values are not yet validated.
type Stmt struct {
	Words []Word
	Pos   diag.Pos
	Def   *schema.Keyword // nil if the keyword is unknown here
	Scope *schema.Block   // the enclosing block; nil if that is unknown
	Top   *Stmt           // the top-level block around it, or nil
	Rest  Line            // the text after the keyword, if Def.HasOwnQuoting
	Glued string          // text that touches the keyword, which keepalived reads as part of it
	Cut   Cut             // what a trailing comment may have cut off

	IsBlock   bool
	anonymous bool     // a block without a keyword
	Cacheable bool     // the block means the same wherever it appears; see Cache
	Digest    Digest   // set if Cacheable
	Open      diag.Pos // of the {
	Children  []*Stmt
	searches  int // calls of LossAfter
}

func (s *Stmt) Keyword() string { return s.Words[0].Text }

// Has reports whether the block has a statement with a keyword.
func (s *Stmt) Has(keyword string) bool {
	return slices.ContainsFunc(s.Children, func(c *Stmt) bool { return c.Keyword() == keyword })
}

func (s *Stmt) Path() string {
	if s.Scope == nil {
		return schema.UnknownPath
	}
	return s.Scope.Path
}

// Text returns the statement as one line, without its block.
func (s *Stmt) Text() string { return string(s.AppendText(make([]byte, 0, 128))) }

// AppendText appends Text to b.
func (s *Stmt) AppendText(b []byte) []byte {
	if len(s.Words) == 0 { // an anonymous block
		return b
	}
	if IsInclude(lex.FirstWord(s.Keyword())) { // without quotes, it would be a directive
		b = append(b, `"`+s.Keyword()+`"`...)
	} else {
		b = append(b, Quote(s.Words[0])...)
	}
	if s.Def.HasOwnQuoting() {
		b = append(b, Literal(s.Glued)...)
		if s.Rest.Text != "" {
			b = append(append(b, ' '), Literal(s.Rest.Text)...)
		}
		return b
	}
	for _, w := range s.Words[1:] {
		b = append(append(b, ' '), QuoteValue(s.Keyword(), w)...)
	}
	return b
}

// special holds the bytes that end a word without quotes, or change its meaning.
var special = func() (t [256]bool) {
	for _, c := range []byte(lex.Blanks + "#!{}$\"") {
		t[c] = true
	}
	return t
}()

func hasSpecial(text string) bool {
	for i := range len(text) {
		if special[text[i]] {
			return true
		}
	}
	return false
}

// Quote returns a word, in quotes if it would not otherwise be read back as one word.
func Quote(w Word) string {
	if w.Unclosed {
		return `"` + w.Text
	}
	if w.Text == "" || hasSpecial(w.Text) || w.Text[0] == '@' || w.Text[0] == '~' {
		if strings.ContainsAny(w.Text, `"`) {
			return w.Text
		}
		return `"` + w.Text + `"`
	}
	return w.Text
}

// QuoteValue is Quote for a value of the keyword kw. It keeps the quotes that allow a semicolon in an
// interface name.
func QuoteValue(kw string, w Word) string {
	s := Quote(w)
	if w.Quoted && strings.Contains(s, ";") && !strings.Contains(s, `"`) && lex.HasField(schema.UncheckedNames, kw) {
		return `"` + s + `"`
	}
	return s
}

func (s *Stmt) Masker() redact.Masker { return redact.InBlock(s.Path()) }

func (s *Stmt) HasSecret() bool {
	m := s.Masker()
	return len(m.Line(s.Text())) > 0
}

// CaretPos returns the position for a finding about word i. The words after a password are masked
// together with it, so a caret there would point at the password. The keyword is marked instead.
func (s *Stmt) CaretPos(i int) diag.Pos {
	if s.Def.HasOwnQuoting() { // its text is not made of the words
		return s.Words[i].Pos
	}
	before, m := *s, s.Masker()
	before.Words = s.Words[:max(i, 1)]
	end := len(before.Text())
	if slices.ContainsFunc(m.Line(s.Text()), func(hidden redact.Span) bool { return hidden.From < end && end < hidden.To }) {
		return s.Pos
	}
	return s.Words[i].Pos
}

// ReactionToQuote returns what keepalived does with a statement that has an unclosed quote. It uses the words
// before the quote. It skips a command, unless the quote is the last character.
func (s *Stmt) ReactionToQuote() diag.Reaction {
	if s.hidesBrace() {
		return diag.Untested // the block's lines may go to the block before it
	}
	if !s.Def.HasOwnQuoting() {
		return diag.Skips
	}
	if strings.HasPrefix(s.Rest.Text, `" `) { // the command's first word is empty
		return diag.Untested
	}
	_, open := lex.SplitQuoted(s.Rest.Text, true)
	_, atEnd := lex.CutLastQuote(s.Rest.Text)
	switch {
	case !open || strings.Contains(s.Rest.Text, `\`): // the quote may be escaped, or within single quotes
		return diag.Untested
	case !atEnd && s.Keyword() == "script": // keepalived crashes
		return diag.Exits
	case !atEnd && lex.HasField("misc_path regex", s.Keyword()):
		return diag.Untested
	}
	return diag.Skips
}

// hidesBrace reports whether an unclosed quote has taken the { of a top-level block.
func (s *Stmt) hidesBrace() bool {
	return s.Path() == "" && strings.HasSuffix(strings.TrimSpace(s.Words[len(s.Words)-1].Text), "{")
}

// OpensComment reports whether word i starts a /* comment that does not end in the same statement.
func (s *Stmt) OpensComment(i int) bool {
	return strings.HasPrefix(s.Words[i].Text, "/*") &&
		!slices.ContainsFunc(s.Words[i:], func(w Word) bool { return strings.Contains(w.Text, "*/") })
}

// CommentHint is the hint for word i, which starts a comment in another language.
func (s *Stmt) CommentHint(i int) string {
	if s.OpensComment(i) {
		return diag.HintBlockComment + "; " + diag.HintComments
	}
	return diag.HintComments
}

// Cut says what a comment character may have cut off by accident: nothing (0), a value (key #a), or
// the rest of one (key a#b).
type Cut uint8

const (
	CutsValue Cut = iota + 1
	CutsRest
)

// cutAt classifies the comment that starts at offset i.
func cutAt(text string, i int) Cut {
	switch {
	case i > 0 && (text[i-1] == '"' || lex.ForeignCommentStart(text) < i): // the value has ended before
		return 0
	case i > 0 && !lex.IsBlank(text[i-1]):
		return CutsRest
	case i+1 < len(text) && !lex.IsBlank(text[i+1]):
		return CutsValue
	}
	return 0
}
