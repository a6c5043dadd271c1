package source

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"quorate/config/internal/lex"
	"quorate/internal/textfile"
)

// Files is a Source in memory: a map from path to contents. A pushed bundle has this form.
type Files map[string]string

// ReadFile returns the contents of p, or an error that wraps fs.ErrNotExist.
func (f Files) ReadFile(p string) ([]byte, error) {
	s, err := f.text(p)
	return []byte(s), err
}

func (f Files) text(p string) (string, error) {
	if s, ok := f[p]; ok {
		return s, nil
	}
	if s, ok := f[path.Clean(p)]; ok {
		return s, nil
	}
	return "", fmt.Errorf("open %s: %w", p, fs.ErrNotExist)
}

// Glob returns the sorted paths that match pattern. A wildcard does not match a leading
// dot of a name (glob(3)).
func (f Files) Glob(pattern string) ([]string, error) {
	if !strings.ContainsAny(pattern, `*?[\`) { // there may be one include line per service
		for _, name := range []string{pattern, path.Clean(pattern)} {
			if _, ok := f[name]; ok {
				return []string{name}, nil
			}
		}
	}
	var found []string
	pattern = path.Clean(pattern)
	for name := range f {
		ok, err := path.Match(pattern, path.Clean(name))
		if err != nil {
			return nil, fmt.Errorf("pattern %q: %w", pattern, err)
		}
		hidden := strings.HasPrefix(path.Base(name), ".") && !strings.HasPrefix(path.Base(pattern), ".")
		if ok && !hidden {
			found = append(found, name)
		}
	}
	slices.Sort(found)
	return found, nil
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
		i := lex.CommentStart(line)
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
