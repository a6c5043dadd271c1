package config

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"unsafe"

	"al.essio.dev/pkg/shellescape"
)

// Files is a Source held in memory: path to contents. A pushed bundle is one.
type Files map[string]string

var _ Source = Files(nil)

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
	if !strings.ContainsAny(pattern, `*?[\`) { // a file may have an include line for each service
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

// NotHere is an error of Glob: what the pattern means is on another host, and no copy of it is
// known.
type NotHere struct{ Why, Hint string }

func (e NotHere) Error() string { return e.Why }

// Modes is a Source that also knows the permissions of files, so that a password in a file
// that everybody can read is reported.
type Modes interface {
	Mode(path string) (fs.FileMode, error)
}

// secret reports a secret that ends at a comment, and one in a file that others can read, once per
// file.
func (c *ctx) secret(s *stmt) {
	at, kw := s.pos, s.keyword()
	if s.cut == cutsRest && len(s.words) > 1 {
		c.warnf(s.words[len(s.words)-1].pos, "comment-in-value", kw,
			"if the text after the # or ! belongs to the value, quote the whole value on all routers at "+
				"the same time: "+kw+` "..."`,
			"%s is cut off at a # or !, which starts a comment, as in keepalived", kw)
	}
	c.marks++ // it is said once per file
	if c.modes == nil || c.facts.exposed[at.File] {
		return
	}
	if c.facts.exposed == nil {
		c.facts.exposed = map[FileName]bool{}
	}
	c.facts.exposed[at.File] = true
	if mode, err := c.modes.Mode(at.File.String()); err == nil && mode&0o004 != 0 {
		c.warnf(at, "readable-secret", kw, "chmod o-rwx "+shellescape.Quote(at.File.String()),
			"%s has mode %04o: every user of this host can read the %s", at.File, mode.Perm(), kw)
	}
}

// Recorder is a Source that remembers everything read through it, so that a push can send
// the configuration as one bundle. Hand the bundle to the
// receiving side with the same main path; its Glob finds exactly what was read here.
type Recorder struct {
	Source
	Files Files
}

var _ Source = (*Recorder)(nil)

// ReadFile reads through and records, once for each file: who reads for the next director gets the
// same, and nobody changes what a Source has given away.
func (r *Recorder) ReadFile(p string) ([]byte, error) {
	if text, ok := r.Files[p]; ok {
		return unsafe.Slice(unsafe.StringData(text), len(text)), nil
	}
	data, err := r.Source.ReadFile(p)
	if err == nil {
		if r.Files == nil {
			r.Files = Files{}
		}
		r.Files[p] = unsafe.String(unsafe.SliceData(data), len(data))
	}
	return data, err
}

// maxBranches bounds {a,b}{c,d}… patterns, which multiply.
const maxBranches = 256

// expandBraces splits a{b,c}d into abd and acd, nested and repeated, in written order.
// Unbalanced braces stay as text.
func expandBraces(pattern string) []string {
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
