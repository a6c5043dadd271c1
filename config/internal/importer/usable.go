package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/rope"
	"quorate/config/internal/source"
	"quorate/config/internal/syntax"
)

// Skipped is the diagnostic code for a line that Usable left out or replaced.
const Skipped = "skipped"

// Skips reports whether keepalived would skip any line of a configuration that has these diagnostics.
func Skips(found diag.Diagnostics) bool { return slices.ContainsFunc(found, keepalivedIgnores) }

// Usable returns the lines that keepalived uses of a configuration, expanded and with their original
// positions, and a warning for each line that it skips. found are the configuration's diagnostics.
//
// If keepalived does not start with the file, or nothing is left of it, there are no lines. ds then has the
// errors that are to blame, if they are known.
func (im Importer) Usable(main string, src source.Source, id string, found diag.Diagnostics) (lines []syntax.Line,
	ds diag.Diagnostics) {
	badInclude := func(d diag.Diagnostic) bool { return d.Severity == diag.Error && syntax.IsInclude(d.Keyword) }
	if diag.Refused(found) != nil || slices.ContainsFunc(found, badInclude) { // only Lint knows include_check
		return nil, nil
	}
	in := newScanner(im.Schema).read(main, src, id)
	if slices.ContainsFunc(in.errors, func(d diag.Diagnostic) bool { return d.Code != "undefined-variable" }) {
		return nil, in.errors
	}
	all, fatal, _ := im.markIgnored(in.trees, id)
	if len(fatal) > 0 {
		if len(in.errors) > 0 { // the undefined variables are the cause
			return nil, in.errors
		}
		return nil, fatal
	}
	var b rope.Builder
	nodes := writeNodes(&b, all, nil)
	for text := range strings.Lines(b.String()) {
		lines = append(lines, syntax.Line{Text: strings.TrimSuffix(text, "\n"), Pos: nodes[len(lines)].pos})
	}
	if lines == nil {
		return nil, nil
	}
	return lines, appendSkipped(nil, all)
}

// appendSkipped appends a warning for each ignored node. That of a block covers its contents.
func appendSkipped(ds diag.Diagnostics, list []*node) diag.Diagnostics {
	for _, t := range list {
		what := "line skipped, as in keepalived: " + t.ignored + t.note
		switch {
		case t.ignored == "":
			ds = appendSkipped(ds, t.children)
			continue
		case t.corrected:
			what = "malformed time: keepalived reads it as microseconds, but quorate uses the seconds that " +
				"were meant, or the default if that is unclear"
		case t.replaced:
			what = "line used in part: " + t.ignored
		case t.misspelt && !strings.HasSuffix(t.path, "authentication"): // where it may be a stray password
			what = fmt.Sprintf("%q skipped, as in keepalived: %s%s", lex.Shorten(t.kw), t.ignored, t.note)
		case t.block:
			what = fmt.Sprintf("%s block skipped, as in keepalived: %s", t.kw, t.ignored)
		}
		ds = append(ds, diag.Diagnostic{Severity: diag.Warning, Code: Skipped, Pos: t.pos, Keyword: t.kw,
			Message: what, Hint: cmp.Or(t.hint, "fix or delete the line")})
	}
	return ds
}
