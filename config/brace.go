package config

import (
	"fmt"
	"net/netip"
	"strings"
)

// A brace too few or too many is found where a statement does not fit the block it seems to
// stand in. Whether the statement is misplaced or a brace is, the braces that follow tell:
// those up to the next block of the top level must close what is open, no more and no less.

// surplus returns how many } more than necessary follow from a place of the line being read
// on: 0 when all is well, less when some are missing. It is unknown for text out of variables.
func (r *reader) surplus(from Pos) (n int, known bool) {
	if len(r.frames) == 0 || r.looked > MaxBytes {
		return 0, false
	}
	f := r.frames[len(r.frames)-1]
	if f.name != from.File || f.lineno != from.Line || from.Column < 1 || int(from.Column) > len(f.line) {
		return 0, false
	}
	for _, l := range r.out.stack[1:] {
		if l.s.open.File == f.name {
			n--
		}
	}
	count := func(line string) {
		r.looked += len(line)
		code, _, _ := cutComment(line)
		eachBrace(code, func(i int) {
			if n++; code[i] == '{' {
				n -= 2
			}
		})
	}
	count(f.line[from.Column-1:])
	for line := range strings.Lines(f.data) {
		code := skipConditions(strings.TrimLeft(line, blanks))
		if k := r.out.schema.root.lookup(strings.TrimRight(firstWord(code), "\n")); k != nil &&
			k.mainBlock() || r.looked > MaxBytes {
			break
		}
		count(line)
	}
	return n, true
}

// fit returns the keyword that a statement is, after it has repaired what is open: a brace
// that is missing or too many is reported once, and what follows is read as it was meant.
func (b *builder) fit(w word) *keyword {
	kw := b.in().lookup(w.text)
	l := b.last
	if b.lacksBrace() && (kw == nil || l.kw.sub.lookup(w.text) != nil && b.off(w.pos) > 0) {
		b.unopened(l)
		return b.in().lookup(w.text)
	}
	ended := l != nil && l.block && !l.skip && l.kw != nil && b.belongs(l.kw.sub, w.text) // too early?
	if kw != nil && (!ended || len(b.stack) > 1 || b.off(w.pos) <= 0) {
		return kw
	}
	if len(b.stack) > 1 {
		if main := b.schema.root.lookup(w.text); main != nil && main.mainBlock() &&
			(b.in() != nil || b.off(w.pos) < 0) {
			for len(b.stack) > 1 {
				b.unclosed("before " + w.text + " at " + w.pos.String())
			}
			return main
		}
		for k := len(b.stack) - 2; k >= 0; k-- {
			if kw := b.stack[k].in.lookup(w.text); kw != nil && b.off(w.pos) < 0 {
				b.unclosed("before " + w.text + " at " + w.pos.String())
				for len(b.stack) > k+1 {
					b.pop()
				}
				return kw
			}
		}
	}
	if ended && b.off(w.pos) > 0 {
		b.sink.errorf(b.closed, "unexpected-brace", "}",
			"remove the extra }, here or above",
			"the block %s ends here, but %s at %s belongs inside it", l.keyword(), shorten(w.text), w.pos)
		b.stack = append(b.stack, level{s: l, in: l.kw.sub})
		b.last = nil
		return b.in().lookup(w.text)
	}
	if b.in() != nil && !b.in().list && isEntry(w.text) && b.off(w.pos) > 0 {
		b.sink.errorf(w.pos, "missing-brace", w.text, "add the opening line above it, such as: "+
			"virtual_ipaddress {",
			"%s belongs in a block whose opening line is missing", shorten(w.text))
		b.pushSkipped(w.pos)
	}
	return nil
}

// lacksBrace reports whether the statement read last is a block without a brace so far.
func (b *builder) lacksBrace() bool {
	return b.last != nil && !b.last.block && b.last.kw != nil && b.last.kw.isBlock()
}

// unopened opens a block whose { is missing. What stands behind the keyword of a list is its first
// entry.
func (b *builder) unopened(s *stmt) {
	name := s.keyword()
	b.sink.errorf(s.pos, "missing-brace", name, "write "+name+" ... {", "the block %s has no opening {", name)
	b.push(s, s.pos)
	if s.kw.sub.list && s.kw.block != "" && len(s.words) > 1 && !b.tooDeep {
		first := b.alloc()
		first.words = append(first.words, s.words[1:]...)
		first.pos, first.in = s.words[1].pos, s.kw.sub
		s.words, s.children = s.words[:1], append(s.children, first)
	}
}

// off is how many } too many there are from a place on; less than 0 when some are missing.
func (b *builder) off(from Pos) int {
	if b.surplus == nil {
		return 0
	}
	n, _ := b.surplus(from)
	return n
}

// belongs reports whether a line that starts with word may stand in a block: as a keyword, or as an
// entry of a list.
func (b *builder) belongs(in *place, word string) bool {
	return in.lookup(word) != nil || in != nil && in.list && isEntry(word)
}

// isEntry reports whether a word is an address or a network, which are entries of lists and never
// keywords.
func isEntry(word string) bool {
	host, _, _ := strings.Cut(word, "/")
	_, err := netip.ParseAddr(host)
	return err == nil
}

// unclosed closes the innermost block and reports that its brace is missing. When an inner
// block ended at a } that stands under the keyword of an outer one, the inner one's is missing.
func (b *builder) unclosed(where string) {
	s := b.stack[len(b.stack)-1].s
	name, open, hint := "without a name", s.open, "add the }"
	if len(s.words) > 0 {
		name = s.keyword()
	}
	if o := b.odd; o != nil && o.under == s.pos {
		name, open, hint = o.name, o.open,
			fmt.Sprintf("add the missing }; the } at %s is indented as if it closed the "+
				"block that contains %s", o.close, name)
	}
	b.sink.errorf(open, "missing-brace", name, hint, "the block %s opened here has no } %s",
		shorten(name), where)
	b.pop()
}

// oddBrace is a } that stands in the column of another block's keyword than that of the block it
// closes.
type oddBrace struct {
	name        string
	open, close Pos
	under       Pos // the other keyword
}

// indentation remembers the first } of a block of the top level that stands in the wrong column.
func (b *builder) indentation(s *stmt, at Pos) {
	if b.odd != nil || len(s.words) == 0 || at.Line == s.open.Line || at.Column == s.pos.Column {
		return
	}
	for _, l := range b.stack[1 : len(b.stack)-1] {
		if l.s.pos.Column == at.Column && l.s.pos.File == at.File {
			b.odd = &oddBrace{name: s.keyword(), open: s.open, close: at, under: l.s.pos}
			return
		}
	}
}
