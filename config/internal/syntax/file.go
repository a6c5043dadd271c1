package syntax

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"strings"
	"unicode"
	"unicode/utf8"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/paste"
	"quorate/config/internal/source"
	"quorate/internal/base/textfile"
)

func (r *reader) readMain(name string) {
	if err := r.open(name, diag.Pos{}, nil); err != nil {
		r.sink.Errorf(diag.At(name, 0, 0), "unreadable", "", "check the path and the permissions",
			"the configuration cannot be read: %s", trimErr(err, name))
	}
	r.run()
}

// open starts reading a file. from is the position of the include.
func (r *reader) open(name string, from diag.Pos, parent *frame) error {
	level := 0
	for p := parent; p != nil; p = p.parent {
		if path.Clean(p.file) == path.Clean(name) {
			r.sink.Errorf(from, "include-cycle", "include",
				"a file cannot include itself; if a wildcard matches it, list the included files one by one",
				"%q includes itself", name)
			return nil
		}
		level++
	}
	if level > maxIncludeDepth {
		r.sink.Errorf(from, "include-depth", "include", "reduce the nesting of includes",
			"%q is nested more than %d includes deep", name, maxIncludeDepth)
		return nil
	}
	if r.files++; r.files > maxFiles {
		r.sink.Errorf(from, "too-many-files", "include", "put the contents into fewer files",
			"more than %d files are included", maxFiles)
		r.stop()
		return nil
	}
	data, form, err := source.ReadText(r.src, name)
	if errors.Is(err, source.ErrTooLarge) { // also for an include, which would otherwise be skipped
		r.tooLarge(name, from)
		return nil
	}
	if err != nil {
		return err
	}
	if r.bytes += len(data); r.bytes > source.MaxBytes {
		r.tooLarge(name, from)
		return nil
	}
	if r.pieces += strings.Count(data, "\n") + strings.Count(data, "{") + strings.Count(data, "}"); r.pieces > maxPieces {
		r.sink.Stopf(cmp.Or(from, diag.At(name, 0, 0)), hintTooLarge,
			"%q makes the configuration longer than the limit of %d lines and braces", name, maxPieces)
		r.stop()
		return nil
	}
	if !r.checkFile(name, data, form, parent == nil) {
		r.stop()
		return nil
	}
	r.frames = append(r.frames, &frame{file: name, name: diag.NameOf(name), data: data, whole: data, parent: parent})
	return nil
}

const hintTooLarge = "check that this is the right file, or divide the services among several clusters"

func (r *reader) tooLarge(name string, from diag.Pos) {
	r.sink.Stopf(cmp.Or(from, diag.At(name, 0, 0)), hintTooLarge,
		"%q makes the configuration larger than the limit of %d MiB", name, source.MaxBytes>>20)
	r.stop()
}

// checkFile reports problems with a file as a whole. It returns false if the file cannot be read.
func (r *reader) checkFile(name, text string, form textfile.Form, main bool) bool {
	if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") ||
		strings.HasPrefix(text, "\x00\x00\xfe\xff") {
		r.sink.Errorf(diag.At(name, 1, 0), "bad-byte", "", "save the file as UTF-8",
			"the file is UTF-32 or damaged UTF-16, and cannot be read")
		return false
	}
	if main && r.tree != nil { // keepalived skips the stray files that an include matches
		if kind, hint := foreignKind(text, r.tree.schema); kind != "" {
			r.sink.Errorf(diag.At(name, 0, 0), diag.CodeNotConfiguration, "", hint,
				"this is not a keepalived configuration: it looks like %s", kind)
			return false
		}
	}
	if r.out.AtTopLevel() && paste.HasLineNumbers(text) {
		r.sink.Errorf(diag.At(name, 0, 0), diag.CodeLineNumbers, "", paste.LineNumbersHint(text, form),
			"the lines start with line numbers, as if they were copied from a listing")
		return false
	}
	if !r.deferChecks && !r.checkText(name, text) {
		return false
	}
	if form != 0 {
		r.sink.Infof(diag.At(name, 0, 0), diag.CodeEncoding, "",
			"if keepalived also needs this file, convert it: clusterctl fmt -w FILE",
			"the file has %s; quorate reads it, but keepalived cannot", form)
	}
	return true
}

// checkUncached runs checkText, at most once per file, if the text since the last cached block calls
// for it. Cached blocks have passed that check.
func (r *reader) checkUncached(f *frame) {
	if !r.deferChecks || f.whole == "" {
		return
	}
	text := f.whole[f.checked : len(f.whole)-len(f.data)]
	if _, mark := findTemplateMark(f.file, text); mark != "" || lineWithCR(text) > 0 {
		r.checkText(f.file, f.whole)
		f.whole = ""
	}
}

// checkText is the part of checkFile that reads the whole text.
func (r *reader) checkText(name, text string) bool {
	if at, mark := findTemplateMark(name, text); mark != "" {
		r.sink.Errorf(at, "template", mark, "render the template and pipe the result to \"clusterctl check -\"",
			"%s is template syntax, which quorate does not expand", mark)
		return false
	}
	if line := lineWithCR(text); line > 0 {
		r.sink.Warnf(diag.At(name, line, 0), "mixed-line-ends", "", `convert the line ends: sed -i 's/\r$//; s/\r/\n/g' FILE`,
			"this line contains a carriage return (CR), but the file uses LF line ends. The text after "+
				"the CR is read as part of the same line, as in keepalived")
	}
	return true
}

// lineWithCR returns the number of the first line that has a CR between two words, or 0.
func lineWithCR(text string) int {
	if !strings.Contains(text, "\r") {
		return 0
	}
	n := 0
	for line := range strings.SplitSeq(text, "\n") {
		if n++; strings.Contains(strings.Trim(line, lex.Blanks), "\r") {
			return n
		}
	}
	return 0
}

// findTemplateMark finds the first template syntax in a file: Jinja, Go, ERB, or a shell's ${X:-1}.
// Valid files never contain {{.
func findTemplateMark(name, data string) (at diag.Pos, mark string) {
	const maxCandidates = 100 // occurrences in comments or quotes that are skipped
	marks := []string{"{{"}   // search a large file only for marks that can occur
	if strings.IndexByte(data, '%') >= 0 {
		marks = append(marks, "{%", "<%")
	}
	if strings.IndexByte(data, '$') >= 0 {
		marks = append(marks, ":-")
	}
	for _, m := range marks {
		line, rest := 1, data
		for range maxCandidates {
			i := strings.Index(rest, m)
			if i < 0 {
				break
			}
			start := strings.LastIndexByte(rest[:i], '\n') + 1
			line += strings.Count(rest[:i], "\n")
			text, next, _ := strings.Cut(rest[start:], "\n")
			code, _, _ := lex.CutComment(text)
			if i-start < len(code) && !strings.HasPrefix(rest[i+2:], "{") && strings.Count(code[:i-start],
				`"`)%2 == 0 {
				if mark == "" || line < int(at.Line) {
					at, mark = diag.At(name, line, i-start+1), m
				}
				break
			}
			line, rest = line+1, next
		}
	}
	if mark == ":-" {
		mark = "${NAME:-VALUE}"
	}
	return at, mark
}

// trimErr removes the "open NAME: " that would repeat the name in a message.
func trimErr(err error, name string) string {
	return strings.TrimPrefix(err.Error(), fmt.Sprintf("open %s: ", name))
}

func isTypographicQuote(r rune) bool {
	return strings.ContainsRune("“”„‟‘’‚«»＂＇", r)
}

// lookalike returns the ASCII character that r resembles, or 0.
func lookalike(r rune) rune {
	switch {
	case r >= '！' && r <= '～':
		return r - '！' + '!'
	case r == '。':
		return '.'
	case r >= '‐' && r <= '―', r == '−':
		return '-'
	}
	return 0
}

// checkCharacters reports the first misleading character of each kind in a line without its comment. After a
// // or /*, such a character is only prose: it is reported, but is never an error or the cause of one.
func (r *reader) checkCharacters(l Line) {
	if lex.IsASCII(l.Text) {
		return
	}
	kw := lex.Shorten(lex.FirstWord(lex.SkipConditions(strings.TrimLeft(l.Text, lex.Blanks))))
	prose := lex.ForeignCommentStart(l.Text)
	reported := map[string]bool{}
	warn := func(i int, code, hint, format string, args ...any) {
		d := diag.Diagnostic{Severity: diag.Warning, Code: code, Pos: l.PosAt(i), Keyword: kw, Hint: hint,
			Message: fmt.Sprintf(format, args...)}
		c, _ := utf8.DecodeRuneInString(l.Text[i:])
		if i < prose && strings.ContainsRune("｛｝＃！", c) {
			d.Resembles = lookalike(c)
		}
		if kind := code + string(d.Resembles); !reported[kind] {
			reported[kind] = true
			r.sink.Add(d)
		}
	}
	unclosed := strings.Count(l.Text, `"`)%2 != 0
	quote, before := rune(0), ' '
	for i, c := range l.Text {
		startsWord := unicode.IsSpace(before) || before == '='
		before = c
		switch ascii := lookalike(c); {
		case quote == 0 && (c == '"' || c == '\''):
			quote = c
		case c == quote && c != 0:
			quote = 0
		case c == utf8.RuneError && !strings.HasPrefix(l.Text[i:], "\ufffd"):
			warn(i, diag.CodeNotUTF8, "convert the file, for example: iconv -f latin1 -t utf8 FILE >NEW",
				"the file cannot be pushed, because this line has invalid UTF-8 (allowed only in comments)")
		case lex.IsInvisible(c):
			warn(i, diag.CodeInvisible, "delete it, or replace it with an ordinary space",
				"the invisible character %U is not a separator and becomes part of the word", c)
		case isTypographicQuote(c):
			if i < prose && (quote == 0 && startsWord || unclosed) {
				warn(i, diag.CodeQuotes, `use straight quotes ("). If the character belongs in the value, `+
					`put straight quotes around the whole value`,
					"the typographic quote %c (%[1]U) is read as part of the value, not as a quotation mark", c)
			}
		case ascii != 0 && (quote == 0 || ascii == '-' && startsWord):
			warn(i, diag.CodeLookalike, "retype it as "+string(ascii),
				"%c (%[1]U) looks like %c but is a different character", c, ascii)
		}
	}
}
