package syntax

import (
	"fmt"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
)

// A missing or extra brace shows up as a statement that does not fit its block. The braces that follow
// tell whether the statement or a brace is misplaced: up to the next top-level block, they must close
// exactly the blocks that are open.

// lineAt returns the current physical line if a position is on it, and otherwise "", as for text from variables.
func (r *reader) lineAt(at diag.Pos) string {
	if len(r.frames) == 0 {
		return ""
	}
	f := r.frames[len(r.frames)-1]
	if f.name != at.File || f.lineno != at.Line || at.Column < 1 || int(at.Column) > len(f.line) {
		return ""
	}
	return f.line
}

// surplus returns the number of extra } from a position on the current line onward. It is negative if
// some are missing, and 0 if unknown.
func (r *reader) surplus(from diag.Pos) (n int) {
	if r.lineAt(from) == "" || r.lookedAhead > source.MaxBytes {
		return 0
	}
	f := r.frames[len(r.frames)-1]
	for _, l := range r.tree.stack[1:] {
		if l.s.Open.File == f.name {
			n--
		}
	}
	count := func(line string) {
		r.lookedAhead += len(line)
		code, _, _ := lex.CutComment(line)
		lex.EachBrace(code, func(i int) {
			if n++; code[i] == '{' {
				n -= 2
			}
		})
	}
	count(f.line[from.Column-1:])
	for line := range strings.Lines(f.data) {
		code := lex.SkipConditions(strings.TrimLeft(line, lex.Blanks))
		if k := r.tree.schema.Root.Lookup(strings.TrimRight(lex.FirstWord(code), "\n")); k != nil &&
			k.IsMainBlock() || r.lookedAhead > source.MaxBytes {
			break
		}
		count(line)
	}
	return n
}

// fit returns the keyword of a statement that starts with w. It first reports and repairs a missing or
// extra brace, so that the rest is parsed as intended.
func (b *builder) fit(w Word) *schema.Keyword {
	kw := b.in().Lookup(w.Text)
	l := b.last
	if b.lacksBrace() && (kw == nil || l.Def.Body.Lookup(w.Text) != nil && b.surplus(w.Pos) > 0) {
		b.openMissing(l)
		return b.in().Lookup(w.Text)
	}
	ended := l != nil && l.IsBlock && !l.anonymous && l.Def != nil && b.belongs(l.Def.Body, w.Text) // the previous block may have ended too early
	if kw != nil && (!ended || len(b.stack) > 1 || b.surplus(w.Pos) <= 0) {
		return kw
	}
	if len(b.stack) > 1 {
		if main := b.schema.Root.Lookup(w.Text); main != nil && main.IsMainBlock() &&
			(b.in() != nil || b.surplus(w.Pos) < 0) {
			for len(b.stack) > 1 {
				b.closeMissing("before " + w.Text + " at " + w.Pos.String())
			}
			return main
		}
		for k := len(b.stack) - 2; k >= 0; k-- {
			if kw := b.stack[k].in.Lookup(w.Text); kw != nil && b.surplus(w.Pos) < 0 {
				b.closeMissing("before " + w.Text + " at " + w.Pos.String())
				for len(b.stack) > k+1 {
					b.pop()
				}
				return kw
			}
		}
	}
	if ended && b.surplus(w.Pos) > 0 {
		b.addStray(strayBrace{at: b.closed, keyword: "}", after: b.newest,
			hint: "remove the extra }, here or above",
			message: fmt.Sprintf(`this } closes the %s block too early: "%s" at %s still belongs inside the block. `+
				"keepalived ends the block here", l.Keyword(), lex.Shorten(w.Text), w.Pos)})
		b.stack = append(b.stack, level{s: l, in: l.Def.Body})
		b.last = nil
		return b.in().Lookup(w.Text)
	}
	if b.in() != nil && !b.in().IsList && lex.IsAddrOrPrefix(w.Text) && b.surplus(w.Pos) > 0 {
		b.sink.Errorf(w.Pos, "missing-brace", w.Text, "add the opening line above it, such as: "+
			"virtual_ipaddress {",
			"%s belongs in a block whose opening line is missing", lex.Shorten(w.Text))
		b.pushSkipped(w.Pos)
	}
	return nil
}

// lacksBrace reports whether the last statement is a block keyword that has no { yet.
func (b *builder) lacksBrace() bool {
	return b.last != nil && !b.last.IsBlock && b.last.Def != nil && b.last.Def.IsBlock()
}

// openMissing opens a block whose { is missing. Words after the keyword of a list become its first
// entry.
func (b *builder) openMissing(s *Stmt) {
	name := s.Keyword()
	b.sink.Errorf(s.Pos, "missing-brace", name, "write "+name+" ... {", "the block %s has no opening {", name)
	b.push(s, s.Pos)
	if s.Def.Body.IsList && s.Def.Block != "" && len(s.Words) > 1 && !b.tooDeep {
		first := b.alloc()
		first.Words = append(first.Words, s.Words[1:]...)
		first.Pos, first.Scope = s.Words[1].Pos, s.Def.Body
		s.Words, s.Children = s.Words[:1], append(s.Children, first)
	}
}

// belongs reports whether word is a keyword or a list entry of a block.
func (b *builder) belongs(in *schema.Block, word string) bool {
	return in.Lookup(word) != nil || in != nil && in.IsList && lex.IsAddrOrPrefix(word)
}

// closeMissing closes the innermost block and reports its missing }. If an inner block was closed by a
// } that is aligned with this block's keyword, it blames that inner block.
func (b *builder) closeMissing(where string) {
	s := b.stack[len(b.stack)-1].s
	name, open, hint := "without a name", s.Open, "add the }"
	if len(s.Words) > 0 {
		name = s.Keyword()
	}
	if o := b.odd; o != nil && o.under == s.Pos {
		name, open, hint = o.name, o.open,
			fmt.Sprintf("add the missing }. Judging by its indentation, the } at %s closes the "+
				"outer block %s", o.close, name)
	}
	b.sink.Errorf(open, "missing-brace", name, hint, "the block %s starts here but is not closed %s",
		lex.Shorten(name), where)
	b.pop()
}

// oddBrace is a } that is aligned with the keyword of an outer block.
type oddBrace struct {
	name        string
	open, close diag.Pos
	under       diag.Pos // of that keyword
}

// checkIndentation records the first oddBrace of a top-level block.
func (b *builder) checkIndentation(s *Stmt, at diag.Pos) {
	if b.odd != nil || len(s.Words) == 0 || at.Line == s.Open.Line || at.Column == s.Pos.Column {
		return
	}
	for _, l := range b.stack[1 : len(b.stack)-1] {
		if l.s.Pos.Column == at.Column && l.s.Pos.File == at.File {
			b.odd = &oddBrace{name: s.Keyword(), open: s.Open, close: at, under: l.s.Pos}
			return
		}
	}
}
