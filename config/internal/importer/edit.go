package importer

import (
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// Edit is a change to a director's own file. From and To are results of Merge for that director alone.
type Edit struct {
	Director string // empty for all directors
	From, To string
	// Replace makes To the director's whole part, whatever that is now. Only the cluster block stays.
	Replace bool
}

// Conflict is the diagnostic code for a setting that both an Edit and the shared configuration have changed.
const Conflict = "edit-conflict"

// MergeEdits applies edits to the directors' parts of a valid configuration, and merges the parts as Merge does.
// The text is empty if the edits conflict, or if the configuration has them already.
//
// Hosts that are no directors, but are named in conditions, keep their lines. They get every edit that fits, so
// that a line which all directors have edited is shared again.
func (im Importer) MergeEdits(name string, nodes []string, main string, files source.Files, edits []Edit) (string,
	diag.Diagnostics) {
	parts := map[string]*part{}
	all := slices.Clone(nodes)
	for k := 0; k < len(all) && k < maxHosts; k++ {
		in := newScanner(im.Schema).read(main, files, all[k])
		if len(in.errors) > 0 && k < len(nodes) {
			return "", in.errors
		} else if len(in.errors) == 0 {
			parts[all[k]] = &part{root: &node{children: in.trees}, original: in.original, shared: true}
		}
		for _, id := range syntax.Texts(in.ids) {
			if !slices.Contains(all, id) {
				all = append(all, id)
			}
		}
	}
	all = slices.DeleteFunc(all, func(n string) bool { return parts[n] == nil })
	slices.Sort(all)

	var conflicts diag.Diagnostics
	changed := false
	for _, e := range edits {
		from, to := im.scanText(e.From), im.scanText(e.To)
		if errs := slices.Concat(from.errors, to.errors); len(errs) > 0 {
			return "", errs
		}
		for _, n := range all {
			isDirector := slices.Contains(nodes, n)
			ofAnother := e.Director != "" && e.Director != n
			if isDirector && ofAnother || !isDirector && e.Replace {
				continue
			}
			p := &patch{director: n}
			if e.Replace {
				p.replace(parts[n], to)
			} else {
				p.apply(parts[n], from.trees, to.trees)
			}
			if isDirector {
				changed, conflicts = changed || p.changed, append(conflicts, p.conflicts...)
			}
		}
	}
	if len(conflicts) > 0 || !changed {
		return "", conflicts
	}
	return im.mergeParts(name, nodes, all, parts)
}

// maxHosts limits the names in conditions, because the file is read once for each.
const maxHosts = 128

// part is what one host reads.
type part struct {
	root     *node
	original *original
	shared   bool // original is the shared configuration
}

func (im Importer) scanText(text string) imported {
	return newScanner(im.Schema).read("", source.Files{"": text}, "")
}

// mergeParts merges the parts of all hosts, and validates the result for the directors.
func (im Importer) mergeParts(name string, directors, all []string, parts map[string]*part) (string,
	diag.Diagnostics) {
	m := &merger{nodes: all, Sink: &diag.Sink{}, name: name, schema: im.Schema}
	var roots []version
	var shared []*original
	for k, n := range all {
		m.originals, roots = append(m.originals, parts[n].original), append(roots, version{k, parts[n].root})
		if parts[n].shared {
			shared = append(shared, parts[n].original)
		}
	}
	divideComments(shared)
	m.level(roots, 0)
	text, _ := writeTokens(name, m.tokens, m.originals)
	ds := im.Render(name, source.Files{name: text}, directors)
	ds.RejectNew()
	return text, ds
}

// divideComments leaves each comment line of a file in only one of its readings: the first that has the statement
// below the comment, or else the first of all. A comment would otherwise be copied whenever that statement differs.
func divideComments(readings []*original) {
	owner := map[diag.Pos]*original{}
	for _, needsStatement := range []bool{true, false} {
		for _, o := range readings {
			hasStatement := false
			for _, l := range slices.Backward(o.lines) {
				if l.code() != "" {
					hasStatement = l.count > 0
				} else if owner[l.pos] == nil && (hasStatement || !needsStatement) {
					owner[l.pos] = o
				}
			}
		}
	}
	for _, o := range readings {
		o.lines = slices.DeleteFunc(o.lines, func(l *physicalLine) bool {
			ofOthers := l.code() == "" && owner[l.pos] != o || strings.HasPrefix(l.code(), "@")
			return l.count == 0 && ofOthers
		})
	}
}
