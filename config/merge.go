package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// LeftOut is the code of a finding of Merge about something that keepalived ignores, and that is a
// comment in the result.
const LeftOut = "left-out"

// TimeCorrected is the code of a finding of Merge about a malformed time that keepalived reads as
// microseconds. The result has the intended time or the default, so it differs from what ran before.
const TimeCorrected = "time-corrected"

// Merge makes one file out of the files that directors have now: what all have stands once, what
// differs gets @NAME prefixes. mains names the main file of each director. Comments and layout are
// kept; variables and includes are written out. The files are read as keepalived does: what it ignores
// becomes a comment with the reason, so that the result means what ran before. The findings are
// those of Render on the result, and for each difference that looks like a mistake one more; their
// positions are in the result, which is called name.
func Merge(name string, nodes []string, mains map[string]string,
	src func(node string) Source) (string, Diagnostics) {
	nodes = slices.Clone(nodes)
	slices.Sort(nodes)
	s := &sink{}
	m := &merge{nodes: nodes, sink: s, name: name, originals: map[string]*original{}}
	trees := make(map[string][]*tree, len(nodes))
	ids := map[string][]word{} // that @ lines name
	known := slices.Clone(nodes)
	var originals []*original
	for _, n := range nodes {
		in := asKeepalived(mains[n], src(n), n)
		id := readAs(n, mains[n], in.ids)
		if damage := pasteDamage(Lint(mains[n], src(n), Options{ConfigID: id})); len(damage) > 0 {
			for _, d := range damage {
				d.Nodes = []string{n}
				s.add(d)
			}
			continue
		}
		if id != n {
			in = asKeepalived(mains[n], src(n), id)
			known = append(known, id)
			s.infof(At(name, 0, 0), "unknown-config-id", "@"+id, "", "%s reads the @%s lines of %s", n, id, mains[n])
		}
		ids[n], m.originals[n] = in.ids, in.original
		originals = append(originals, in.original)
		for _, d := range in.notes {
			d.Hint = "the result has the settings as written, which may not be what keepalived was running"
			s.add(d)
		}
		all, found := in.trees, in.errors
		if !slices.ContainsFunc(found, func(d Diagnostic) bool { return d.Code != "undefined-variable" }) {
			var fatal Diagnostics
			if all, fatal = leaveOut(all, n); len(fatal) == 0 {
				found = nil
			} else if len(found) == 0 {
				found = fatal // otherwise it is a template: that is why
			}
		}
		for _, d := range found {
			d.Nodes = []string{n}
			s.add(d)
		}
		trees[n] = all
	}
	if s.list.HasErrors() {
		s.list.Sort()
		return "", s.list
	}
	m.strangers(mains, ids, known)
	m.level(trees, nodes, 0)
	text, findings := writeTokens(name, m.tokens, originals)
	for _, d := range findings {
		s.add(d)
	}
	_, ds := Render(name, Files{name: text}, nodes)
	ds.RejectNew()
	referToLeftOut(ds, findings, text)
	said := map[int32]bool{} // lines of which Render says more
	for _, d := range ds {
		said[d.Line] = said[d.Line] || d.Code == "nodes-differ"
	}
	for _, d := range s.list {
		if d.Code != "files-differ" || !said[d.Line] {
			ds = append(ds, d)
		}
	}
	ds.Sort()
	return text, ds
}

// referToLeftOut changes the hint for a missing keyword if the block has that keyword in a line that was
// commented out. The remedy is then to repair that line, not to add the default.
func referToLeftOut(ds, findings Diagnostics, text string) {
	leftOut := map[int]Diagnostic{}
	for _, f := range findings {
		if f.Code == LeftOut {
			leftOut[int(f.Line)] = f
		}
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
				ds[i].Hint = fmt.Sprintf("%s was commented out in line %d: %s", f.Keyword, n, f.Hint)
				break
			}
			code, _, _ := cutComment(lines[n-1])
			eachBrace(code, func(at int) {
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

// readAs returns the config-id with which a director has read its file so far: its name, or what the
// path of the copy says, if the file has lines for that. keepalived takes the name of the host up to
// the first dot.
func readAs(node, main string, ids []word) string {
	path := strings.Split(main, "/")
	slices.Reverse(path)
	for _, name := range append([]string{node}, path...) {
		short, _, _ := strings.Cut(name, ".")
		for _, id := range []string{strings.TrimSuffix(name, ".conf"), short} {
			if slices.ContainsFunc(ids, func(w word) bool { return w.text == id }) {
				return id
			}
		}
	}
	return node
}

// strangers names the config-ids whose lines nobody reads any more.
func (m *merge) strangers(mains map[string]string, ids map[string][]word, known []string) {
	for _, n := range m.nodes {
		for _, w := range ids[n] {
			if slices.Contains(known, w.text) {
				continue
			}
			known = append(known, w.text)
			m.warnf(At(m.name, 0, 0), "unknown-config-id", "@"+w.text,
				fmt.Sprintf("if the file comes from %[1]s, pass it as %[1]s=%[2]s; to rename that "+
					"director, copy the file to %[1]s.conf and pass NAME=%[1]s.conf",
					w.text, mains[n]),
				"no director is called %s (used at %s); lines that apply only to that name are omitted",
				w.text, w.pos)
		}
	}
}

type merge struct {
	*sink
	nodes []string
	name  string

	originals map[string]*original
	tokens    []*token
	// the last token that was commented out, and the reason
	ignored *token
	why     string
}

// perNode are settings that may well differ: a difference in another one is worth a look.
var perNode = []string{"router_id", "lvs_id", "priority", "state", "interface", "mcast_src_ip",
	"unicast_src_ip", "unicast_peer", "notification_email_from",
	"smtp_helo_name", "dev", "lvs_sync_daemon", "lvs_sync_daemon_interface", "default_interface",
	"net_namespace", "instance"}

// devWord names the interface in a line of a list.
var devWord = regexp.MustCompile(` dev \S+`)

// level writes the statements that the directors in here have at one place.
func (m *merge) level(trees map[string][]*tree, here []string, depth int) {
	type slot struct {
		at   map[string]*tree
		next *slot
	}
	var head slot
	index := map[string]*slot{}
	for _, n := range here {
		seen := map[string]int{}
		after := &head
		for _, t := range trees[n] {
			// The second line with a keyword belongs to the second of the others.
			key := t.key
			if t.list { // the same route or address on another interface
				key = devWord.ReplaceAllLiteralString(key, "")
			}
			seen[key]++
			if c := seen[key]; c > 1 {
				key = fmt.Sprintf("%s\x00%d", key, c-1)
			}
			sl := index[key]
			if sl == nil {
				sl = &slot{at: map[string]*tree{}, next: after.next}
				after.next, index[key] = sl, sl
			}
			sl.at[n], after = t, sl
		}
	}
	for sl := head.next; sl != nil; sl = sl.next {
		m.slot(sl.at, here, depth)
	}
}

// slot writes one setting.
func (m *merge) slot(at map[string]*tree, here []string, depth int) {
	var have []string
	for _, n := range here {
		if at[n] != nil {
			have = append(have, n)
		}
	}
	first := at[have[0]]
	if first.unused != "" {
		m.leftOut(at, have, depth)
		return
	}
	if first.block {
		m.statement(at, have, depth)
		if len(have) < len(m.nodes) && len(have) < len(here) {
			m.remark(first, have, "exists on %s only")
		}
		m.add(&token{text: "{", depth: depth, prefixes: m.prefixes(have), opens: true,
			from: m.origins(at, have, func(t *tree) int { return t.open })})
		below := map[string][]*tree{}
		for _, n := range have {
			below[n] = at[n].children
		}
		m.level(below, have, depth+1)
		m.add(&token{text: "}", depth: depth, prefixes: m.prefixes(have),
			from: m.origins(at, have, func(t *tree) int { return t.end })})
		return
	}
	groups := map[string][]string{}
	var order []string
	for _, n := range have {
		t := at[n].same
		if groups[t] == nil {
			order = append(order, t)
		}
		groups[t] = append(groups[t], n)
	}
	for _, t := range order {
		m.statement(at, groups[t], depth)
	}
	onlyDev := first.list && len(have) == len(here)
	if (len(order) > 1 || len(have) < len(here)) && !onlyDev && !slices.Contains(perNode, first.kw) &&
		!strings.HasSuffix(first.path, "unicast_peer") {
		what := "differs between the directors"
		if len(order) == 1 {
			what = "exists on %s only"
		}
		m.remark(first, have, what)
	}
}

// leftOut writes what keepalived ignores as a comment with the reason.
func (m *merge) leftOut(at map[string]*tree, have []string, depth int) {
	t, who := at[have[0]], ""
	if len(have) < len(m.nodes) {
		who = strings.Join(have, ", ") + ": "
	}
	continues := len(m.tokens) > 0 && m.tokens[len(m.tokens)-1] == m.ignored && t.note == "" &&
		(who+t.unused == m.why || t.brace())
	first := len(m.tokens)
	m.commentOut(at, have, depth, "# ")
	if k := m.tokens[first]; t.corrected {
		k.text += "    (" + who + "CHANGED: " + t.unused + ")"
		k.findings = append(k.findings, Diagnostic{Severity: Warning, Code: TimeCorrected, Keyword: t.kw,
			Pos:     Pos{Column: int32(len("# "))},
			Message: who + "behavior changes: " + t.unused,
			Hint:    "check that this is the time you want; the original is at " + t.pos.String()})
		m.why = ""
	} else if !continues {
		note, message, hint := "ignored by keepalived: ", "keepalived ignores this, so it was commented out: ",
			"fix the line if it should take effect, or delete the comment"
		if t.replaced {
			note, message, hint = "replaced: ", "this line was replaced: ", "check the new line, then delete the comment"
		} else if t.semicolon {
			hint = semicolonHint + " and uncomment the line if it should take effect"
		}
		k.text += "    (" + who + note + t.unused + t.note + ")"
		k.findings = append(k.findings, Diagnostic{Severity: Warning, Code: LeftOut, Keyword: t.kw,
			Pos:     Pos{Column: int32(len("# "))},
			Message: who + message + t.unused + t.note, Hint: hint})
		m.why = who + t.unused
	}
	m.ignored = m.tokens[len(m.tokens)-1]
}

// commentOut adds a statement and its block as comments, with the text of the first director. The
// comments of the other directors in that block move to the next line that they have in the result.
func (m *merge) commentOut(at map[string]*tree, have []string, depth int, mark string) {
	t := at[have[0]]
	k := &token{text: mark + t.text, depth: depth, prefixes: []string{""}, changed: true,
		from: append(m.origins(at, have, func(t *tree) int { return t.seq }),
			m.origins(at, have, func(t *tree) int { return t.open })...)}
	m.add(k)
	if !t.block {
		return
	}
	k.text += " {"
	for i, c := range t.children {
		below := map[string]*tree{}
		var same []string
		for _, n := range have {
			if list := at[n].children; i < len(list) && list[i].text == c.text {
				below[n], same = list[i], append(same, n)
			}
		}
		m.commentOut(below, same, depth+1, mark)
	}
	m.add(&token{text: mark + "}", depth: depth, prefixes: []string{""}, changed: true,
		from: m.origins(at, have, func(t *tree) int { return t.end })})
}

// remark reports a difference between the directors at the last token.
func (m *merge) remark(t *tree, have []string, what string) {
	if strings.Contains(what, "%s") {
		what = fmt.Sprintf(what, strings.Join(have, ", "))
	}
	k := m.tokens[len(m.tokens)-1]
	k.findings = append(k.findings, Diagnostic{Severity: Warning, Code: "files-differ", Keyword: t.kw,
		Message: t.kw + " " + what,
		Hint:    "if the difference is unintended, write the setting once, without an @ prefix"})
}

func (m *merge) add(t *token) { m.tokens = append(m.tokens, t) }

// statement adds a statement that the directors in who have in common.
func (m *merge) statement(at map[string]*tree, who []string, depth int) {
	t := at[who[0]]
	m.add(&token{text: t.text, depth: depth, prefixes: m.prefixes(who), changed: t.rewritten,
		from: m.origins(at, who, func(t *tree) int { return t.seq })})
}

// origins finds a statement or one of its braces in the directors' files.
func (m *merge) origins(at map[string]*tree, who []string, seq func(*tree) int) (list []origin) {
	for _, n := range who {
		if s := seq(at[n]); s > 0 {
			list = append(list, origin{m.originals[n], s})
		}
	}
	return list
}

// prefixes returns the conditions under which a line applies to the directors in who.
func (m *merge) prefixes(who []string) (list []string) {
	others := slices.DeleteFunc(slices.Clone(m.nodes), func(n string) bool { return slices.Contains(who, n) })
	switch {
	case len(others) == 0:
		return []string{""}
	case len(others) == 1 && len(who) > 1:
		return []string{"@^" + others[0] + " "}
	}
	for _, n := range who {
		list = append(list, "@"+n+" ")
	}
	return list
}
