package source

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"

	"quorate/config/internal/lex"
	"quorate/internal/base/textfile"
)

// MaxBytes limits the size of a configuration, with all of its includes. That is room for about
// 60,000 services that each have four real servers with HTTP checks.
const MaxBytes = 64 << 20

// ErrTooLarge is what a Source wraps when it refuses to read a file because of MaxBytes.
var ErrTooLarge = errors.New("larger than the limit of 64 MiB")

// Source supplies files to the parser. Relative paths are already joined to the directory of the
// including file.
type Source interface {
	// ReadFile returns bytes that the caller may keep. They must never change.
	ReadFile(name string) ([]byte, error)
	// Glob returns the sorted paths that match an include pattern. Braces are already expanded.
	Glob(pattern string) ([]string, error)
}

// Stored marks a Source whose files were accepted earlier, possibly by an older release. A lone CR
// in such a file stays white space, as in keepalived, so that an upgrade does not change what the
// file means. Files is treated in the same way.
type Stored interface{ Stored() }

// Environment is a Source that also supplies environment variables, for ${_ENV NAME}. A pushed bundle
// has none.
type Environment interface {
	Env(name string) (value string, ok bool)
}

// Beside returns the path that keepalived opens for name, which is written in the configuration file in. ok is
// false if name is relative and the files are not this host's own, so that their directory means nothing.
func Beside(src Source, in, name string) (p string, ok bool) {
	if path.IsAbs(name) {
		return name, true
	}
	_, own := src.(Environment)
	return Join(path.Dir(in), name), own && path.IsAbs(in) && name != ""
}

// NotHere is the error of Glob for a pattern that refers to another host, if no copy is available.
type NotHere struct{ Why, Hint string }

func (e NotHere) Error() string { return e.Why }

// ReadText returns a file as UTF-8, and the conversions that it applied. An ordinary file is not
// copied, because it may have megabytes and a Source never changes its bytes.
func ReadText(src Source, name string) (text string, form textfile.Form, err error) {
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

func Join(dir, name string) string {
	if dir == "." {
		return name
	}
	return dir + "/" + name
}

// maxBranches limits the expansion of patterns such as {a,b}{c,d}, which grows exponentially.
const maxBranches = 256

// ExpandBraces splits a{b,c}d into abd and acd, nested and repeated, in written order.
// Unbalanced braces stay as text.
func ExpandBraces(pattern string) []string {
	var out []string
	expandInto("", pattern, &out)
	return out
}

// expandInto appends done+each expansion of pattern; done has no braces left to expand.
func expandInto(done, pattern string, out *[]string) {
	if len(*out) >= maxBranches {
		return
	}
	open := strings.IndexByte(pattern, '{')
	branches, end := []string(nil), -1
	if open >= 0 {
		branches, end = alternatives(pattern, open)
	}
	if end < 0 {
		*out = append(*out, done+pattern)
		return
	}
	for _, b := range branches {
		expandInto(done+pattern[:open], b+pattern[end+1:], out)
	}
}

// alternatives returns the parts between the brace at open and its partner at end.
func alternatives(pattern string, open int) (branches []string, end int) {
	depth, start := 0, open+1
	for i := open; i < len(pattern); i++ {
		switch pattern[i] {
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return append(branches, pattern[start:i]), i
			}
		case ',':
			if depth == 1 {
				branches = append(branches, pattern[start:i])
				start = i + 1
			}
		}
	}
	return nil, -1
}
