package importer

import (
	"fmt"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/redact"
)

// patch is a three-way merge of statements. "base" is a director's own file before an edit, "mine" is that file
// after it, and "now" is the director's part of the shared configuration, which pushes may have changed meanwhile.
type patch struct {
	director  string
	changed   bool
	conflicts diag.Diagnostics
}

const clusterBlock = "cluster"

func isCluster(t *node) bool { return t.kw == clusterBlock && t.block }

// replace makes a file the whole part. The part keeps its cluster block, which keepalived's files do not have.
func (p *patch) replace(to *part, file imported) {
	trees := slices.Clone(file.trees)
	if at := slices.IndexFunc(to.root.children, isCluster); at >= 0 && !slices.ContainsFunc(trees, isCluster) {
		trees = append(trees, detached(to.root.children[at]))
	}
	if root := (&node{children: trees}); !sameSettings(root, to.root) {
		*to, p.changed = part{root: root, original: file.original}, true
	}
}

func (p *patch) apply(to *part, base, mine []*node) {
	// Pushes add lines to the cluster block too, so deleting the block deletes only the file's own lines.
	if at := slices.IndexFunc(base, isCluster); at >= 0 && !slices.ContainsFunc(mine, isCluster) {
		empty := *base[at]
		empty.children = nil
		mine = append(slices.Clone(mine), &empty)
	}
	if !slices.ContainsFunc(to.root.children, isCluster) && slices.ContainsFunc(mine, isCluster) {
		empty := detached(mine[slices.IndexFunc(mine, isCluster)]) // at the end
		empty.children = nil
		to.root.children = append(to.root.children, empty)
	}
	to.root = p.block(&node{children: base}, &node{children: mine}, to.root, nil)
	to.root.children = slices.DeleteFunc(to.root.children, func(t *node) bool {
		return isCluster(t) && len(t.children) == 0
	})
}

// settings are the statements of a block, by a key that is unique within it.
type settings struct {
	order []string
	byKey map[string]*node
}

func settingsOf(block *node) settings {
	s := settings{byKey: map[string]*node{}}
	if block == nil {
		return s
	}
	seen := map[string]int{}
	for _, t := range block.children {
		key := t.key
		if t.kw == "peer" { // a set, although each line has the keyword
			key = t.text
		}
		seen[key]++
		key = fmt.Sprintf("%s\x00%d", key, seen[key])
		s.order, s.byKey[key] = append(s.order, key), t
	}
	return s
}

// within returns the keys that other has too.
func (s settings) within(other settings) []string {
	return slices.DeleteFunc(slices.Clone(s.order), func(key string) bool { return other.byKey[key] == nil })
}

// sameSettings compares two statements, either of which may be nil, regardless of the order within blocks.
func sameSettings(a, b *node) bool {
	if a == nil || b == nil {
		return a == b
	}
	if a.canonical != b.canonical || len(a.children) != len(b.children) {
		return false
	}
	x, y := settingsOf(a), settingsOf(b)
	return !slices.ContainsFunc(x.order, func(key string) bool { return !sameSettings(x.byKey[key], y.byKey[key]) })
}

func identical(a, b *node) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.canonical == b.canonical && slices.EqualFunc(a.children, b.children, identical)
}

// block returns now with the changes from base to mine. base may be nil. within has the enclosing blocks.
func (p *patch) block(base, mine, now *node, within []string) *node {
	b, m, n := settingsOf(base), settingsOf(mine), settingsOf(now)
	result := settings{byKey: map[string]*node{}}
	follows := map[string][]string{} // the added keys after each key of now; "" is the start
	after := ""
	for _, key := range m.order {
		if n.byKey[key] != nil {
			after = key
		} else {
			follows[after] = append(follows[after], key)
		}
	}
	for _, old := range slices.Concat([]string{""}, n.order) {
		for _, key := range slices.Concat([]string{old}, follows[old]) {
			if t := p.statement(b.byKey[key], m.byKey[key], n.byKey[key], within); t != nil {
				result.order, result.byKey[key] = append(result.order, key), t
			}
		}
	}
	out := *now
	out.children = nil
	wanted := m.within(result)
	reorders := !slices.Equal(b.within(m), m.within(b)) && !slices.Equal(wanted, result.within(m))
	for _, key := range result.order {
		if reorders && m.byKey[key] != nil {
			key, wanted = wanted[0], wanted[1:]
		}
		out.children = append(out.children, result.byKey[key])
	}
	out.leads, p.changed = out.leads || reorders, p.changed || reorders
	return &out
}

// statement merges one setting. Each argument and the result are nil where the setting is missing.
func (p *patch) statement(base, mine, now *node, within []string) *node {
	switch {
	case identical(base, mine):
		return now
	case mine != nil && now != nil && mine.block && now.block:
		return p.block(base, mine, now, append(slices.Clip(within), now.text))
	case sameSettings(mine, now):
		return now
	case !sameSettings(base, now):
		p.conflict(mine, now, within)
		return now
	}
	if p.changed = true; mine == nil || now == nil {
		return detached(mine)
	}
	t := *now // with its comments
	t.text, t.canonical, t.rewritten = mine.text, mine.canonical, true
	return &t
}

// detached returns a copy of a statement that refers to no line of an original.
func detached(t *node) *node {
	if t == nil {
		return nil
	}
	c := *t
	c.seq, c.open, c.end, c.children = 0, 0, 0, nil
	for _, child := range t.children {
		c.children = append(c.children, detached(child))
	}
	return &c
}

func (p *patch) conflict(mine, now *node, within []string) {
	d := diag.Diagnostic{Severity: diag.Error, Code: Conflict, Nodes: []string{p.director}}
	show := func(t *node) string {
		if t == nil {
			return "no such line"
		}
		d.Keyword = t.kw
		m := redact.InBlock(t.path)
		text := `"` + lex.Shorten(redact.Hide(t.text, m.Line(t.text))) + `"`
		if t.block {
			return "a changed block " + text
		}
		return text
	}
	d.Message = fmt.Sprintf("the file has %s, but the cluster has %s", show(mine), show(now))
	if show(mine) == show(now) { // the values are hidden
		d.Message = "the file and the cluster have different values for " + d.Keyword
	}
	if len(within) > 0 {
		d.Message = "in " + strings.Join(within, ", ") + ", " + d.Message
	}
	p.conflicts = append(p.conflicts, d)
}
