package syntax

import (
	"bytes"
	"fmt"
	"hash/fnv"
	"path"
	"slices"
	"strconv"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/source"
)

// variable is a $NAME=VALUE definition. It is expanded where it is used, so a value may
// name variables that are defined later.
type variable struct {
	value string
	body  []Line // the lines of a multi-line definition
}

// define stores a definition that starts the line and reports whether there was one.
func (r *reader) define(l Line, f *frame) bool {
	name, value, multi, ok := lex.Definition(l.Text)
	if !ok {
		if n := lex.NameLen(l.Text[1:]); n > 0 && strings.HasPrefix(strings.TrimLeft(l.Text[1+n:], lex.Blanks), "=") {
			r.sink.Errorf(l.Pos, "bad-definition", l.Text[:1+n],
				"use $NAME=VALUE without a space before the =",
				"a definition must not have a space between %s and =", l.Text[:1+n])
			return true
		}
		return false
	}
	v := &variable{value: value}
	if multi {
		v.value, v.body = "", r.body(f)
	} else if strings.HasSuffix(value, `\`) {
		r.sink.Warnf(l.Pos, "one-line-value", "$"+name,
			"end this line with $"+name+"= \\ and move the value to the next line",
			"the backslash does not continue $%s on the next line, because there is text between the = "+
				"and the backslash",
			name)
	}
	if r.vars == nil {
		r.vars = map[string]*variable{}
	}
	r.vars[name] = v
	return true
}

// body reads the lines of a multi-line definition: each but the last ends in a backslash;
// blank ones inside are dropped; an empty physical line ends it.
func (r *reader) body(f *frame) []Line {
	lines := []Line{} // non-nil even if empty
	for {
		l, ok := f.next()
		if !ok || l.Text == "" {
			return lines
		}
		if f.body == nil && !r.checkLine(l) {
			continue
		}
		l = l.trim()
		more := strings.HasSuffix(l.Text, `\`) // also after a comment (keepalived 2.2.7, measured)
		if more {
			l = l.slice(0, len(l.Text)-1)
		}
		l = r.stripComment(l).trim()
		if l.Text != "" {
			lines = append(lines, l)
		}
		if !more {
			return lines
		}
	}
}

// skipBody drops the lines of a multi-line definition whose first line is for another director.
func (r *reader) skipBody(l Line, f *frame) {
	if _, _, multi, ok := lex.Definition(l.Text); ok && multi {
		r.body(f)
	}
}

// maxHead is how many bytes after a brace substitute examines for a directive.
const maxHead = 256

// scan is a text that substitute is copying: the line, or the value of a variable in it. All bytes of
// a value have the position of the variable's use.
type scan struct {
	Line
	i    int
	name string    // of the variable; empty for the line
	def  *variable // nil for the line and for a predefined variable
}

func (s *scan) posAt(i int) diag.Pos {
	if s.name != "" {
		return s.Pos
	}
	return s.PosAt(i)
}

// expanding reports whether the value of a variable is on the stack.
func expanding(stack []scan, def *variable, name string) bool {
	for i := range stack {
		if stack[i].def == def && stack[i].name == name {
			return true
		}
	}
	return false
}

// substitute replaces $NAME (before a blank, comma, closing parenthesis or the end) and
// ${NAME} (anywhere, also inside quotes), values inside values too. ok is false when the
// line had to be given up. A variable of several lines is an error unless several says
// that it may stand here. Time and space are linear in what comes out.
//
// A definition and a repetition keep their own variables, which are replaced when their
// text is used; so does what comes behind a comment character.
func (r *reader) substitute(l Line, f *frame, several bool) (out Line, changed, ok bool) {
	if strings.IndexByte(l.Text, '$') < 0 {
		return l, false, true
	}
	var (
		text   []byte
		at     []diag.Pos
		quoted bool
		begin  int  // of the segment after the last brace
		keep   bool // copy the rest without substitution
		stack  = append(make([]scan, 0, 4), scan{Line: l})
	)
	segment := func() string { // the start of the text after the last brace and its conditions
		head := text[begin:min(len(text), begin+maxHead)]
		return lex.SkipConditions(strings.TrimLeft(string(head), lex.Blanks))
	}
	inRepetition := func() bool { // segment copies, which is too slow for every variable and brace
		head := text[begin:min(len(text), begin+maxHead)]
		return bytes.IndexByte(head, '~') >= 0 && lex.IsRepetition(segment())
	}
	emit := func(s string, pos func(int) diag.Pos) {
		text, at = slices.Grow(text, len(s)), slices.Grow(at, len(s))
		for k := range len(s) {
			text, at = append(text, s[k]), append(at, pos(k))
			switch s[k] {
			case '"':
				quoted = !quoted
			case '{', '}':
				if !quoted && !inRepetition() { // braces in ~LST({A,B}, ...) start no segment
					begin = len(text)
				}
			case '#', '!':
				keep = keep || !quoted
			}
		}
	}
	for len(stack) > 0 {
		s := &stack[len(stack)-1]
		if s.i >= len(s.Text) {
			stack = stack[:len(stack)-1]
			continue
		}
		if keep {
			from := s.i
			emit(s.Text[from:], func(k int) diag.Pos { return s.posAt(from + k) })
			s.i = len(s.Text)
			continue
		}
		if n := strings.IndexByte(s.Text[s.i:], '$'); n != 0 {
			if n < 0 {
				n = len(s.Text) - s.i
			}
			from := s.i
			emit(s.Text[from:from+n], func(k int) diag.Pos { return s.posAt(from + k) })
			s.i += n
			continue
		}
		if _, _, _, def := lex.Definition(s.Text[s.i:]); def && segment() == "" && len(text)-begin < maxHead ||
			inRepetition() {
			keep = true
			continue
		}
		pos := s.posAt(s.i)
		name, length, braced := r.reference(s.Text[s.i+1:], pos)
		if length == 0 {
			// Use a placeholder, so that later substitutions cannot turn it into a variable.
			emit(string(literalDollar), func(int) diag.Pos { return pos })
			s.i++
			continue
		}
		s.i += length
		if r.substitutions++; r.substitutions > maxSubstitutions {
			r.substitutedTooOften(pos, name)
			return Line{}, false, false
		}
		keepAsWritten := func(open, end rune) {
			written := name
			if braced {
				written = string(open) + name + string(end)
			}
			emit(string(literalDollar)+written, func(int) diag.Pos { return pos })
		}
		changed = true
		def := r.vars[name]
		if expanding(stack, def, name) {
			r.sink.Errorf(pos, "variable-loop", "$"+name, "give it a value that does not refer to itself",
				"the variable $%s refers to itself", name)
			keepAsWritten(literalOpen, literalClose)
			continue
		}
		if len(stack) > maxVariableDepth {
			r.tooDeep(pos, name)
			keepAsWritten(literalOpen, literalClose)
			continue
		}
		value, body, known := r.lookup(name, pos, f)
		if (value == "#" || value == "!") && !quoted && len(text) > begin && !lex.IsBlank(text[len(text)-1]) {
			r.sink.Warnf(pos, "escaped-comment", "${"+name+"}", "put the word in double quotes",
				"${%s} is not in double quotes, so it starts a comment: the rest of the line is ignored, "+
					"as in keepalived", name)
		}
		switch {
		case !known:
			r.undefined(pos, name, braced, quoted)
			if !quoted && r.tree == nil { // see Scan
				keepAsWritten('{', '}')
			} else {
				keepAsWritten(literalOpen, literalClose)
			}
		case body != nil && !several:
			r.sink.Errorf(pos, "multi-line-use", "$"+name, "use a variable whose value is one number",
				"$%s has a multi-line value, which cannot be used here", name)
			return Line{}, true, false
		case body != nil:
			for _, u := range stack {
				if strings.Trim(u.Text[u.i:], lex.Blanks) != "" {
					r.sink.Errorf(pos, "multi-line-use", "$"+name, "move the text that follows the "+
						"variable to a separate line",
						"$%s has a multi-line value, so nothing may follow it on the line", name)
					break
				}
			}
			return Line{}, true, r.useBody(Line{Text: string(text), at: at}, pos, name, body, f)
		default:
			if r.expanded += len(value); r.expanded > maxExpansion {
				r.expandedTooMuch(pos, name)
				return Line{}, false, false
			}
			if len(text)+len(value) > MaxLine {
				r.sink.Errorf(pos, "expansion-too-large", "$"+name, "shorten the values",
					"the line exceeds %d bytes when $%s is expanded", MaxLine, name)
				return Line{}, false, false
			}
			stack = append(stack, scan{Line: Line{Text: value, Pos: pos}, name: name, def: def})
		}
	}
	if !changed {
		return l, false, true
	}
	out = Line{Text: string(text), at: at, Pos: l.Pos}
	if out.at == nil {
		out.at = []diag.Pos{}
	}
	return out, true, true
}

func (r *reader) substitutedTooOften(at diag.Pos, name string) {
	r.sink.Errorf(at, "expansion-too-large", "$"+name, "use fewer variables",
		"the configuration exceeds the limit of %d variable substitutions", maxSubstitutions)
	r.stop()
}

func (r *reader) expandedTooMuch(at diag.Pos, name string) {
	r.sink.Errorf(at, "expansion-too-large", "$"+name, "use fewer variables",
		"variable expansion exceeds %d MiB at $%s", maxExpansion>>20, name)
	r.stop()
}

func (r *reader) tooDeep(at diag.Pos, name string) {
	r.sink.Errorf(at, "variable-loop", "$"+name,
		"a variable must not refer to itself, directly or indirectly",
		"variables are nested more than %d deep at $%s", maxVariableDepth, name)
}

// reference parses a use of a variable in t, the text after a $. length is 0 if there is none.
func (r *reader) reference(t string, at diag.Pos) (name string, length int, braced bool) {
	if strings.HasPrefix(t, "{") {
		end := strings.IndexByte(t, '}')
		if end < 0 {
			return "", 0, false
		}
		in := t[1:end]
		if n := lex.NameLen(in); n > 0 && (n == len(in) || lex.IsBlank(in[n])) {
			return in, end + 2, true
		}
		return "", 0, false
	}
	n := lex.NameLen(t)
	if n == 0 {
		return "", 0, false
	}
	if n < len(t) && !lex.IsBlank(t[n]) && t[n] != ',' && t[n] != ')' {
		if r.vars[t[:n]] != nil && t[n] != '=' {
			r.sink.Warnf(at, "variable-not-expanded", "$"+t[:n], "use ${"+t[:n]+"}",
				"$%s is not expanded because it is followed by %q", t[:n], t[n])
		}
		return "", 0, false
	}
	return t[:n], n + 1, false
}

// lookup finds a variable. A definition in the file overrides a predefined variable.
func (r *reader) lookup(name string, at diag.Pos, f *frame) (value string, body []Line, ok bool) {
	if v := r.vars[name]; v != nil {
		return v.value, v.body, true
	}
	switch lex.FirstWord(name) {
	case "_INSTANCE":
		return r.id, nil, true
	case "_HASH":
		return "#", nil, true // starts a comment unless quoted (keepalived 2.2.7, measured)
	case "_BANG":
		return "!", nil, true
	case "_PWD":
		return path.Dir(f.fileFrame().file), nil, true
	case "_RANDOM":
		return r.random(name, at), nil, true
	case "_ENV":
		return r.environment(name, at), nil, true
	}
	return "", nil, false
}

// IsUnsetEnvironment reports whether d is about a ${_ENV NAME} that has no value.
func IsUnsetEnvironment(d diag.Diagnostic) bool {
	return d.Code == "undefined-variable" && strings.HasPrefix(d.Keyword, "${_ENV")
}

// environment expands ${_ENV NAME}.
func (r *reader) environment(name string, at diag.Pos) string {
	arg := strings.Trim(strings.TrimPrefix(name, "_ENV"), lex.Blanks)
	env, ok := r.src.(source.Environment)
	switch {
	case arg == "":
		r.sink.Errorf(at, "missing-value", "${_ENV}", "use ${_ENV NAME}",
			"${_ENV} needs the name of a variable")
	case !ok:
		r.sink.Errorf(at, "no-environment", "${"+name+"}",
			"put the value directly in the file, or define a variable per director: @NAME $X=VALUE",
			"${%s} cannot be used in a pushed file, because the directors do not share "+
				"your environment variables", name)
	default:
		v, set := env.Env(arg)
		if !set {
			r.sink.Warnf(at, "undefined-variable", "${"+name+"}",
				"set the variable in the daemon's systemd unit and for this command, or write the value into the file",
				"the environment variable %s is not set and expands to nothing", lex.Shorten(arg))
		}
		r.sink.Infof(at, "newer-keyword", "${"+name+"}", "",
			"keepalived 2.2.7 does not support ${_ENV} and leaves it as text; keepalived 2.4 supports it")
		return v
	}
	return ""
}

// random expands ${_RANDOM [MIN [MAX]]}. A configuration is parsed many times and must always mean the
// same, so the number depends only on the config ID and on the count of earlier uses. It does not
// depend on the layout, and each round of a repetition gets a new number.
func (r *reader) random(name string, at diag.Pos) string {
	lo, hi := int64(0), int64(32767)
	for i, arg := range strings.Fields(strings.TrimPrefix(name, "_RANDOM")) {
		n, err := lex.ParseInt(arg, 0, 1<<31-1)
		if err != nil || i > 1 {
			r.sink.Errorf(at, "bad-value", "${"+name+"}",
				"use ${_RANDOM}, ${_RANDOM MIN} or ${_RANDOM MIN MAX}", "${%s} has invalid arguments",
				lex.Shorten(name))
			return "0"
		}
		if i == 0 {
			lo = n
		} else {
			hi = n
		}
	}
	if lo > hi {
		r.sink.Errorf(at, "bad-value", "${"+name+"}", "put the smaller number first",
			"${%s}: the range from %d to %d is empty", lex.Shorten(name), lo, hi)
		return "0"
	}
	r.randoms++
	h := fnv.New64a()
	_, _ = fmt.Fprintf(h, "%s\x00%d", r.id, r.randoms) // a hash never fails
	v := strconv.FormatInt(lo+int64(mix(h.Sum64())>>1)%(hi-lo+1), 10)
	hint := "use a fixed number"
	if len(name) > len("_RANDOM") {
		hint = "use a fixed number; keepalived 2.2.7 garbles the line if ${_RANDOM} is given a range"
	}
	if r.reported == nil {
		r.reported = map[diag.Pos]bool{}
	}
	if !r.reported[at] { // once per position, also in a repetition
		r.reported[at] = true
		r.sink.Infof(at, "random-value", "${"+name+"}", hint,
			"${%s} is not random in quorate: on this director, it is always %s", name, v)
	}
	return v
}

// mix is the finalizer of MurmurHash3. It makes similar inputs differ in all bits.
func mix(x uint64) uint64 {
	x = (x ^ x>>33) * 0xff51afd7ed558ccd
	x = (x ^ x>>33) * 0xc4ceb9fe1a85ec53
	return x ^ x>>33
}

func (r *reader) undefined(at diag.Pos, name string, braced, quoted bool) {
	hint := "define $" + name + "=VALUE above this line"
	switch {
	case quoted: // may be meant for a script
		r.sink.Infof(at, "undefined-variable", "$"+name, hint,
			"$%s is not defined and is left as written", name)
	case braced: // keepalived splits the line at these braces and closes the block
		r.sink.Errorf(at, "undefined-variable", "$"+name, hint,
			"${%s} is not defined; keepalived would read its braces as a block", name)
	default:
		r.sink.Warnf(at, "undefined-variable", "$"+name, hint,
			"$%s is not defined and is left as written", name)
	}
}

// useBody expands a multi-line variable. Its first line is appended to head, and the others follow as
// separate lines. The frame's depth detects a variable that uses itself.
func (r *reader) useBody(head Line, at diag.Pos, name string, body []Line, f *frame) bool {
	for _, b := range body {
		r.expanded += len(b.Text) + 1
	}
	depth := f.depth + 1
	if r.expanded > maxExpansion {
		r.expandedTooMuch(at, name)
		return false
	}
	if depth > maxVariableDepth {
		r.tooDeep(at, name)
		r.stop()
		return false
	}
	file := f.fileFrame()
	rest := &frame{file: file.file, name: file.name, body: []Line{}, parent: file, depth: depth}
	if strings.Trim(head.Text, lex.Blanks) == "" {
		if depth == 1 && r.substitutions+r.certainUses(body) > maxSubstitutions {
			r.substitutedTooOften(at, name)
			return false
		}
		rest.body = body
	} else {
		if len(body) > 0 {
			head, body = head.join(body[0]), body[1:]
		}
		rest.body = append(append(rest.body, head), body...)
	}
	r.frames = append(r.frames, rest)
	return true
}
