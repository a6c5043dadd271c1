package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// oddSpaces describes the invisible characters before and in the first words of a file's lines. Web
// pages and mail clients indent with no-break spaces.
type oddSpaces struct {
	first    Pos
	lines    map[int32]bool
	runes    []rune
	indented bool // some are in the indentation
	inWords  bool // some follow visible text
}

func findOddSpaces(name, text string) oddSpaces {
	o := oddSpaces{lines: map[int32]bool{}}
	n := 0
	for line := range strings.SplitSeq(text, "\n") {
		n++
		visible := false
		for i, c := range line[:commentStart(line)] {
			if c < 0x7f && isBlank(byte(c)) {
				if visible {
					break
				}
				continue
			}
			if !isInvisible(c) || string(c) == byteOrderMark {
				visible = true
				continue
			}
			if len(o.lines) == 0 {
				o.first = At(name, n, i+1)
			}
			if !slices.Contains(o.runes, c) {
				o.runes = append(o.runes, c)
			}
			o.lines[int32(n)] = true
			o.indented, o.inWords = o.indented || !visible, o.inWords || visible
		}
	}
	return o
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

// hint returns a command that repairs the file. If possible, it changes only the indentation.
func (o oddSpaces) hint() string {
	var script []string
	for _, c := range o.runes {
		from, to := sedBytes(string(c)), ""
		if unicode.IsSpace(c) {
			to = " "
		}
		if o.inWords {
			script = append(script, "s/"+from+"/"+to+"/g")
		} else {
			script = append(script, `s/^([ \t]*)`+from+`/\1`+to+"/")
		}
	}
	if !o.inWords {
		script = slices.Concat([]string{":a"}, script, []string{"ta"})
	}
	return "replace them: sed -E '" + strings.Join(script, "; ") + "' FILE >NEW"
}

// blameOddSpaces replaces all findings with one error per file if invisible characters have broken
// the indentation or several keywords, because the other findings are then misleading. It never adds
// an error to a configuration that has none.
func blameOddSpaces(ds Diagnostics, src Source) Diagnostics {
	if !ds.HasErrors() {
		return ds
	}
	var causes Diagnostics
	seen := map[FileName]bool{}
	for _, d := range ds {
		if seen[d.File] || d.Code != codeInvisible && invisible(d.Keyword) == "" {
			continue
		}
		seen[d.File] = true
		text, form, err := readText(src, d.File.String())
		if err != nil {
			continue
		}
		o := findOddSpaces(d.File.String(), text)
		broken := slices.ContainsFunc(ds, func(e Diagnostic) bool {
			return e.Severity == Error && e.File == d.File && o.lines[e.Line]
		})
		if !broken || !o.indented && len(o.lines) == 1 {
			continue
		}
		var names []string
		for _, c := range o.runes {
			names = append(names, fmt.Sprintf("%U", c))
		}
		lines := "this line has"
		if len(o.lines) > 1 {
			lines = fmt.Sprintf("%d lines have", len(o.lines))
		}
		causes = append(causes, Diagnostic{Severity: Error, Code: codeInvisible, Pos: o.first,
			Hint: afterConverting(form, o.hint()),
			Message: fmt.Sprintf("%s invisible characters (%s) that are not ordinary spaces; keepalived "+
				"reads them as part of a word too", lines, strings.Join(names, ", "))})
	}
	if len(causes) == 0 {
		return ds
	}
	return causes
}
