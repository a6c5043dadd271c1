package importer

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"quorate/config/internal/diag"
	"quorate/config/internal/rope"
	"quorate/config/internal/schema"
	"quorate/config/internal/source"
)

// The lines that keepalived ignores are found by validating the file, removing the lines whose diag.Reaction
// says so, and repeating until none is left.

// writeNodes writes the nodes that are not ignored, and appends the node of each line to lines.
func writeNodes(b *rope.Builder, list []*node, lines []*node) []*node {
	for _, t := range list {
		switch {
		case t.ignored != "":
			continue
		case t.folded != "":
			text := strings.TrimSuffix(t.folded, "\n")
			b.Add(text)
			for range strings.Count(text, "\n") {
				lines = push(lines, t)
			}
		case t.block:
			b.Add(t.text, " {\n")
			lines = writeNodes(b, t.children, push(lines, t))
			b.Add("}")
		default:
			b.Add(t.text)
		}
		b.Add("\n")
		lines = push(lines, t)
	}
	return lines
}

// positionInMessage matches a position in the text from writeNodes, which has no file name.
var positionInMessage = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(` at :[0-9]+:[0-9]+`) })

// maxRounds limits the rounds of markIgnored. Each round removes all the lines that it finds.
const maxRounds = 20

// isFault reports whether quorate or keepalived cannot use the line of a diagnostic as it is written.
func isFault(d diag.Diagnostic) bool {
	return d.Severity == diag.Error || d.Keepalived != diag.Untested
}

// isSkipped reports whether keepalived is known not to use the line of a diagnostic as it is written.
func isSkipped(d diag.Diagnostic) bool {
	return d.Keepalived == diag.Skips || d.Keepalived == diag.Exits
}

// finding is a diagnostic about a node, with the position in the original file.
type finding struct {
	diag.Diagnostic
	node   *node
	column int // in node.text
}

// findings validates the nodes that are not ignored, and returns the diagnostics that are wanted, causes first.
// ok is false if one concerns a line of a folded service.
func (im Importer) findings(all []*node, id string, wanted func(diag.Diagnostic) bool) (list []finding, ok bool) {
	var b rope.Builder
	lines := writeNodes(&b, all, nil)
	ds := im.Lint("", source.Files{"": b.String()}, id)
	slices.SortStableFunc(ds, func(a, b diag.Diagnostic) int { return rank(a) - rank(b) })
	for _, d := range ds {
		if d.Line < 1 || int(d.Line) > len(lines) || !wanted(d) || d.Code == diag.CodeTooManyErrors {
			continue
		}
		t, column := lines[d.Line-1], int(d.Column)
		inFolded := t.folded != ""
		d.Message = positionInMessage().ReplaceAllStringFunc(d.Message, func(at string) string {
			if n, err := strconv.Atoi(strings.Split(at, ":")[1]); err == nil && n >= 1 && n <= len(lines) {
				inFolded = inFolded || n > 1 && lines[n-1].folded != "" && lines[n-2] == lines[n-1]
				return " at " + lines[n-1].pos.String()
			}
			return at
		})
		if inFolded {
			return nil, false
		}
		d.Pos = t.pos
		list = append(list, finding{d, t, column})
	}
	return list, true
}

const codeMissingKeyword = "missing-keyword"

// rank orders diagnostics. An unclosed quote causes other findings on its line, and an invalid line causes a
// missing keyword.
func rank(d diag.Diagnostic) int {
	switch d.Code {
	case diag.CodeUnmatchedQuote:
		return 0
	case codeMissingKeyword:
		return 2
	}
	return 1
}

// markIgnored marks the statements that keepalived is known to skip. It also returns the errors that prevent
// keepalived from starting. ok is false if a finding concerns a line of a folded service.
func (im Importer) markIgnored(all []*node, id string) (_ []*node, fatal diag.Diagnostics, ok bool) {
	for range maxRounds {
		found, ok := im.findings(all, id, isSkipped)
		if !ok {
			return nil, nil, false
		}
		found = slices.DeleteFunc(found, finding.spillsOver)
		if slices.ContainsFunc(found, finding.standsAlone) {
			found = slices.DeleteFunc(found, finding.mayVanish)
		}
		fatal = nil
		instead, more := map[*node]*node{}, false
		for _, f := range found {
			f = f.blameLine()
			switch {
			case f.Keepalived == diag.Exits:
				if !strings.Contains(f.Message, "does not start") {
					f.Message += "; keepalived does not start with this file"
				}
				fatal = append(fatal, f.Diagnostic)
			case f.node.ignored == "":
				im.ignore(f, instead)
				more = true
			}
		}
		if !more {
			break
		}
		all, fatal = insertReplacements(all, instead), nil
	}
	return joinReplacements(all), fatal, true
}

// unrunnable returns an error for each instance that keepalived runs, and quorate cannot.
func (im Importer) unrunnable(all []*node, id string) (errors diag.Diagnostics) {
	found, _ := im.findings(all, id, func(d diag.Diagnostic) bool { // no instance is folded
		return d.Keepalived == diag.Obeys && d.Keyword == "interface"
	})
	for _, f := range found {
		f.Severity = diag.Error
		errors = append(errors, f.Diagnostic)
	}
	return errors
}

// mayVanish reports whether the finding can be the result of another one: the interval of an instance whose
// version line is malformed, or the second definition of a script whose first one is invalid.
func (f finding) mayVanish() bool {
	return f.Keyword == "advert_int" && f.Instead != "" || f.Keyword == "vrrp_script" && f.Code == "duplicate-name"
}

// spillsOver reports whether keepalived rejects the first line of a block that has no {. It then skips that line
// alone, and applies the others to the block above.
func (f finding) spillsOver() bool {
	rejectsHeader := f.Keepalived == diag.Skips && f.Instead == "" && f.Code != codeMissingKeyword
	return rejectsHeader && f.node.block && f.node.open == 0 && len(f.node.children) > 0
}

// standsAlone reports whether the finding's line is skipped whatever the other lines are.
func (f finding) standsAlone() bool { return f.Keepalived == diag.Skips && !f.mayVanish() }

// blameLine makes a finding about a missing keyword refer to the invalid line that has it.
func (f finding) blameLine() finding {
	for _, line := range f.node.children {
		if line.ignored != "" && f.Code == codeMissingKeyword && strings.HasSuffix(line.kw, f.Keyword) {
			f.Pos, f.Message, f.Hint = line.pos, line.ignored, "fix this line"
		}
	}
	return f
}

// ignore marks the node of a finding. If keepalived uses a part of it, that part is added to instead.
func (im Importer) ignore(f finding, instead map[*node]*node) {
	t := f.node
	t.ignored, t.key, t.hint = f.Message, "# "+t.text, f.Hint
	k := im.Schema.Lookup(t.path, t.kw)
	with, why := correctTime(t, k, usedPart(t, k, f.Diagnostic, f.column))
	if why != "" {
		t.ignored, t.corrected = why, true
	} else if with != "" {
		t.ignored, t.replaced = t.ignored+usesNote+with, true
	}
	if with != "" {
		instead[t] = t.replace(with)
	}
}

// markDropped marks the statements that quorate cannot use although keepalived may obey them, and those that
// depend on them. It returns their errors. usable is false if the rest must not run either.
func (im Importer) markDropped(all []*node, id string) (dropped diag.Diagnostics, usable bool) {
	usable = true
	for range maxRounds {
		found, _ := im.findings(all, id, isFault) // nothing is folded
		if len(found) == 0 {
			break
		}
		for _, f := range found {
			if f.spillsOver() {
				f.Message += "; without a {, keepalived adds the following lines to the block above"
				f.Hint = "correct this line and add its {, or delete the block"
			}
			if t := f.node; t.ignored == "" {
				t.ignored, t.hint, t.dropped = f.Message, f.Hint, true
				f.Severity = diag.Error
				dropped = append(dropped, f.Diagnostic)
				usable = usable && f.Keepalived != diag.Exits && !t.authenticates()
			}
		}
	}
	return dropped, usable
}

// authenticates reports whether the other routers would reject the adverts of an instance without t.
func (t *node) authenticates() bool {
	return strings.HasPrefix(schema.ChildPath(t.path, t.kw), "vrrp_instance.auth")
}
