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

// HasFaults reports whether quorate or keepalived cannot use a line of a configuration that has these diagnostics.
func HasFaults(found diag.Diagnostics) bool { return slices.ContainsFunc(found, isFault) }

// Use is what can run of a configuration.
type Use struct {
	// Lines are expanded, and have their original positions. There are none if the configuration must not run.
	Lines []syntax.Line
	// Errors are to blame if there are no Lines. They may be unknown.
	Errors diag.Diagnostics
	// Skipped has a warning for each line that is left out or replaced.
	Skipped diag.Diagnostics
	// Dropped has an error for each line that quorate cannot use, although keepalived may obey it.
	Dropped diag.Diagnostics
}

// Usable returns the lines of a configuration that both keepalived and quorate use. found are its diagnostics.
//
// There are no lines if keepalived does not start with the file, if nothing is left of it, or if its
// authentication would be lost.
func (im Importer) Usable(main string, src source.Source, id string, found diag.Diagnostics) (u Use) {
	badInclude := func(d diag.Diagnostic) bool { return d.Severity == diag.Error && syntax.IsInclude(d.Keyword) }
	if diag.Refused(found) != nil || slices.ContainsFunc(found, badInclude) { // only Lint knows include_check
		return Use{}
	}
	in := newScanner(im.Schema).read(main, src, id)
	if slices.ContainsFunc(in.errors, func(d diag.Diagnostic) bool { return d.Code != "undefined-variable" }) {
		return Use{Errors: in.errors}
	}
	all, fatal, _ := im.markIgnored(in.trees, id)
	if len(fatal) > 0 {
		if len(in.errors) > 0 { // the undefined variables are the cause
			return Use{Errors: in.errors}
		}
		return Use{Errors: fatal}
	}
	dropped, usable := im.markDropped(all, id)
	if !usable {
		return Use{Errors: dropped, Dropped: dropped}
	}
	var b rope.Builder
	nodes := writeNodes(&b, all, nil)
	for text := range strings.Lines(b.String()) {
		u.Lines = append(u.Lines, syntax.Line{Text: strings.TrimSuffix(text, "\n"), Pos: nodes[len(u.Lines)].pos})
	}
	u.Skipped, u.Dropped = appendSkipped(nil, all), dropped
	return u
}

// appendSkipped appends a warning for each ignored node. That of a block covers its contents.
func appendSkipped(ds diag.Diagnostics, list []*node) diag.Diagnostics {
	for _, t := range list {
		what := "line skipped, as in keepalived: " + t.ignored + t.note
		switch {
		case t.ignored == "":
			ds = appendSkipped(ds, t.children)
			continue
		case t.dropped:
			what = "line skipped, although keepalived may obey it: " + t.ignored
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
