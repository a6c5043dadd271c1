package syntax

import (
	"cmp"
	"fmt"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
)

// keepalived skips a { that follows no block's keyword, but not the matching }. That } ends the block around
// it, so every later statement of the top-level block is read one level too high (2.2.7, measured).

// strayBrace is an error that waits for the end of its top-level block, which shows what keepalived loses.
type strayBrace struct {
	at                     diag.Pos
	after                  *Stmt // the last statement before the brace
	keyword, message, hint string
}

// openStray reports a { that opens no block, and skips the text up to its }.
func (b *builder) openStray(at diag.Pos) {
	e := strayBrace{at: at, after: b.newest, keyword: "{", message: "this { has no keyword",
		hint: "put the block's keyword before the {, or remove the { and its matching }"}
	if s := b.last; s != nil && !s.IsBlock {
		e.keyword, e.hint = s.Keyword(), "delete this pair of braces so that the lines inside take effect"
		e.message = "an entry of a list takes no block"
		if s.Def != nil {
			e.message = s.Keyword() + " takes no block"
		}
		if k := s.Scope.Lookup(s.Words[len(s.Words)-1].Text); k != nil && k.IsBlock() {
			e.hint = "start a new line before " + k.Name + ", and put each setting on its own line"
		}
	}
	line := b.line(at)
	if i := lex.ForeignCommentStart(line); line != "" && i < int(at.Column)-1 {
		e.message, e.hint = line[i:i+2]+" does not start a comment, so this { counts as a brace", diag.HintComments
	}
	if e.keyword != "{" && b.surplus(at) < 0 {
		b.sink.Errorf(at, "unexpected-brace", e.keyword, "delete the {; "+diag.HintComments,
			"%s. This { has no }, so keepalived can miss the top-level blocks that follow", e.message)
		return
	}
	if len(b.stack) > 1 {
		name := "enclosing"
		if in := b.stack[len(b.stack)-1].s; !in.anonymous {
			name = lex.Shorten(in.Keyword())
		}
		e.message += ". keepalived mistakes the matching } for the end of the " + name + " block"
	}
	b.pushSkipped(at)
	b.addStray(e)
}

// addStray keeps e until its top-level block ends, if that block will still be searched.
func (b *builder) addStray(e strayBrace) {
	if len(b.strays) < maxSearches {
		b.strays = append(b.strays, e)
		return
	}
	b.sink.Errorf(e.at, "unexpected-brace", e.keyword, e.hint, "%s", e.message)
}

func (b *builder) reportStrays(top *Stmt) {
	for _, e := range b.strays {
		b.sink.Errorf(e.at, "unexpected-brace", e.keyword, e.hint, "%s%s", e.message, top.LossAfter(e.after))
	}
	b.strays = b.strays[:0]
}

// maxSearches bounds the time that LossAfter spends on one top-level block.
const maxSearches = 10

// LossAfter returns the end of a message about the top-level block s, if a stray } follows the statement last. It
// says what keepalived loses, and is "" if no statement follows.
func (s *Stmt) LossAfter(last *Stmt) string {
	s.searches++
	if s.searches > maxSearches {
		return ""
	}
	var first, vital string
	passed := s == last
	var walk func(*Stmt)
	walk = func(block *Stmt) {
		for _, c := range block.Children {
			if passed && c.Def != nil {
				first = cmp.Or(first, c.Keyword())
			}
			if passed && vital == "" {
				vital = vitalPart(block, c)
			}
			passed = passed || c == last
			if c != last || c.Def != nil { // the stray } of an unknown block follows its contents
				walk(c)
			}
		}
	}
	walk(s)
	if s.anonymous || first+vital == "" {
		return ""
	}
	name := strings.Join(Texts(s.Words[:min(2, len(s.Words))]), " ")
	return fmt.Sprintf(", and loses the rest of %s, including %s", lex.Shorten(name), cmp.Or(vital, first))
}

// vitalPart names a statement of a block if it is a VIP or a real server.
func vitalPart(block, s *Stmt) string {
	switch {
	case !block.anonymous && strings.HasPrefix(block.Keyword(), "virtual_ipaddress") && lex.IsAddrOrPrefix(s.Keyword()):
		return "the VIP " + lex.Shorten(s.Keyword())
	case s.Keyword() == "real_server" && len(s.Words) > 1:
		return "the real server " + lex.Shorten(s.Words[1].Text)
	}
	return ""
}
