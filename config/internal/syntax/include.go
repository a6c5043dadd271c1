package syntax

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// IncludeCheck says which failures of an include are errors (keepalived's letters R, M, W, B).
type IncludeCheck struct{ Read, Match, Wildcard, Brace bool }

func (s IncludeCheck) or(o IncludeCheck) IncludeCheck {
	return IncludeCheck{s.Read || o.Read, s.Match || o.Match, s.Wildcard || o.Wildcard, s.Brace || o.Brace}
}

// includeForms gives the strictness of each include keyword. With plain include, keepalived prints a
// message and continues.
var includeForms = map[string]IncludeCheck{
	"include":  {},
	"includer": {Read: true},
	"includem": {Read: true, Match: true},
	"includew": {Read: true, Match: true, Wildcard: true},
	"includeb": {Read: true, Brace: true},
	"includea": {Read: true, Match: true, Wildcard: true, Brace: true},
}

// include opens the files of an include line, and reports whether l was one. The pattern is the rest
// of the line, because it may contain braces. It is relative to the including file's directory.
func (r *reader) include(l Line, f *frame) bool {
	kw := lex.FirstWord(l.Text)
	form, ok := includeForms[kw]
	if !ok {
		return false
	}
	r.sink.Mark()
	if r.tree != nil {
		r.tree.flushBlock() // the block may contain an include_check
	}
	if c := r.opt.IncludeCheck; c != nil {
		form = form.or(*c)
	}
	arg := l.slice(len(kw), len(l.Text)).trim()
	if arg.Text == "" {
		r.sink.Errorf(l.Pos, "missing-value", kw, "specify a file or a glob pattern", "%s needs a path", kw)
		return true
	}
	file := f.fileFrame()
	pattern := strings.Trim(Literal(arg.Text), `"`)
	if !path.IsAbs(pattern) {
		pattern = source.Join(path.Dir(file.file), pattern)
	}
	var names []string
	for _, branch := range source.ExpandBraces(pattern) {
		found, err := r.src.Glob(branch)
		var away source.NotHere
		if errors.As(err, &away) {
			r.sink.Errorf(arg.Pos, "include-not-here", kw, away.Hint, "%q %s", branch, away.Why)
			continue
		}
		if err != nil {
			r.sink.Errorf(arg.Pos, "bad-value", kw, "see glob(7) for patterns",
				"the pattern %q cannot be used: %s", branch, err)
			return true
		}
		names = append(names, found...)
		if len(found) > 0 {
			continue
		}
		wild := strings.ContainsAny(branch, "*?[")
		bad := (wild && form.Wildcard) || (!wild && form.Match) || (branch != pattern && form.Brace)
		nearby := r.nearbyCopy(branch, file.file)
		hint := cmp.Or(nearby, "check the path; a relative path starts at the directory of the including file")
		switch {
		case bad:
			r.sink.Errorf(arg.Pos, "include-no-match", kw, hint, "%q matches no file", branch)
			if form.Brace && branch != pattern {
				return true // keepalived drops the whole line
			}
		case wild:
			r.sink.Infof(arg.Pos, "include-no-match", kw, nearby, "%q matches no file", branch)
		default:
			r.sink.Warnf(arg.Pos, "include-no-match", kw, hint, "%q does not exist and is skipped", branch)
		}
	}
	// Push in reverse order, so that the first file is read next.
	top := len(r.frames)
	for i := len(names) - 1; i >= 0 && !r.stopped; i-- {
		err := r.open(names[i], arg.Pos, file)
		switch {
		case err != nil && form.Read:
			r.sink.Errorf(arg.Pos, "include-unreadable", kw, "make it a readable regular file that is not "+
				"executable",
				"%q cannot be read: %s", names[i], trimErr(err, names[i]))
		case err != nil:
			r.sink.Warnf(arg.Pos, "include-unreadable", kw, "make it a readable regular file that is not "+
				"executable",
				"%q cannot be read and is skipped: %s", names[i], trimErr(err, names[i]))
		}
	}
	for i := top; i < len(r.frames); i++ {
		r.frames[i].depth = f.depth
	}
	return true
}

// nearbyCopy returns a hint if the end of an absolute pattern matches files next to the including
// file, as it does in a copy of /etc/keepalived.
func (r *reader) nearbyCopy(pattern, file string) string {
	if !path.IsAbs(pattern) {
		return ""
	}
	_, tail, ok := strings.Cut(pattern, "/keepalived/")
	if !ok {
		tail = path.Join(path.Base(path.Dir(pattern)), path.Base(pattern))
	}
	nearby := source.Join(path.Dir(file), tail)
	found, err := r.src.Glob(nearby)
	if err != nil || !slices.ContainsFunc(found, func(name string) bool { return path.Clean(name) != path.Clean(file) }) {
		return ""
	}
	return fmt.Sprintf("this absolute path matches nothing on this host, but there are files at %s. To "+
		"read them, use a path relative to this configuration file: include %s", nearby, tail)
}

// IsInclude reports whether kw is include or one of its stricter variants.
func IsInclude(kw string) bool {
	_, ok := includeForms[kw]
	return ok
}
