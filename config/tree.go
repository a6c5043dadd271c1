package config

import "fmt"

// stmt is a statement of the file: its words, and for a block what stands between the
// braces. It is what is left of the file after comments, conditions, variables and
// includes; nothing in it has been judged yet. A stmt lives until the block it stands in
// has been interpreted: nobody may keep it.
type stmt struct {
	words    []word
	pos      Pos
	rest     line     // what follows the first word, for keywords with their own quoting
	glued    string   // what stood between them without a blank: keepalived takes it for a part of the keyword
	kw       *keyword // nil: unknown here
	in       *place   // where it stands; nil inside a block nobody knows
	block    bool
	skip     bool // a brace without keyword
	cut      cut  // what the comment behind it may have been meant for
	open     Pos  // of the brace
	whole    whole
	children []*stmt
}

func (s *stmt) keyword() string { return s.words[0].text }

func (s *stmt) path() string {
	if s.in == nil {
		return unknownPath
	}
	return s.in.path
}

// builder puts statements together to blocks and hands each statement of the top level to
// done as soon as it is complete, so that the memory of a reading is that of its largest
// block. It knows which keywords are blocks, so that a missing brace is reported where it
// is missing and does not shift everything behind it.
type builder struct {
	sink    *sink
	schema  *schema
	done    func(*stmt)
	again   func(*known, *VirtualServer, Pos) // instead, see reader.recall
	stack   []level
	last    *stmt // last statement of the open block: may still get its brace, or have ended too early
	closed  Pos   // of the } that ended last
	odd     *oddBrace
	surplus func(from Pos) (n int, known bool) // reader.surplus
	pool    []*stmt
	used    int
	tooDeep bool
	process *process // reads instead: as keepalived does
}

// level is an open block; the first is the file.
type level struct {
	s  *stmt
	in *place
}

const unknownPath = "?" // inside a block nobody knows

func newBuilder(s *sink, sc *schema, done func(*stmt)) *builder {
	return &builder{sink: s, schema: sc, done: done, stack: []level{{s: &stmt{}, in: sc.root}}}
}

func (b *builder) in() *place { return b.stack[len(b.stack)-1].in }

func childPath(parent, kw string) string {
	switch parent {
	case "":
		return kw
	case unknownPath:
		return unknownPath
	}
	return parent + "." + kw
}

// alloc returns a stmt that is free again after the next complete statement of the top level.
func (b *builder) alloc() *stmt {
	if b.used < len(b.pool) {
		s := b.pool[b.used]
		b.used++
		s.words, s.children = s.words[:0], s.children[:0]
		s.rest, s.glued, s.kw, s.in, s.block, s.skip, s.cut = line{}, "", nil, nil, false, false, 0
		s.whole = whole{}
		return s
	}
	s := &stmt{}
	b.pool = append(b.pool, s)
	b.used++
	return s
}

// settle hands over a complete block of the top level, which otherwise waits for the next
// statement: that may show that it ended too early.
func (b *builder) settle() {
	if len(b.stack) == 1 && b.last != nil && b.last.block {
		b.flush(b.last)
	}
}

// flush hands over what is complete when the file's level is reached.
func (b *builder) flush(s *stmt) {
	b.last, b.odd = nil, nil
	if !s.skip {
		b.done(s)
	}
	b.used = 0
}

func (b *builder) push(s *stmt, at Pos) {
	if len(b.stack) > maxDepth {
		if !b.tooDeep {
			b.sink.errorf(at, "too-deep", "{", "is a } missing above?", "blocks are nested more than %d deep",
				maxDepth)
		}
		b.tooDeep = true
		return
	}
	var in *place
	if s.kw != nil && s.kw.isBlock() {
		in = s.kw.sub
	}
	s.block, s.open = true, at
	b.stack = append(b.stack, level{s: s, in: in})
	b.last = nil
}

// pushSkipped opens a block without keyword: it is in no list of children and not read.
func (b *builder) pushSkipped(at Pos) {
	if len(b.stack) == 1 && b.last != nil {
		b.flush(b.last)
	}
	s := b.alloc()
	s.pos, s.skip = at, true
	b.push(s, at)
}

func (b *builder) pop() {
	b.last = b.stack[len(b.stack)-1].s
	b.stack = b.stack[:len(b.stack)-1]
}

// statement adds one and returns it. words is copied.
func (b *builder) statement(words []word) *stmt {
	if b.process != nil {
		return b.process.statement(words)
	}
	kw := b.fit(words[0])
	if len(b.stack) == 1 && b.last != nil {
		b.flush(b.last)
	}
	s := b.alloc()
	s.words = append(s.words, words...)
	s.pos, s.kw, s.in = words[0].pos, kw, b.in()
	if len(b.stack) > 1 {
		top := b.stack[len(b.stack)-1].s
		top.children = append(top.children, s)
	}
	b.last = s
	return s
}

func (b *builder) open(at Pos) {
	if b.process != nil {
		b.process.open(at)
		return
	}
	if b.last == nil || b.last.block {
		b.sink.errorf(at, "unexpected-brace", "{",
			"put the block's keyword before the {, or remove the { and its matching }",
			"this { has no keyword; the block's contents are ignored")
		b.pushSkipped(at)
		return
	}
	b.push(b.last, at)
}

func (b *builder) close(at Pos) {
	if b.process != nil {
		b.process.close(at)
		return
	}
	if b.lacksBrace() && b.off(at) > 0 {
		b.unopened(b.last)
	}
	if len(b.stack) == 1 {
		hint := "remove one }"
		if l := b.last; l != nil && l.block && !l.skip {
			hint = fmt.Sprintf("remove one }, here or above: the block %s already ends at %s",
				shorten(l.keyword()), b.closed)
		}
		b.sink.errorf(at, "unexpected-brace", "}", hint, "this } has no matching {")
		if b.last != nil {
			b.flush(b.last)
		}
		return
	}
	b.indentation(b.stack[len(b.stack)-1].s, at)
	b.pop()
	b.closed = at
}

// finish closes what is still open.
func (b *builder) finish() {
	for len(b.stack) > 1 && !b.tooDeep {
		b.unclosed("before the end of the file")
	}
	if b.last != nil && !b.tooDeep {
		b.flush(b.last)
	}
}
