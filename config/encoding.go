package config

import (
	"fmt"
	"strings"
	"unicode/utf8"
	"unsafe"

	"quorate/internal/textfile"
)

// Stored marks a Source whose files were accepted earlier, possibly by an older release. A lone CR
// in such a file stays white space, as in keepalived, so that an upgrade does not change what the
// file means. Files is treated in the same way.
type Stored interface{ Stored() }

// readText returns a file as UTF-8, and the conversions that this took. An ordinary file is not
// copied: a configuration may have megabytes, and a Source gives its bytes away.
func readText(src Source, name string) (text string, form textfile.Form, err error) {
	var raw string
	_, stored := src.(Stored)
	if f, ok := src.(Files); ok {
		stored = true
		raw, err = f.text(name)
	} else {
		var data []byte
		data, err = src.ReadFile(name)
		raw = unsafe.String(unsafe.SliceData(data), len(data))
	}
	if text, form = textfile.Decode(raw); stored && form == textfile.CR {
		return raw, 0, err
	}
	return text, form, err
}

// Decoded returns the files in the form that is pushed and stored, which every release reads in the
// same way: UTF-8 without a byte order mark, with LF or CRLF line ends. Bytes in comments that are
// not UTF-8 are written as \xNN. Ordinary files are not copied.
func (f Files) Decoded() Files {
	out := make(Files, len(f))
	for name, raw := range f {
		text, _ := textfile.Decode(raw)
		if !utf8.ValidString(text) {
			text = escapeComments(text)
		}
		out[name] = text
	}
	return out
}

func escapeComments(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		i := commentStart(line)
		b.WriteString(line[:i])
		for i < len(line) {
			r, n := utf8.DecodeRuneInString(line[i:])
			if r == utf8.RuneError && n == 1 {
				fmt.Fprintf(&b, `\x%02x`, line[i])
			} else {
				b.WriteString(line[i : i+n])
			}
			i += n
		}
	}
	return b.String()
}

// commentStart returns the offset of a line's comment, or the length of the line if it has none.
func commentStart(line string) int {
	quoted := false
	for i := range len(line) {
		switch c := line[i]; {
		case c == '"':
			quoted = !quoted
		case (c == '#' || c == '!') && !quoted:
			return i
		}
	}
	return len(line)
}

// CodeEncoding is the code of the note that a file was converted when it was read.
const CodeEncoding = "file-encoding"

// checkFile reports problems with a file as a whole. It returns false if the file cannot be read.
func (r *reader) checkFile(name, text string, form textfile.Form) bool {
	if strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff") ||
		strings.HasPrefix(text, "\x00\x00\xfe\xff") {
		r.sink.errorf(At(name, 1, 0), "bad-byte", "", "save the file as UTF-8",
			"the file is UTF-32 or damaged UTF-16, and cannot be read")
		return false
	}
	if r.out.atTopLevel() && hasLineNumbers(text) {
		r.sink.errorf(At(name, 0, 0), codeLineNumbers, "", afterConverting(form, lineNumbersHint(text)),
			"the lines start with line numbers, as if they were copied from a listing")
		return false
	}
	if at, mark := unfilled(name, text); mark != "" {
		r.sink.errorf(at, "template", mark, "render the template and pipe the result to clusterctl check -",
			"%s is template syntax: a director cannot read this file until it is rendered", mark)
		return false
	}
	if form != 0 {
		r.sink.infof(At(name, 0, 0), CodeEncoding, "",
			"if keepalived also needs this file, convert it: clusterctl fmt -w FILE",
			"the file has %s; quorate reads it, but keepalived cannot", form)
	}
	if line := lineWithCR(text); line > 0 {
		r.sink.warnf(At(name, line, 0), "mixed-line-ends", "", `convert the line ends: sed -i 's/\r$//; s/\r/\n/g' FILE`,
			"the file mixes LF and CR line ends; as in keepalived, the CR here does not end the line")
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
		if n++; strings.Contains(strings.Trim(line, blanks), "\r") {
			return n
		}
	}
	return 0
}

// afterConverting adapts a hint with a sed command to a file that sed cannot process as it is.
func afterConverting(form textfile.Form, hint string) string {
	if form == 0 {
		return hint
	}
	return "save the file as plain UTF-8 with LF line ends, then " + hint
}

// atTopLevel reports whether no block is open.
func (b *builder) atTopLevel() bool {
	if p := b.process; p != nil {
		return len(p.stack) == 1 && p.skip <= 0
	}
	return len(b.stack) <= 1
}
