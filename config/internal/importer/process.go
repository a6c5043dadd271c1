package importer

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// node is a statement of a director's configuration.
type node struct {
	text      string // the line, secrets included
	canonical string // equal for lines that are equivalent on the wire
	key       string // matches the same setting across directors
	kw, path  string
	block     bool
	list      bool   // an entry of a list block: its text is its key
	ignored   string // why keepalived ignores it; empty if it is used
	pos       diag.Pos
	seq       int // sequence number in the expanded file
	children  []*node

	open, end int    // like seq, for the braces; 0 if they are missing
	misspelt  bool   // its keyword is unknown, and may be close to a known one
	rewritten bool   // it replaces a statement that keepalived reads differently than it is written
	corrected bool   // it is a time that keepalived misreads, see correctTime
	replaced  bool   // keepalived uses a part of the line, which follows the comment
	dropped   bool   // it is ignored because quorate cannot use it; keepalived may obey it
	hint      string // how to fix the line, if it is ignored

	leads bool // an edit has reordered this block, and the other directors follow

	note string // follows ignored: how an unknown block shifts the braces

	folded string // the whole text of a service, which then has no text and no children; see fold.go
}

// process nests statements as one of keepalived's processes does. Each
// process reads the whole file and skips the others' blocks by counting braces, so an extra brace
// affects them differently. The contents of an unknown block belong to the enclosing block: the { is
// skipped, and the } closes the enclosing block (lib/parser.c, process_stream).
type process struct {
	*scanner
	name  string
	stack []processLevel // the first is the file
	skip  int            // open braces of a skipped block; -1 before its {
	top   []*node

	starts    []string // of the parent: the processes for which it has seen a block
	endsLevel bool     // the } of the skipped block also closes the block around it

	tree *node           // of scanner.last, if this process has one
	def  *schema.Keyword // of tree

	early   processLevel // the last block that was closed by the } of an unknown block
	earlyAt diag.Pos     // of that }
}

type processLevel struct {
	t    *node
	in   *schema.Block
	list bool
	bare bool // its { is still to come

	unknown bool // it has an unknown block, whose } will close it
}

var processes = []string{"keepalived", "vrrp", "checker", "bfd"}

// reads reports whether this process reads a top-level keyword.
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

// startedBy lists the top-level keywords for which keepalived's parent starts a process.
var startedBy = map[string]string{"vrrp_instance": "vrrp", "static_ipaddress": "vrrp", "static_routes": "vrrp",
	"static_rules": "vrrp", "virtual_server": "checker"}

// passOver notes a top-level block of another process.
func (p *process) passOver(kw string) {
	if name := startedBy[kw]; name != "" && !slices.Contains(p.starts, name) {
		p.starts = append(p.starts, name)
	}
}

// ignoreUnstarted marks the blocks of a process that the parent does not start. That happens if an unclosed block
// hides them from the parent alone.
func (p *process) ignoreUnstarted(parent *process) {
	for _, t := range p.top {
		if startedBy[t.kw] == p.name && t.ignored == "" && !slices.Contains(parent.starts, p.name) {
			t.ignored, t.key, t.hint = "a block above is not closed", "# "+t.text, "add the missing }"
		}
	}
}

func (p *process) level() *processLevel { return &p.stack[len(p.stack)-1] }

// settle completes the node of the last statement.
func (p *process) settle() {
	s, t := &p.last, p.tree
	p.tree, s.Def = nil, p.def
	last := len(s.Words) - 1
	hidesName := last == 1 && t.path == "" && t.kw == "vrrp_instance" // what keepalived then does is not predictable
	if t.block && s.Words[last].Unclosed && !hidesName {              // the quote would hide the block's {
		s.Words, t.rewritten = s.Words[:last], true
	}
	if t.kw == "key" && t.path == hmacBlock && len(s.Words) > 2 {
		t.rewritten = p.rewriteKey(&s.Words[2])
	}
	t.text = p.textOfLast()
	t.canonical, t.key = t.text, t.kw
	switch {
	case t.ignored != "":
		t.key = "# " + t.text // must not match another director's setting
	case t.list:
		t.key = t.text
	case t.block && !s.Def.HasOwnQuoting() && !strings.Contains(t.text, `"`):
		t.key = t.text
	case t.block:
		t.key = strings.Join(syntax.Texts(s.Words), " ")
	case t.kw == "auth_pass" && len(s.Words) > 1 && len(s.Words[1].Text) > 8:
		t.canonical = t.kw + " " + s.Words[1].Text[:8] // only 8 bytes are sent (RFC 2338 5.3.10)
	}
}

const hmacBlock = "vrrp_instance.auth_hmac"

// rewriteKey gives an auth_hmac key the form that means the same in a pushed file, and to every release. It
// reports whether that is another one.
func (s *scanner) rewriteKey(w *syntax.Word) bool {
	was := w.Text
	if file, is := strings.CutPrefix(was, "file:"); is {
		if file, ok := source.Beside(s.src, w.Pos.File.String(), file); ok {
			w.Text = "file:" + file
		}
	} else if digits, is := strings.CutPrefix(was, "hex:"); is {
		if octets, ok := lex.ParseHex(digits); ok && len(digits) != 2*len(octets) {
			w.Text = "hex:" + hex.EncodeToString(octets)
		}
	}
	return w.Text != was
}

func (p *process) siblings() []*node {
	if l := p.level(); l.t != nil {
		return l.t.children
	}
	return p.top
}

func (p *process) add(t *node) {
	t.seq = p.seq
	if l := p.level(); l.t != nil {
		l.t.children = append(l.t.children, t)
		return
	}
	p.top = append(p.top, t)
}

// statement adds scanner.last.
func (p *process) statement() {
	if p.skip > 0 {
		return
	}
	s := &p.last
	if s.Words[0].Unclosed { // keepalived sees an empty line
		p.stray(s.Text(), "the quote that starts here is never closed", s.Pos)
		return
	}
	p.skip, p.endsLevel = 0, false // the skipped keyword had no block
	l := p.level()
	l.bare = false
	s.Scope = l.in
	if p.def = nil; !l.list {
		p.def = l.in.Lookup(s.Keyword())
	}
	if p.def != nil && len(p.stack) == 1 && !p.reads(s.Keyword()) {
		p.passOver(s.Keyword())
		p.skip = -1
		return
	}
	if p.repeatsGroup() {
		p.stray(s.Text(), "a vrrp_sync_group has only one group block, and ends with a second one", s.Pos)
		p.skip, p.endsLevel = -1, true
		return
	}
	t := p.nodes.next()
	t.kw, t.path, t.pos, t.list = s.Keyword(), s.Path(), s.Pos, l.list
	if !l.list && p.def == nil && !keptByImport(t.path, t.kw) {
		p.countIgnored(t.pos)
		t.ignored = "unknown keyword " + schema.Where(t.path)
		if why := lex.DescribeInvisible(t.kw); why != "" {
			t.ignored += ": " + why
		} else if s.OpensComment(0) {
			t.ignored += "; " + diag.HintBlockComment
		} else {
			t.misspelt = true
		}
		if p.early.t != nil && p.early.in.Lookup(t.kw) != nil {
			t.note = fmt.Sprintf("; the } at %s has already closed the %s block", p.earlyAt, p.early.t.kw)
			p.early = processLevel{}
		}
	}
	if k := p.schema.Root.Lookup(t.kw); l.list && k != nil && k.IsMainBlock() { // the parser would end the list here
		p.countIgnored(t.pos)
		t.ignored, t.hint = "the "+l.t.kw+" block above is not closed", "add the missing }"
	}
	p.tree = t
	p.add(t)
	if p.def != nil && p.def.IsBlock() {
		t.block = true
		p.stack = append(p.stack, processLevel{t: t, in: p.def.Body, list: hasEntries(p.def), bare: true})
	}
}

// repeatsGroup reports whether the last statement is a group block of a sync group that has members already.
func (p *process) repeatsGroup() bool {
	hasMembers := func(t *node) bool { return t.kw == "group" && len(t.children) > 0 }
	return p.last.Path() == "vrrp_sync_group" && p.last.Keyword() == "group" &&
		slices.ContainsFunc(p.siblings(), hasMembers)
}

// hasEntries reports whether a block lists names or addresses. The schema gives quorate's own lists, such as
// track_service, no kind of their own, but they have no keywords.
func hasEntries(k *schema.Keyword) bool {
	return k.Kind == "listblock" || k.Body == nil || len(k.Body.Keywords) == 0
}

// brace reports whether t is a stray brace.
func (t *node) brace() bool { return t.text == "{" || t.text == "}" }

// stray adds a brace or a line that keepalived passes over.
func (p *process) stray(text, why string, at diag.Pos) {
	p.countIgnored(at)
	t := &node{text: text, canonical: text, key: "# " + text, kw: lex.FirstWord(text), ignored: why, pos: at}
	if block := p.level().t; block != nil && !t.brace() {
		t.path = schema.ChildPath(block.path, block.kw)
	}
	p.add(t)
}

func (p *process) open(at diag.Pos) {
	switch l := p.level(); {
	case p.skip < 0:
		p.skip = 1
	case p.skip > 0:
		p.skip++
	case l.bare:
		l.bare, l.t.open = false, p.seq
	default:
		if list := p.siblings(); len(list) > 0 && list[len(list)-1].ignored != "" &&
			!strings.HasSuffix(list[len(list)-1].text, "{") {
			t := list[len(list)-1] // of an unknown block
			t.text, t.open = t.text+" {", p.seq
			t.key = "# " + t.text
			if l.t != nil && t.note == "" {
				l.unknown = true
				if lex.IsForeignComment(t.kw) {
					t.note = "; " + diag.HintComments
				}
				t.note += "; this line opens a block, and keepalived mistakes its } for the end of the " +
					l.t.kw + " block"
			}
			return
		}
		p.stray("{", "unexpected {", at)
	}
}

func (p *process) close(at diag.Pos) {
	switch {
	case p.skip > 1, p.skip == 1 && !p.endsLevel:
		p.skip--
	case len(p.stack) > 1:
		p.skip, p.endsLevel, p.level().t.end = 0, false, p.seq
		if p.level().unknown {
			p.early, p.earlyAt = *p.level(), at
		}
		p.stack = p.stack[:len(p.stack)-1]
	default:
		p.skip = 0
		p.stray("}", "unexpected }", at)
	}
}

// keptByImport reports whether import keeps a word that keepalived ignores and quorate reads, so
// that a file means the same whether it is pushed or imported first. Words that would change the
// adverts are commented out, because both daemons must hear each other during a migration.
func keptByImport(path, word string) bool {
	o := schema.FindObsolete(path, word)
	return o != nil && o.ReadAs != "" && !o.ChangesAdverts
}
