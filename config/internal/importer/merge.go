package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/paste"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// Importer converts keepalived configurations. It learns what keepalived rejects from the diag.Reaction of
// each finding of quorate's own validation, which the caller supplies.
type Importer struct {
	Schema *schema.Schema
	// Lint validates a configuration for one director.
	Lint func(main string, src source.Source, id string) diag.Diagnostics
	// Render validates a configuration for several directors and compares them.
	Render func(main string, src source.Source, ids []string) diag.Diagnostics
	// NoFolding gives every statement a node; see fold.go. Tests compare the results.
	NoFolding bool
}

// LeftOut is the diagnostic code for a line that keepalived ignores and Merge commented out.
const LeftOut = "left-out"

// TimeCorrected is the diagnostic code for a malformed time that keepalived reads as microseconds.
const TimeCorrected = "time-corrected"

// Merge combines the directors' configurations into one file called name. mains has each director's
// main file. Common lines appear once, and the others get @NAME prefixes. Comments and layout are
// kept; variables and includes are expanded. Lines that keepalived ignores are commented out with the
// reason, so the result means what ran before. Any other line that quorate cannot use stays, and is an error.
//
// The diagnostics refer to the result. They are those of Render, plus one for each difference that
// looks like a mistake.
func (im Importer) Merge(name string, nodes []string, mains map[string]string,
	src func(node string) source.Source) (string, diag.Diagnostics) {
	nodes = slices.Clone(nodes)
	slices.Sort(nodes)
	s := &diag.Sink{}
	m := &merger{nodes: nodes, Sink: s, name: name, schema: im.Schema, originals: make([]*original, len(nodes))}
	var files []version               // each director's file, as a block
	ids := map[string][]syntax.Word{} // config IDs in each director's conditions
	known := slices.Clone(nodes)
	for i, n := range nodes {
		in, id, refused := im.read(mains[n], src(n), n)
		if len(refused) > 0 {
			for _, d := range refused {
				d.Nodes = []string{n}
				s.Add(d)
			}
			continue
		}
		if id != n {
			known = append(known, id)
			s.Infof(diag.At(name, 0, 0), "unknown-config-id", "@"+id, "", "%s reads the @%s lines of %s", n, id, mains[n])
		}
		ids[n], m.originals[i] = in.ids, in.original
		for _, d := range in.notes {
			d.Hint = "check the imported settings: keepalived may have read this file differently"
			s.Add(d)
		}
		for _, d := range in.errors {
			d.Nodes = []string{n}
			s.Add(d)
		}
		files = append(files, version{i, &node{children: in.trees}})
	}
	if s.List.HasErrors() {
		s.List.Sort()
		return "", s.List
	}
	m.reportUnknownIDs(mains, ids, known)
	m.level(files, 0)
	text, findings := writeTokens(name, m.tokens, append(m.originals, m.unfolded...))
	*m = merger{} // Render needs the memory
	for _, d := range findings {
		s.Add(d)
	}
	ds := im.Render(name, source.Files{name: text}, nodes)
	ds.RejectNew()
	referToLeftOut(ds, findings, text)
	said := map[int32]bool{} // lines for which Render has a more specific diagnostic
	for _, d := range ds {
		said[d.Line] = said[d.Line] || d.Code == "nodes-differ"
	}
	for _, d := range s.List {
		if d.Code != "files-differ" || !said[d.Line] {
			ds = append(ds, d)
		}
	}
	ds.Sort()
	return text, ds
}

// read reads the file of a director, under the config ID that it has used so far, and marks what keepalived
// ignores. It refuses a file that is no configuration, exceeds a limit, was damaged by copying or has an
// include that cannot be read.
func (im Importer) read(main string, src source.Source, director string) (in imported, id string,
	refused diag.Diagnostics) {
	var found diag.Diagnostics
	as := func(id string) diag.Diagnostics {
		found = im.Lint(main, src, id)
		if refused := diag.Refused(found); refused != nil {
			return refused
		}
		s := newScanner(im.Schema)
		s.folding = im.newFolding(found)
		in = s.read(main, src, id)
		return in.errors.Oversized()
	}
	refused = as(director)
	if id = configID(director, main, in.ids); refused == nil && id != director {
		refused = as(id)
	}
	plain := in.plain && len(in.errors) == 0 && !slices.ContainsFunc(found, isFault)
	if refused == nil {
		refused = paste.Damage(found)
	}
	for _, d := range in.unread { // keepalived has other rights and another environment
		d.Severity = diag.Error
		refused = append(refused, d)
	}
	if len(refused) > 0 || plain ||
		slices.ContainsFunc(in.errors, func(d diag.Diagnostic) bool { return d.Code != "undefined-variable" }) {
		return in, id, refused
	}
	trees, fatal, ok := im.markIgnored(in.trees, director)
	if !ok {
		im.NoFolding = true
		return im.read(main, src, director)
	}
	fatal = append(fatal, im.unrunnable(trees, director)...)
	// If keepalived does not start, undefined variables are the cause: the file is a template.
	if in.trees = trees; len(fatal) == 0 || len(in.errors) == 0 {
		in.errors = fatal
	}
	return in, id, nil
}

// referToLeftOut changes the hint for a missing keyword if the block has that keyword in a line that was
// commented out. The remedy is then to repair that line, not to add the default.
func referToLeftOut(ds, findings diag.Diagnostics, text string) {
	leftOut := map[int]diag.Diagnostic{}
	for _, f := range findings {
		if f.Code == LeftOut {
			leftOut[int(f.Line)] = f
		}
	}
	if len(leftOut) == 0 {
		return
	}
	synonyms := map[string]string{"lvs_sched": "lb_algo", "lvs_method": "lb_kind"}
	lines := strings.Split(text, "\n")
	for i, d := range ds {
		if d.Code != "missing-keyword" || d.Line < 1 {
			continue
		}
		depth := 0
		for n := int(d.Line); n <= len(lines); n++ {
			if f, ok := leftOut[n]; ok && depth == 1 && cmp.Or(synonyms[f.Keyword], f.Keyword) == d.Keyword {
				ds[i].Hint = fmt.Sprintf(`"%s" on line %d was commented out during `+
					`the import; %s`, f.Keyword, n, f.Hint)
				break
			}
			code, _, _ := lex.CutComment(lines[n-1])
			lex.EachBrace(code, func(at int) {
				if depth++; code[at] == '}' {
					depth -= 2
				}
			})
			if depth <= 0 && strings.Contains(code, "}") {
				break
			}
		}
	}
}

// configID returns the config ID that a director has used so far: its name or a part of its file's
// path, whichever the conditions mention. keepalived uses the host name up to the first dot.
func configID(node, main string, ids []syntax.Word) string {
	path := strings.Split(main, "/")
	slices.Reverse(path)
	for _, name := range append([]string{node}, path...) {
		short, _, _ := strings.Cut(name, ".")
		for _, id := range []string{strings.TrimSuffix(name, ".conf"), short} {
			if slices.ContainsFunc(ids, func(w syntax.Word) bool { return w.Text == id }) {
				return id
			}
		}
	}
	return node
}

// reportUnknownIDs warns about conditions that match no director.
func (m *merger) reportUnknownIDs(mains map[string]string, ids map[string][]syntax.Word, known []string) {
	for _, n := range m.nodes {
		for _, w := range ids[n] {
			if slices.Contains(known, w.Text) {
				continue
			}
			known = append(known, w.Text)
			m.Warnf(diag.At(m.name, 0, 0), "unknown-config-id", "@"+w.Text,
				fmt.Sprintf("if %[2]s comes from director %[1]s, pass it as %[1]s=%[2]s. To import that "+
					"director under a new name, rename the file to %[1]s.conf and pass "+
					"NEWNAME=%[1]s.conf. The file name then tells import to keep the @%[1]s lines", w.Text, mains[n]),
				"the @%[1]s lines were omitted (see %[2]s), because none of the imported directors is named %[1]s",
				w.Text, w.Pos)
		}
	}
}

type merger struct {
	*diag.Sink
	nodes []string
	name  string

	schema   *schema.Schema
	inner    *merger     // merges the folded services that differ
	scanners []*scanner  // of an inner merger; parallel to nodes
	unfolded []*original // the lines of the folded services whose statements are in tokens

	originals  []*original // parallel to nodes
	tokens     []*token
	tokenSlab  slab[token]
	originSlab slab[origin]
	// the last token that was commented out, and the reason
	ignored *token
	why     string
}

// perNode are the settings that normally differ between directors. Other differences get a warning.
var perNode = []string{"router_id", "lvs_id", "priority", "state", "interface", "mcast_src_ip",
	"unicast_src_ip", "unicast_peer", "notification_email_from",
	"smtp_helo_name", "dev", "lvs_sync_daemon", "lvs_sync_daemon_interface", "default_interface",
	"net_namespace", "instance"}

// devWord names the interface in a line of a list.
var devWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(` dev \S+`) })

// version is a statement as one director has it. Lists of them are in the order of merger.nodes.
type version struct {
	director int // index in merger.nodes
	*node
}

func (m *merger) names(list []version) (names []string) {
	for _, v := range list {
		names = append(names, m.nodes[v.director])
	}
	return names
}

// level merges the statements in the directors' versions of one block.
func (m *merger) level(blocks []version, depth int) {
	sameKeys := func(a, b *node) bool { return a.key == b.key && a.list == b.list }
	if slices.ContainsFunc(blocks[1:], func(b version) bool {
		return !slices.EqualFunc(b.children, blocks[0].children, sameKeys)
	}) {
		for _, at := range align(blocks) {
			m.slot(at, len(blocks), depth)
		}
		return
	}
	at := make([]version, 0, 4) // nearly all blocks need no alignment
	for i := range blocks[0].children {
		at = at[:0]
		for _, b := range blocks {
			at = append(at, version{b.director, b.children[i]})
		}
		m.slot(at, len(blocks), depth)
	}
}

// align returns the settings of a block in order, each with the directors' versions of it.
func align(blocks []version) (settings [][]version) {
	type slot struct {
		at   []version
		next *slot
	}
	var head slot
	index := map[string]*slot{}
	lead := max(0, slices.IndexFunc(blocks, func(b version) bool { return b.leads }))
	for _, b := range slices.Concat(blocks[lead:], blocks[:lead]) { // the first one gives the order
		seen := map[string]int{}
		after := &head
		for _, t := range b.children {
			// Repeated keywords are matched in order.
			key := t.key
			if t.list { // the same route or address on another interface
				key = devWord().ReplaceAllLiteralString(key, "")
			}
			seen[key]++
			if c := seen[key]; c > 1 {
				key = fmt.Sprintf("%s\x00%d", key, c-1)
			}
			sl := index[key]
			if sl == nil {
				sl = &slot{next: after.next}
				after.next, index[key] = sl, sl
			}
			sl.at, after = append(sl.at, version{b.director, t}), sl
		}
	}
	for sl := head.next; sl != nil; sl = sl.next {
		slices.SortFunc(sl.at, func(a, b version) int { return a.director - b.director })
		settings = append(settings, sl.at)
	}
	return settings
}

// slot merges the directors' versions of one setting. here is the number of directors that have the
// enclosing block.
func (m *merger) slot(have []version, here, depth int) {
	if slices.ContainsFunc(have, isFolded) {
		m.foldedService(have)
		return
	}
	first := have[0].node
	if first.ignored != "" {
		m.leftOut(have, depth)
		return
	}
	if first.block {
		m.statement(have, depth)
		if len(have) < here {
			m.reportDifference(first, have, "exists on %s only")
		}
		m.add(token{text: "{", depth: depth, prefixes: m.prefixes(have), opens: true, from: m.origins(have, ofOpen)})
		m.level(have, depth+1)
		m.add(token{text: "}", depth: depth, prefixes: m.prefixes(have), from: m.origins(have, ofEnd)})
		return
	}
	variants := 0
	for rest := have; len(rest) > 0; variants++ {
		var same []version
		same, rest = cutEquivalent(rest)
		m.statement(same, depth)
		m.tokens[len(m.tokens)-1].variant = variants > 0
	}
	onlyDev := first.list && len(have) == here
	if (variants > 1 || len(have) < here) && !onlyDev && !slices.Contains(perNode, first.kw) &&
		!strings.HasSuffix(first.path, "unicast_peer") {
		what := "differs between the directors"
		if variants == 1 {
			what = "exists on %s only"
		}
		m.reportDifference(first, have, what)
	}
}

// cutEquivalent separates the versions that are equivalent to the first one from the others.
func cutEquivalent(list []version) (same, others []version) {
	differs := func(v version) bool { return v.canonical != list[0].canonical }
	if !slices.ContainsFunc(list, differs) {
		return list, nil
	}
	for _, v := range list {
		if differs(v) {
			others = append(others, v)
		} else {
			same = append(same, v)
		}
	}
	return same, others
}

// leftOut writes an ignored statement as a comment, with the reason.
func (m *merger) leftOut(have []version, depth int) {
	t, who := have[0].node, ""
	if len(have) < len(m.nodes) {
		who = strings.Join(m.names(have), ", ") + ": "
	}
	continues := len(m.tokens) > 0 && m.tokens[len(m.tokens)-1] == m.ignored && t.note == ""
	vital := m.vital(t)
	continues = continues && !vital && (who+t.ignored == m.why || t.brace())
	first := len(m.tokens)
	m.commentOut(have, depth, "# ")
	if k := m.tokens[first]; t.corrected {
		k.text += "    (" + who + "CHANGED: " + t.ignored + ")"
		k.findings = append(k.findings, diag.Diagnostic{Severity: diag.Warning, Code: TimeCorrected, Keyword: t.kw,
			Pos:     diag.Pos{Column: int32(len("# "))},
			Message: who + "behavior changes: " + t.ignored,
			Hint: "to use a different duration, write the value in seconds; the original line is " +
				"at " + t.pos.String()})
		m.why = ""
	} else if !continues {
		note, message, hint := "ignored by keepalived: ", "keepalived ignores this, so it was commented out: ",
			"if you need this line, fix and uncomment it; otherwise delete it"
		if t.replaced {
			note, message, hint = "replaced: ", "this line was replaced: ", "check the new line, then delete the comment"
		} else if strings.HasPrefix(t.hint, diag.HintSemicolon) {
			hint = diag.HintSemicolon + " and uncomment the line if it should take effect"
		} else if strings.HasPrefix(t.hint, "did you mean") {
			hint = t.hint + " (to use this line, fix and uncomment it)"
		}
		k.text += "    (" + who + note + t.ignored + t.note + ")"
		k.findings = append(k.findings, diag.Diagnostic{Severity: diag.Warning, Code: LeftOut, Keyword: t.kw,
			Pos:     diag.Pos{Column: int32(len("# "))},
			Message: who + message + t.ignored + t.note, Hint: hint, Vital: vital})
		m.why = who + t.ignored
	}
	m.ignored = m.tokens[len(m.tokens)-1]
}

// commentOut adds a statement and its block as comments, with the text of the first director. The
// comments of the other directors in that block move to the next line that they have in the result.
func (m *merger) commentOut(have []version, depth int, mark string) {
	t := have[0].node
	k := m.add(token{text: mark + t.text, depth: depth, prefixes: unconditional, changed: true,
		from: slices.Concat(m.origins(have, ofStatement), m.origins(have, ofOpen))})
	if !t.block {
		return
	}
	k.text += " {"
	for i, c := range t.children {
		var same []version
		for _, v := range have {
			if i < len(v.children) && v.children[i].text == c.text {
				same = append(same, version{v.director, v.children[i]})
			}
		}
		m.commentOut(same, depth+1, mark)
	}
	m.add(token{text: mark + "}", depth: depth, prefixes: unconditional, changed: true, from: m.origins(have, ofEnd)})
}

// reportDifference reports a difference between the directors at the last token.
func (m *merger) reportDifference(t *node, have []version, what string) {
	if strings.Contains(what, "%s") {
		what = fmt.Sprintf(what, strings.Join(m.names(have), ", "))
	}
	k := m.tokens[len(m.tokens)-1]
	k.findings = append(k.findings, diag.Diagnostic{Severity: diag.Warning, Code: "files-differ", Keyword: t.kw,
		Message: t.kw + " " + what,
		Hint:    "if the difference is unintended, write the setting once, without an @ prefix"})
}

func (m *merger) add(t token) *token {
	k := m.tokenSlab.next()
	*k, m.tokens = t, push(m.tokens, k)
	return k
}

// statement adds a statement that some directors have in common.
func (m *merger) statement(who []version, depth int) {
	t := who[0]
	m.add(token{text: t.text, depth: depth, prefixes: m.prefixes(who), changed: t.rewritten,
		from: m.origins(who, ofStatement)})
}

func ofStatement(t *node) int { return t.seq }
func ofOpen(t *node) int      { return t.open }
func ofEnd(t *node) int       { return t.end }

// origins finds a statement or one of its braces in the directors' files.
func (m *merger) origins(who []version, seq func(*node) int) []origin {
	list := m.originSlab.take(len(who))[:0]
	for _, v := range who {
		if s := seq(v.node); s > 0 {
			list = append(list, origin{m.originals[v.director], s})
		}
	}
	return list
}

// unconditional is the token.prefixes of a line for all directors.
var unconditional = []string{""}

// prefixes returns the conditions under which a line applies to the directors in who.
func (m *merger) prefixes(who []version) (list []string) {
	if len(who) == len(m.nodes) {
		return unconditional
	}
	names := m.names(who)
	if len(who) > 1 && len(who) == len(m.nodes)-1 {
		other := slices.IndexFunc(m.nodes, func(n string) bool { return !slices.Contains(names, n) })
		return []string{"@^" + m.nodes[other] + " "}
	}
	for _, n := range names {
		list = append(list, "@"+n+" ")
	}
	return list
}
