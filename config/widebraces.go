package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// wideBraces describes the full-width braces outside the quotes and comments of a file. Chinese and
// Japanese input methods produce them.
type wideBraces struct {
	first   Pos
	lines   map[int32]bool
	inValue bool // some may be part of a value, which a command must not change
}

var wideBraceInWord = regexp.MustCompile(`｛[^\s｝]|[^\s｛｝]｝`)

func findWideBraces(name, text string) wideBraces {
	w := wideBraces{lines: map[int32]bool{}}
	n := 0
	for line := range strings.SplitSeq(text, "\n") {
		n++
		code, quoted := line[:commentStart(line)], false
		for i, c := range code {
			switch {
			case c == '"':
				quoted = !quoted
			case c != '｛' && c != '｝':
			case quoted:
				w.inValue = true
			default:
				if len(w.lines) == 0 {
					w.first = At(name, n, i+1)
				}
				w.lines[int32(n)] = true
			}
		}
		w.inValue = w.inValue || w.lines[int32(n)] && wideBraceInWord.MatchString(code)
	}
	return w
}

func (w wideBraces) hint() string {
	if w.inValue {
		return "retype them as { and }; a command cannot safely tell them from the values in this file"
	}
	return "replace them: sed 's/" + sedBytes("｛") + "/{/g; s/" + sedBytes("｝") + "/}/g' FILE >NEW"
}

// blameWideBraces replaces all findings with one error per file if full-width braces on several lines
// have broken its blocks. It never adds an error to a configuration that has none.
func blameWideBraces(ds Diagnostics, src Source) Diagnostics {
	if !ds.HasErrors() {
		return ds
	}
	var causes Diagnostics
	seen := map[FileName]bool{}
	for _, d := range ds {
		if seen[d.File] || d.Code != codeLookalike {
			continue
		}
		seen[d.File] = true
		text, form, err := readText(src, d.File.String())
		if err != nil {
			continue
		}
		w := findWideBraces(d.File.String(), text)
		broken := slices.ContainsFunc(ds, func(e Diagnostic) bool {
			return e.Severity == Error && e.File == d.File && (w.lines[e.Line] || e.Code == "missing-brace")
		})
		if broken && len(w.lines) > 1 {
			causes = append(causes, Diagnostic{Severity: Error, Code: codeLookalike, Pos: w.first,
				Hint: afterConverting(form, w.hint()),
				Message: fmt.Sprintf("%d lines have full-width braces (U+FF5B, U+FF5D), which look like "+
					"{ and } but do not open or close a block", len(w.lines))})
		}
	}
	if len(causes) == 0 {
		return ds
	}
	return causes
}
