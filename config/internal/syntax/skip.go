package syntax

import (
	"hash/maphash"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
)

func startsService(text string) bool {
	return strings.HasPrefix(text, lex.ServiceKeyword) && len(text) > len(lex.ServiceKeyword) &&
		lex.IsBlank(text[len(lex.ServiceKeyword)])
}

// skipService skips the service that starts on the next line, if Options.Skip accepts it.
func (r *reader) skipService(f *frame) bool {
	b := r.tree
	if len(b.stack) > 1 || b.lacksBrace() || !startsService(f.data) {
		return false
	}
	n := plainBlockLen(f.data)
	if n == 0 || !r.opt.Skip(f.data[:n]) {
		return false
	}
	b.flushBlock()
	r.skipped = true
	f.lineno += int32(strings.Count(f.data[:n], "\n"))
	f.data = f.data[n:]
	return true
}

// plainBlockLen returns the length of the block at the start of text, to the end of its last line. It
// returns 0 if the block may contain a comment, quote, variable, condition or include, or if text
// follows its last brace.
func plainBlockLen(text string) int {
	end, depth := 0, 0
	for {
		n := strings.IndexByte(text[end:], '}')
		if n < 0 {
			return 0
		}
		depth += strings.Count(text[end:end+n], "{") - 1
		if end += n + 1; depth <= 0 {
			break
		}
	}
	rest, _, more := strings.Cut(text[end:], "\n")
	if depth < 0 || strings.Trim(rest, lex.Blanks) != "" {
		return 0
	}
	if end += len(rest); more {
		end++
	}
	for _, c := range []byte("\"$@~\\#!") {
		if strings.IndexByte(text[:end], c) >= 0 {
			return 0
		}
	}
	if strings.Contains(text[:end], "include") {
		return 0
	}
	return end
}

// offerService skips the service that starts on the next line, if reader.offer accepts it.
func (r *reader) offerService(f *frame) bool {
	if !startsService(strings.TrimLeft(f.data, lex.Blanks)) {
		return false
	}
	n := literalBlockLen(f.data)
	if n == 0 || !r.offer(f.data[:n], diag.Pos{File: f.name, Line: f.lineno + 1}) {
		return false
	}
	f.lineno += int32(strings.Count(f.data[:n], "\n"))
	f.data = f.data[n:]
	return true
}

// literalBlockLen is like plainBlockLen, but allows comments and quotes. It returns 0 if another service
// starts before the block ends.
func literalBlockLen(text string) (n int) {
	depth := 0
	for line := range strings.Lines(text) {
		code := strings.TrimLeft(line, lex.Blanks)
		code = code[:lex.CommentStart(code)]
		if lex.MayExpand(code) || n > 0 && startsService(code) {
			return 0
		}
		closes := false
		lex.EachBrace(code, func(i int) {
			if depth++; code[i] == '}' {
				depth, closes = depth-2, true
			}
		})
		if n += len(line); closes && depth <= 0 {
			return n
		}
	}
	return 0
}

// Digest identifies the text of a block.
type Digest struct {
	sum         [2]uint64
	size, lines int32
}

// The seeds are secret, so a file cannot be crafted to collide. They affect no result.
var seedA, seedB = maphash.MakeSeed(), maphash.MakeSeed()

// DigestOf returns a digest that is valid in this process only.
func DigestOf(block string) Digest {
	return Digest{sumOf(block), int32(len(block)), 1 + int32(strings.Count(block[:len(block)-1], "\n"))}
}

func sumOf(block string) [2]uint64 {
	return [2]uint64{maphash.String(seedA, block), maphash.String(seedB, block)}
}

// Cache replaces the parsing of blocks that were seen before. Its owner fills it from statements
// that are Cacheable.
type Cache interface {
	// Expected returns the block that probably comes next, or the zero Digest.
	Expected() Digest
	// Find reports whether a block is cached.
	Find(Digest) bool
	// Replay delivers the block that Find has just found, which now starts at a position.
	Replay(at diag.Pos)
}

// candidate is a block that is being parsed, and is cacheable if it ends where expected.
type candidate struct {
	frame       *frame // nil if there is no candidate
	digest      Digest
	first, last int32 // line numbers
	rest        int   // bytes of the file after the block
	marks       int   // of the sink, at the start
}

// serviceLen returns the length of the service at the start of text, up to the first line with a } in
// column 1. It returns 0 if another service or the end of the text comes first.
func serviceLen(text string) (n int) {
	for line := range strings.Lines(text) {
		if n > 0 && startsService(line) {
			break
		}
		if n += len(line); line[0] == '}' {
			return n
		}
	}
	return 0
}

// reuseService takes the service that starts on the next line from the cache, or else makes it the
// candidate.
func (r *reader) reuseService(f *frame) bool {
	b := r.tree
	if len(b.stack) > 1 || !startsService(f.data) {
		return false
	}
	digest := r.opt.Cache.Expected()
	end := int(digest.size)
	if end == 0 || end > len(f.data) || f.data[end-1] != '\n' || sumOf(f.data[:end]) != digest.sum {
		if end = serviceLen(f.data); end == 0 {
			return false
		}
		digest = DigestOf(f.data[:end])
	}
	text := f.data[:end]
	first := f.lineno + 1
	last := f.lineno + digest.lines
	if !b.lacksBrace() && r.opt.Cache.Find(digest) {
		// If an earlier brace was wrong, there is an error, and the caller parses again without a cache.
		if b.last != nil {
			b.flush(b.last)
		}
		r.checkUncached(f)
		f.checked = len(f.whole) - len(f.data) + end
		r.opt.Cache.Replay(diag.Pos{File: f.name, Line: first, Column: 1})
		f.data, f.line, f.lineno = f.data[end:], "}", last
		b.closed = diag.Pos{File: f.name, Line: last, Column: 1}
		return true
	}
	if strings.IndexByte(text, '$') < 0 && strings.IndexByte(text, '~') < 0 && lineWithCR(text) == 0 &&
		(!r.opt.SharedCache || strings.IndexByte(text, '@') < 0) {
		r.candidate = candidate{frame: f, digest: digest, first: first, last: last,
			rest: len(f.data) - end, marks: r.sink.Marks()}
	}
	return false
}

// checkCandidate marks the candidate as cacheable once it has ended where expected, without side
// effects.
func (r *reader) checkCandidate(f *frame) {
	c, b := &r.candidate, r.tree
	if c.frame != f || len(f.data) > c.rest {
		return
	}
	if len(f.data) == c.rest && len(b.stack) == 1 && b.last != nil && b.last.IsBlock &&
		b.last.Pos == (diag.Pos{File: f.name, Line: c.first, Column: 1}) &&
		b.closed.Line == c.last && r.sink.Marks() == c.marks {
		b.last.Cacheable, b.last.Digest = true, c.digest
	}
	c.frame = nil
}
