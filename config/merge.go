package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// LeftOut is the code of a finding of Merge about something that keepalived ignores, and that is a
// comment in the result.
const LeftOut = "left-out"

// Merge makes one file out of the files that directors have now: what all have stands once, what
// differs gets @NAME prefixes. mains names the main file of each director. Comments are lost,
// variables and includes are written out. The files are read as keepalived does: what it ignores
// becomes a comment with the reason, so that the result means what ran before. The findings are
// those of Render on the result, and for each difference that looks like a mistake one more; their
// positions are in the result, which is called name.
func Merge(name string, nodes []string, mains map[string]string,
	src func(node string) Source) (string, Diagnostics) {
	nodes = slices.Clone(nodes)
	slices.Sort(nodes)
	s := &sink{}
	m := &merge{nodes: nodes, sink: s, name: name}
	trees := make(map[string][]*tree, len(nodes))
	ids := map[string][]word{} // that @ lines name
	known := slices.Clone(nodes)
	for _, n := range nodes {
		all, found, named := asKeepalived(mains[n], src(n), n)
		if id := readAs(n, mains[n], named); id != n {
			all, found, named = asKeepalived(mains[n], src(n), id)
			known = append(known, id)
			s.infof(At(name, 0, 0), "unknown-config-id", "@"+id, "", "%s reads the @%s lines of %s", n, id, mains[n])
		}
		ids[n] = named
		if !slices.ContainsFunc(found, func(d Diagnostic) bool { return d.Code != "undefined-variable" }) {
			if fatal := leaveOut(all, n); len(fatal) == 0 {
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
	text := m.b.String()
	_, ds := Render(name, Files{name: text}, nodes)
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
	b     strings.Builder
	lines int
	col   int // where the statement of the last line starts
	// the last line that is a comment, and its reason
	ignored int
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
		key string
		at  map[string]*tree
	}
	var slots []*slot
	index := map[string]int{} // key -> place in slots
	for _, n := range here {
		seen := map[string]int{}
		after := -1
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
			i, ok := index[key]
			if !ok {
				i = after + 1
				slots = slices.Insert(slots, i, &slot{key: key, at: map[string]*tree{}})
				for k, v := range index {
					if v >= i {
						index[k] = v + 1
					}
				}
				index[key] = i
			}
			slots[i].at[n] = t
			after = i
		}
	}
	for _, sl := range slots {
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
		m.leftOut(first, have, depth)
		return
	}
	if first.block {
		m.line(have, depth, first.text+" {")
		if len(have) < len(m.nodes) && len(have) < len(here) {
			m.remark(first, have, "exists on %s only")
		}
		below := map[string][]*tree{}
		for _, n := range have {
			below[n] = at[n].children
		}
		m.level(below, have, depth+1)
		m.line(have, depth, "}")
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
		m.line(groups[t], depth, at[groups[t][0]].text)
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
func (m *merge) leftOut(t *tree, have []string, depth int) {
	who := ""
	if len(have) < len(m.nodes) {
		who = strings.Join(have, ", ") + ": "
	}
	indent := strings.Repeat("    ", depth) + "# "
	write := func(text string) {
		m.b.WriteString(indent + text + "\n")
		m.lines++
	}
	text := t.text
	if t.block {
		text += " {"
	}
	if why := who + t.unused; m.lines > 0 && m.lines == m.ignored && (why == m.why || t.brace()) {
		write(text) // it belongs to the comment above
	} else {
		write(text + "    (" + who + "ignored by keepalived: " + t.unused + ")")
		m.why = why
		m.warnf(At(m.name, m.lines, len(indent)+1), LeftOut, t.kw,
			"fix the line if it should take effect, or delete the comment",
			"%skeepalived ignores this, so it was commented out: %s", who, t.unused)
	}
	if t.block {
		t.inside(1, write)
		write("}")
	}
	m.ignored = m.lines
}

// inside writes the statements of a block.
func (t *tree) inside(depth int, write func(string)) {
	indent := strings.Repeat("    ", depth)
	for _, c := range t.children {
		if !c.block {
			write(indent + c.text)
			continue
		}
		write(indent + c.text + " {")
		c.inside(depth+1, write)
		write(indent + "}")
	}
}

func (m *merge) remark(t *tree, have []string, what string) {
	if strings.Contains(what, "%s") {
		what = fmt.Sprintf(what, strings.Join(have, ", "))
	}
	m.warnf(At(m.name, max(1, m.lines), m.col), "files-differ", t.kw,
		"if the difference is unintended, write the setting once, without an @ prefix",
		"%s %s", t.kw, what)
}

// line writes a line for some of the directors.
func (m *merge) line(who []string, depth int, text string) {
	indent := strings.Repeat("    ", depth)
	var others []string
	for _, n := range m.nodes {
		if !slices.Contains(who, n) {
			others = append(others, n)
		}
	}
	write := func(condition string) {
		m.b.WriteString(indent + condition + text + "\n")
		m.lines++
		m.col = len(indent) + len(condition) + 1
	}
	switch {
	case len(others) == 0:
		if depth == 0 && strings.HasSuffix(text, "{") && m.b.Len() > 0 {
			m.b.WriteByte('\n')
			m.lines++
		}
		write("")
	case len(others) == 1 && len(who) > 1:
		write("@^" + others[0] + " ")
	default:
		for _, n := range who {
			write("@" + n + " ")
		}
	}
}
