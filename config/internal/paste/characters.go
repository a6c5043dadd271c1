package paste

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
)

// oddSpaces describes the invisible characters before and in the first words of a file's lines. Web
// pages and mail clients indent with no-break spaces.
type oddSpaces struct {
	first    diag.Pos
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
		for i, c := range line[:lex.ForeignCommentStart(line)] {
			if c < 0x7f && lex.IsBlank(byte(c)) {
				if visible {
					break
				}
				continue
			}
			if !lex.IsInvisible(c) || string(c) == lex.ByteOrderMark {
				visible = true
				continue
			}
			if len(o.lines) == 0 {
				o.first = diag.At(name, n, i+1)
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
	return "replace the invisible characters: sed -E '" + strings.Join(script, "; ") + "' FILE >NEW"
}

// explainOddSpaces returns an error if invisible characters have broken the indentation of a file,
// or several of its keywords.
func explainOddSpaces(name, text string, errs diag.Diagnostics) (cause diag.Diagnostic, ok bool) {
	o := findOddSpaces(name, text)
	broken := slices.ContainsFunc(errs, func(e diag.Diagnostic) bool { return o.lines[e.Line] })
	var names []string
	for _, c := range o.runes {
		names = append(names, fmt.Sprintf("%U", c))
	}
	lines := "this line has"
	if len(o.lines) > 1 {
		lines = fmt.Sprintf("%d lines have", len(o.lines))
	}
	return diag.Diagnostic{Severity: diag.Error, Code: diag.CodeInvisible, Pos: o.first, Hint: o.hint(),
		Message: fmt.Sprintf("%s invisible characters (%s), which both quorate and keepalived read as "+
			"part of a word", lines, strings.Join(names, ", ")),
	}, broken && (o.indented || len(o.lines) > 1)
}

// wideBraces describes the full-width braces outside the quotes and comments of a file. Chinese and
// Japanese input methods produce them.
type wideBraces struct {
	first   diag.Pos
	lines   map[int32]bool
	inValue bool // some may be part of a value or a // comment, which a command must not change
}

var wideBraceInWord = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`｛[^\s｝]|[^\s｛｝]｝`) })

func findWideBraces(name, text string) wideBraces {
	w := wideBraces{lines: map[int32]bool{}}
	n := 0
	for line := range strings.SplitSeq(text, "\n") {
		n++
		code, prose, quoted := line[:lex.CommentStart(line)], lex.ForeignCommentStart(line), false
		for i, c := range code {
			switch {
			case c == '"':
				quoted = !quoted
			case c != '｛' && c != '｝':
			case quoted || i >= prose:
				w.inValue = true
			default:
				if len(w.lines) == 0 {
					w.first = diag.At(name, n, i+1)
				}
				w.lines[int32(n)] = true
			}
		}
		w.inValue = w.inValue || w.lines[int32(n)] && wideBraceInWord().MatchString(code)
	}
	return w
}

func (w wideBraces) hint() string {
	if w.inValue {
		return "retype the block braces as { and }. Do not use search and replace, because some " +
			"full-width braces in this file may be part of a value, such as a quoted string"
	}
	return "replace the braces: sed 's/" + sedBytes("｛") + "/{/g; s/" + sedBytes("｝") + "/}/g' FILE >NEW"
}

// explainWideBraces returns an error if full-width braces on several lines have broken a file's blocks.
func explainWideBraces(name, text string, errs diag.Diagnostics) (cause diag.Diagnostic, ok bool) {
	w := findWideBraces(name, text)
	broken := slices.ContainsFunc(errs, func(e diag.Diagnostic) bool { return e.IsWideBrace() || e.Code == "missing-brace" })
	return diag.Diagnostic{Severity: diag.Error, Code: diag.CodeLookalike, Pos: w.first, Hint: w.hint(),
		Resembles: '{',
		Message: fmt.Sprintf("%d lines have full-width braces (U+FF5B, U+FF5D), which look like "+
			"{ and } but do not open or close a block", len(w.lines)),
	}, broken && len(w.lines) > 1
}
