package syntax

import (
	"fmt"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
)

// builder nests statements into blocks. It passes each top-level statement to done as soon as it is
// complete, so a parse needs only the memory of its largest block. It knows which keywords open
// blocks, so a missing brace is reported where it belongs and does not shift the rest.
type builder struct {
	sink    *diag.Sink
	schema  *schema.Schema
	done    func(*Stmt)
	stack   []level
	last    *Stmt    // of the open block; may still get its {, or have been closed too early
	newest  *Stmt    // the statement that was read last
	closed  diag.Pos // of the last }
	odd     *oddBrace
	strays  []strayBrace             // of the open top-level block
	line    func(at diag.Pos) string // reader.lineAt
	surplus func(from diag.Pos) int  // reader.surplus
	pool    []*Stmt
	used    int
	tooDeep bool
}

// level is an open block; the first is the file.
type level struct {
	s  *Stmt
	in *schema.Block
}

func (b *builder) in() *schema.Block { return b.stack[len(b.stack)-1].in }

// alloc returns a Stmt from the pool, which is reused after each top-level statement.
func (b *builder) alloc() *Stmt {
	if b.used < len(b.pool) {
		s := b.pool[b.used]
		b.used++
		s.Words, s.Children = s.Words[:0], s.Children[:0]
		s.Rest, s.Glued, s.Def, s.Scope, s.IsBlock, s.anonymous, s.Cut = Line{}, "", nil, nil, false, false, 0
		s.Cacheable, s.Top, s.searches = false, nil, 0
		return s
	}
	s := &Stmt{}
	b.pool = append(b.pool, s)
	b.used++
	return s
}

// flushBlock delivers a complete top-level block now. Normally that waits for the next statement,
// which may show that the block was closed too early.
func (b *builder) flushBlock() {
	if len(b.stack) == 1 && b.last != nil && b.last.IsBlock {
		b.flush(b.last)
	}
}

// flush delivers a top-level statement and resets the pool.
func (b *builder) flush(s *Stmt) {
	b.last, b.odd = nil, nil
	b.reportStrays(s)
	if !s.anonymous {
		b.done(s)
	}
	b.used = 0
}

func (b *builder) push(s *Stmt, at diag.Pos) {
	if len(b.stack) > MaxDepth {
		if !b.tooDeep {
			b.sink.Errorf(at, "too-deep", "{", "is a } missing above?", "blocks are nested more than %d deep",
				MaxDepth)
		}
		b.tooDeep = true
		return
	}
	var in *schema.Block
	if s.Def != nil && s.Def.IsBlock() {
		in = s.Def.Body
	}
	s.IsBlock, s.Open = true, at
	b.stack = append(b.stack, level{s: s, in: in})
	b.last = nil
}

// pushSkipped opens a block without a keyword, whose contents are ignored.
func (b *builder) pushSkipped(at diag.Pos) {
	if len(b.stack) == 1 && b.last != nil {
		b.flush(b.last)
	}
	s := b.alloc()
	s.Pos, s.anonymous = at, true
	b.push(s, at)
}

func (b *builder) pop() {
	b.last = b.stack[len(b.stack)-1].s
	b.stack = b.stack[:len(b.stack)-1]
}

func (b *builder) Statement(words []Word) *Stmt {
	kw := b.fit(words[0])
	if len(b.stack) == 1 && b.last != nil {
		b.flush(b.last)
	}
	if b.used >= maxBlock {
		b.sink.Stopf(words[0].Pos, "is a } missing above?",
			"this top-level block has more than the limit of %d statements", maxBlock)
	}
	s := b.alloc()
	s.Words = append(s.Words, words...)
	s.Pos, s.Def, s.Scope = words[0].Pos, kw, b.in()
	if len(b.stack) > 1 {
		top := b.stack[len(b.stack)-1].s
		top.Children, s.Top = append(top.Children, s), b.stack[1].s
	}
	b.last, b.newest = s, s
	return s
}

func (b *builder) Open(at diag.Pos) {
	takesNone := b.last == nil || b.last.IsBlock || b.last.Def != nil && !b.last.Def.IsBlock()
	inList := b.in() != nil && (b.in().IsList || len(b.in().Keywords) == 0)
	if takesNone || inList {
		b.openStray(at)
		return
	}
	b.push(b.last, at)
}

func (b *builder) Close(at diag.Pos) {
	if b.lacksBrace() && b.surplus(at) > 0 {
		b.openMissing(b.last)
	}
	if len(b.stack) == 1 {
		hint := "remove one }"
		if l := b.last; l != nil && l.IsBlock && !l.anonymous {
			hint = fmt.Sprintf("remove one }, here or above: the block %s already ends at %s",
				lex.Shorten(l.Keyword()), b.closed)
		}
		b.sink.Errorf(at, "unexpected-brace", "}", hint, "this } has no matching {")
		if b.last != nil {
			b.flush(b.last)
		}
		return
	}
	b.checkIndentation(b.stack[len(b.stack)-1].s, at)
	b.pop()
	b.closed = at
}

// finish closes the open blocks at the end of the input.
func (b *builder) finish() {
	for len(b.stack) > 1 && !b.tooDeep {
		b.closeMissing("before the end of the file")
	}
	if b.last != nil && !b.tooDeep {
		b.flush(b.last)
	}
}

func (b *builder) AtTopLevel() bool { return len(b.stack) == 1 }

func (b *builder) Line(Line) {}
