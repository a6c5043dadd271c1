package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A file that is refused here may have run for years: keepalived reports what it does not
// understand, leaves it out and goes on. This file reads as keepalived 2.2.7 does, so that what it
// left out can be told from what it ran.

// tree is a statement that may be kept.
type tree struct {
	text     string // the line, secrets included
	same     string // equal for lines that mean the same to the others
	key      string // statements of two directors with one key are the same setting
	kw, path string
	block    bool
	list     bool   // an entry of a list block: its text is its key
	unused   string // why keepalived leaves it out; empty: it does not
	pos      Pos
	seq      int // place in the file with what it includes
	children []*tree

	open, end int  // like seq, for the braces; 0 if they are missing
	rewritten bool // it replaces a statement that keepalived reads differently than it is written
	corrected bool // it is a time that keepalived misreads, see correctTime
	replaced  bool // keepalived uses a part of the line, which follows the comment
	semicolon bool // a semicolon makes its value invalid

	note string // follows the reason in unused: how an unknown block shifts the braces
}

// process puts statements together as one of keepalived's processes does. Each reads the whole file
// and passes over the blocks of the others by counting braces, so a brace too many does not mean
// the same to all. What follows an unknown keyword belongs to the block around it: the { is passed
// over, and the } ends that block (lib/parser.c, process_stream).
type process struct {
	name  string
	stack []processLevel // the first is the file
	skip  int            // braces open in a block that is passed over; -1: it has not begun yet
	seq   int
	last  *stmt // may still get the rest of its line
	tree  *tree // of last
	top   []*tree

	early   processLevel // the last block that was closed by the } of an unknown block
	earlyAt Pos          // of that }

	original original
}

type processLevel struct {
	t    *tree
	in   *place
	list bool
	bare bool // its { is still to come

	unknown bool // it has an unknown block, whose } will close it
}

var processes = []string{"keepalived", "vrrp", "checker", "bfd"}

// reads reports whether a block of the top level is for this process.
func (p *process) reads(kw string) bool {
	switch kw {
	case "global_defs", "cluster":
		return p.name == "keepalived"
	case "virtual_server", "virtual_server_group", "SSL":
		return p.name == "checker"
	case "bfd_instance":
		return p.name == "bfd"
	}
	return p.name == "vrrp"
}

func (p *process) level() *processLevel { return &p.stack[len(p.stack)-1] }

// settle completes the tree of the last statement.
func (p *process) settle() {
	if p.last == nil {
		return
	}
	s, t := p.last, p.tree
	p.last = nil
	t.text = s.text()
	t.same, t.key = t.text, t.kw
	switch {
	case t.unused != "":
		t.key = "# " + t.text // no setting that another director could have as well
	case t.list:
		t.key = t.text
	case t.block:
		t.key = strings.Join(texts(s.words), " ")
	case t.kw == "auth_pass" && len(s.words) > 1 && len(s.words[1].text) > 8:
		t.same = t.kw + " " + s.words[1].text[:8] // what is sent and compared (RFC 2338 5.3.10)
	}
}

func (p *process) siblings() []*tree {
	if l := p.level(); l.t != nil {
		return l.t.children
	}
	return p.top
}

func (p *process) add(t *tree) {
	t.seq = p.seq
	if l := p.level(); l.t != nil {
		l.t.children = append(l.t.children, t)
		return
	}
	p.top = append(p.top, t)
}

func (p *process) statement(words []word) *stmt {
	p.settle()
	p.seq++
	p.original.addToken(words[0].pos)
	s := &stmt{words: slices.Clone(words), pos: words[0].pos}
	if p.skip > 0 {
		return s
	}
	p.skip = 0 // there was no block to pass over
	l := p.level()
	l.bare = false
	s.in = l.in
	t := &tree{kw: s.keyword(), path: s.path(), pos: s.pos, list: l.list}
	if !l.list {
		s.kw = l.in.lookup(t.kw)
		if s.kw != nil && len(p.stack) == 1 && !p.reads(t.kw) {
			p.skip = -1
			return s
		}
		if s.kw == nil && !keptByImport(t.path, t.kw) {
			t.unused = "unknown keyword " + places(t.path)
			if why := invisible(t.kw); why != "" {
				t.unused += ": " + why
			} else if s.opensComment(0) {
				t.unused += "; " + blockCommentNote
			}
			if p.early.t != nil && p.early.in.lookup(t.kw) != nil {
				t.note = fmt.Sprintf("; the } at %s has already closed the %s block", p.earlyAt, p.early.t.kw)
				p.early = processLevel{}
			}
		}
	}
	p.last, p.tree = s, t
	p.add(t)
	if s.kw != nil && s.kw.isBlock() {
		t.block = true
		p.stack = append(p.stack, processLevel{t: t, in: s.kw.sub, list: s.kw.kind == "listblock",
			bare: true})
	}
	return s
}

// brace reports whether t is one without a block.
func (t *tree) brace() bool { return t.text == "{" || t.text == "}" }

// brace keeps one that means nothing where it stands.
func (p *process) brace(text, why string, at Pos) {
	p.add(&tree{text: text, same: text, key: "# " + text, kw: text, unused: why, pos: at})
}

func (p *process) open(at Pos) {
	p.settle()
	p.seq++
	p.original.addToken(at)
	switch l := p.level(); {
	case p.skip < 0:
		p.skip = 1
	case p.skip > 0:
		p.skip++
	case l.bare:
		l.bare, l.t.open = false, p.seq
	default:
		if list := p.siblings(); len(list) > 0 && list[len(list)-1].unused != "" &&
			!strings.HasSuffix(list[len(list)-1].text, "{") {
			t := list[len(list)-1] // of an unknown block
			t.text, t.open = t.text+" {", p.seq
			t.key = "# " + t.text
			if l.t != nil && t.note == "" {
				l.unknown = true
				if isForeignComment(t.kw) {
					t.note = "; " + commentsHint
				}
				t.note += "; keepalived treats this block's } as the end of the " + l.t.kw + " block"
			}
			return
		}
		p.brace("{", "unexpected {", at)
	}
}

func (p *process) close(at Pos) {
	p.settle()
	p.seq++
	p.original.addToken(at)
	switch {
	case p.skip > 0:
		p.skip--
	case len(p.stack) > 1:
		p.skip, p.level().t.end = 0, p.seq
		if p.level().unknown {
			p.early, p.earlyAt = *p.level(), at
		}
		p.stack = p.stack[:len(p.stack)-1]
	default:
		p.skip = 0
		p.brace("}", "unexpected }", at)
	}
}

// imported is a director's configuration as keepalived reads it.
type imported struct {
	trees    []*tree
	original *original
	errors   Diagnostics // what cannot be read at all, and undefined variables, whose braces begin and end blocks
	notes    Diagnostics // about the encoding of files
	ids      []word      // the config-ids that @ lines name
}

// asKeepalived reads a file with everything it includes as all processes of keepalived do.
func asKeepalived(main string, src Source, id string) (in imported) {
	used := map[int]bool{}
	var found Diagnostics
	for _, name := range processes {
		s := &sink{}
		p := &process{name: name, stack: []processLevel{{in: theSchema().root}}}
		r := &reader{src: src, id: id, sink: s, slow: true,
			out: &builder{sink: s, schema: theSchema(), process: p}}
		r.main(main)
		p.settle()
		in.trees = append(in.trees, p.top...)
		markUsed(p.top, used)
		found, in.ids, in.original = s.list, r.ids, &p.original // all of them find the same
	}
	slices.SortStableFunc(in.trees, func(a, b *tree) int { return cmp.Compare(a.seq, b.seq) })
	in.trees = unusedOnce(in.trees, used, map[int]bool{})
	for _, d := range found {
		if d.Severity == Error {
			in.errors = append(in.errors, d)
		} else if d.Code == CodeEncoding {
			in.notes = append(in.notes, d)
		}
	}
	return in
}

func markUsed(list []*tree, used map[int]bool) {
	for _, t := range list {
		if t.unused == "" {
			used[t.seq] = true
		}
		markUsed(t.children, used)
	}
}

// unusedOnce takes out what one process cannot use and another can, or what was told by another.
func unusedOnce(list []*tree, used, told map[int]bool) []*tree {
	return slices.DeleteFunc(list, func(t *tree) bool {
		t.children = unusedOnce(t.children, used, told)
		if t.unused == "" {
			return false
		}
		again := used[t.seq] || told[t.seq]
		told[t.seq] = true
		return again
	})
}
