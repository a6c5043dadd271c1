package importer

import (
	"cmp"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// maxIgnored limits the unknown keywords and stray braces of one director. It stands in for the parser's
// limit on errors, which a large file that keepalived runs may well exceed.
const maxIgnored = 100_000

// scanner is the syntax.Handler that passes one reading of a configuration to all processes.
type scanner struct {
	schema    *schema.Schema
	sink      *diag.Sink
	src       source.Source
	processes []*process
	original  original
	folding   *folding // nil if no service is folded

	seq  int         // number of the current statement or brace
	last syntax.Stmt // the reader may still fill in its Rest

	ignored, ignoredSeq int // see countIgnored

	nodes slab[node]
	line  []byte
	texts strings.Builder // holds the texts of many nodes
}

func newScanner(keywords *schema.Schema) *scanner {
	s := &scanner{schema: keywords, sink: &diag.Sink{}}
	for _, name := range processes {
		s.processes = append(s.processes, &process{scanner: s, name: name, stack: []processLevel{{in: keywords.Root}}})
	}
	return s
}

// reset prepares s for another text. The nodes and lines of the last one become invalid.
func (s *scanner) reset() {
	*s.sink = diag.Sink{}
	s.seq, s.ignored, s.ignoredSeq = 0, 0, 0
	s.nodes.rewind()
	s.original.reset()
	for _, p := range s.processes {
		*p = process{scanner: s, name: p.name, stack: p.stack[:1], top: p.top[:0]}
	}
}

// slab allocates values in batches, because a large file needs a million of them.
type slab[T any] struct {
	batch []T
	used  int
}

func (s *slab[T]) take(n int) []T {
	if len(s.batch)-s.used < n {
		s.batch, s.used = make([]T, max(n, min(2*len(s.batch)+8, 256))), 0
	}
	s.used += n
	return s.batch[s.used-n : s.used : s.used]
}

// rewind makes the last batch available again.
func (s *slab[T]) rewind() {
	clear(s.batch[:s.used])
	s.used = 0
}

func (s *slab[T]) next() *T { return &s.take(1)[0] }

// push is append for lists of a million entries, which append would copy about four times.
func push[T any](list []T, v T) []T {
	if len(list) == cap(list) {
		list = slices.Grow(list, len(list))
	}
	return append(list, v)
}

func (s *scanner) textOfLast() string {
	if s.line = s.last.AppendText(s.line[:0]); s.texts.Cap()-s.texts.Len() < len(s.line) {
		s.texts.Reset()
		s.texts.Grow(max(len(s.line), 8<<10))
	}
	start := s.texts.Len()
	s.texts.Write(s.line)
	return s.texts.String()[start:]
}

// countIgnored counts the current statement or brace once, however many processes ignore it.
func (s *scanner) countIgnored(at diag.Pos) {
	if s.ignoredSeq == s.seq {
		return
	}
	s.ignoredSeq = s.seq
	if s.ignored++; s.ignored > maxIgnored {
		s.sink.Stopf(at, `check that this is a keepalived.conf; "clusterctl check" lists the first problems`,
			"the file has more than the limit of %d unknown keywords and stray braces", maxIgnored)
	}
}

func (s *scanner) settleAll() {
	for _, p := range s.processes {
		if p.tree != nil {
			p.settle()
		}
	}
}

// advance starts the next statement or brace.
func (s *scanner) advance(at diag.Pos) {
	s.settleAll()
	s.seq++
	s.original.addToken(at)
}

func (s *scanner) Line(l syntax.Line) { s.original.addLine(l) }

func (s *scanner) AtTopLevel() bool {
	p := s.processes[len(s.processes)-1]
	return len(p.stack) == 1 && p.skip <= 0
}

func (s *scanner) Statement(words []syntax.Word) *syntax.Stmt {
	s.advance(words[0].Pos)
	s.last = syntax.Stmt{Words: append(s.last.Words[:0], words...), Pos: words[0].Pos}
	for _, p := range s.processes {
		if p.statement(); p.tree != nil && p.def.HasOwnQuoting() {
			s.last.Def = p.def // so that the reader fills in Rest
		}
	}
	return &s.last
}

func (s *scanner) Open(at diag.Pos) {
	s.advance(at)
	for _, p := range s.processes {
		p.open(at)
	}
}

func (s *scanner) Close(at diag.Pos) {
	s.advance(at)
	for _, p := range s.processes {
		p.close(at)
	}
}

// imported is a director's configuration as keepalived reads it.
type imported struct {
	trees    []*node
	original *original
	errors   diag.Diagnostics // syntax errors, including undefined variables, whose braces open and close blocks
	notes    diag.Diagnostics // about the encoding of files
	unread   diag.Diagnostics // about the included files and environment variables that could not be read
	ids      []syntax.Word    // config IDs in conditions
	// plain is set if keepalived and quorate are known to nest and accept the same statements.
	plain bool
}

// read reads a configuration as each of keepalived's processes does, and combines the results.
func (s *scanner) read(main string, src source.Source, id string) (in imported) {
	s.src = src
	var offer syntax.Offer
	if s.folding != nil {
		offer = s.fold
	}
	res := syntax.Scan(syntax.Input{Main: main, Source: src, ConfigID: id, Sink: s.sink}, s, offer)
	s.settleAll()
	in.ids, in.original = res.ConfigIDs, &s.original
	for _, d := range s.sink.List {
		if d.Severity == diag.Error {
			in.errors = append(in.errors, d)
		} else if d.Code == diag.CodeEncoding {
			in.notes = append(in.notes, d)
		} else if d.Code == diag.CodeIncludeUnreadable || syntax.IsUnsetEnvironment(d) {
			in.unread = append(in.unread, d)
		}
	}
	if !res.Complete && len(in.errors) > 0 {
		return in
	}
	for _, p := range s.processes {
		p.ignoreUnstarted(s.processes[0])
		in.trees = append(in.trees, p.top...)
	}
	slices.SortStableFunc(in.trees, func(a, b *node) int { return cmp.Compare(a.seq, b.seq) })
	in.plain = s.ignored == 0 && wellNested(in.trees)
	if s.ignored > 0 {
		taken := make([]bool, s.seq+1)
		markUsed(in.trees, taken)
		in.trees = s.dedupIgnored(in.trees, taken)
	}
	return in
}

// wellNested reports whether every block has both of its braces.
func wellNested(list []*node) bool {
	return !slices.ContainsFunc(list, func(t *node) bool {
		return t.block && (t.open == 0 || t.end == 0 || !wellNested(t.children))
	})
}

func markUsed(list []*node, used []bool) {
	for _, t := range list {
		if t.ignored == "" {
			used[t.seq] = true
		}
		markUsed(t.children, used)
	}
}

// dedupIgnored removes the ignored nodes that another process uses or has already reported, which are
// those in taken. It adds hints to the others.
func (s *scanner) dedupIgnored(list []*node, taken []bool) []*node {
	return slices.DeleteFunc(list, func(t *node) bool {
		t.children = s.dedupIgnored(t.children, taken)
		if t.ignored == "" {
			return false
		}
		if taken[t.seq] {
			return true
		}
		if taken[t.seq] = true; t.misspelt {
			if n, ok := s.schema.Nearest(t.path, t.kw); ok {
				t.hint = "did you mean " + n + "?"
			}
		}
		return false
	})
}
