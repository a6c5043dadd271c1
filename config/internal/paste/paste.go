package paste

import (
	"fmt"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/source"
	"quorate/internal/base/textfile"
)

// Explain replaces all diagnostics with one error per file if invisible characters or full-width
// braces caused them, because the others are then misleading. It never adds an error to a
// configuration that has none.
func Explain(ds diag.Diagnostics, src source.Source) diag.Diagnostics {
	ds = replaceWithCause(ds, src, explainOddSpaces, func(d diag.Diagnostic) bool {
		return d.Code == diag.CodeInvisible || lex.DescribeInvisible(d.Keyword) != ""
	})
	return replaceWithCause(ds, src, explainWideBraces, diag.Diagnostic.IsWideBrace)
}

// An explainer looks for the common cause of the errors in one file.
type explainer func(name, text string, errs diag.Diagnostics) (cause diag.Diagnostic, ok bool)

// replaceWithCause runs explain on each file that has a symptom. It returns the causes, or ds if
// there are none.
func replaceWithCause(ds diag.Diagnostics, src source.Source, explain explainer,
	isSymptom func(diag.Diagnostic) bool) diag.Diagnostics {
	if !ds.HasErrors() {
		return ds
	}
	var causes diag.Diagnostics
	seen := map[diag.FileName]bool{}
	for _, d := range ds {
		if seen[d.File] || !isSymptom(d) {
			continue
		}
		seen[d.File] = true
		text, form, err := source.ReadText(src, d.File.String())
		if err != nil {
			continue
		}
		errs := slices.DeleteFunc(slices.Clone(ds), func(e diag.Diagnostic) bool {
			return e.Severity != diag.Error || e.File != d.File
		})
		if cause, ok := explain(d.File.String(), text, errs); ok {
			cause.Hint = afterConverting(form, cause.Hint)
			causes = append(causes, cause)
		}
	}
	if len(causes) == 0 {
		return ds
	}
	return causes
}

// Damage returns the errors that show that copying has broken the syntax of a file. import refuses
// such a file, because commenting out the broken lines would leave only fragments of it.
func Damage(ds diag.Diagnostics) diag.Diagnostics {
	return slices.DeleteFunc(ds, func(d diag.Diagnostic) bool {
		oddKeyword := lex.DescribeInvisible(d.Keyword) != "" && !lex.IsForeignComment(d.Keyword)
		damaged := d.IsWideBrace() || d.Code == diag.CodeInvisible || d.Code == diag.CodeLineNumbers ||
			d.Code == "unknown-keyword" && (oddKeyword || d.Hint == diag.HintLineNumber)
		return d.Severity != diag.Error || !damaged
	})
}

// afterConverting adapts a hint with a sed command to a file that sed cannot process as it is.
func afterConverting(form textfile.Form, hint string) string {
	if form == 0 {
		return hint
	}
	return "save the file as plain UTF-8 with LF line ends, then " + hint
}

// sedBytes escapes the bytes of s that are not printable ASCII, so that sed matches them in any locale.
func sedBytes(s string) string {
	var out strings.Builder
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' {
			fmt.Fprintf(&out, `\x%02X`, b)
		} else {
			out.WriteByte(b)
		}
	}
	return out.String()
}
