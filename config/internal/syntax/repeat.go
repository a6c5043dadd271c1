package syntax

import (
	"fmt"
	"strconv"
	"strings"

	"quorate/config/internal/lex"
)

// repetition is a ~SEQ or ~LST line, which is read once per value. It has its own frame, so that a
// multi-line variable or repetition inside it is read to the end before the next value.
type repetition struct {
	names   []string
	steps   int
	values  func(step int) []string // computed on demand, because a nested repetition starts many times
	next    int
	rest    Line
	shadows []*variable // previous definitions of the names
}

// repeat reads the line with the next value.
func (r *reader) repeat(f *frame) {
	rep := f.rep
	if rep.next == rep.steps {
		for i, n := range rep.names {
			if delete(r.vars, n); rep.shadows[i] != nil {
				r.vars[n] = rep.shadows[i]
			}
		}
		r.frames = r.frames[:len(r.frames)-1]
		return
	}
	values := rep.values(rep.next)
	for i, n := range rep.names {
		v := ""
		if i < len(values) {
			v = values[i]
		}
		r.vars[n] = &variable{value: v}
	}
	rep.next++
	r.expanded += len(rep.rest.Text)
	if r.substitutions++; r.substitutions > maxSubstitutions || r.expanded > maxExpansion {
		r.sink.Errorf(rep.rest.Pos, "expansion-too-large", "~", "repeat fewer lines",
			"repeating this line exceeds the expansion limit (%d substitutions "+
				"or %d MiB)", maxSubstitutions, maxExpansion>>20)
		r.stop()
		return
	}
	r.logicalLine(rep.rest, f)
	if r.sink.Full() {
		r.stop()
	}
}

// sequence starts a repetition and reports whether l was one.
func (r *reader) sequence(l Line, f *frame) bool {
	if !lex.IsRepetition(l.Text) {
		return false
	}
	r.sink.Mark()
	word := lex.FirstWord(l.Text)
	isList := word == "~LST"
	bad := func(at int, hint, format string, args ...any) bool {
		r.sink.Errorf(l.PosAt(min(at, len(l.Text)-1)), "bad-repetition", word, hint, "%s: %s", word,
			fmt.Sprintf(format, args...))
		return true
	}
	usage := "use ~SEQ(NAME, [START, [STEP,]] END) followed by the line to repeat"
	if isList {
		usage = "use ~LST(NAME, VALUE, VALUE ...) or ~LST({A,B}, {a1,b1}, {a2,b2}), followed by the line to repeat"
	}
	open := len(word)
	if open == len(l.Text) || l.Text[open] != '(' {
		return bad(open, usage, "expected ( directly after the keyword")
	}
	end := strings.IndexByte(l.Text, ')')
	if end < 0 {
		return bad(open, usage, "the ( is never closed")
	}
	inside := l.slice(open+1, end)
	if name := strings.IndexByte(inside.Text, ',') + 1; !isList && name > 0 {
		// The numbers may be variables (keepalived 2.2.7, measured).
		numbers, changed, ok := r.substitute(inside.slice(name, len(inside.Text)), f, false)
		if !ok {
			return true // already reported
		}
		if changed {
			inside = inside.slice(0, name).join(numbers)
		}
	}
	args, ok := splitArgs(inside.Text)
	if !ok {
		return bad(open, usage, "a { is never closed")
	}
	if len(args) < 2 {
		return bad(open, usage, "the parentheses must contain a variable name and at least one value")
	}
	rep := &repetition{rest: l.slice(end+1, len(l.Text)).trimLeft()}
	names := args[0]
	if !isList && len(names) != 1 {
		return bad(open, usage, "expected exactly one variable name")
	}
	for _, n := range names {
		if lex.NameLen(n) != len(n) || n == "" {
			return bad(open, usage, "%q is not a valid variable name", lex.Shorten(n))
		}
		rep.names = append(rep.names, n)
		rep.shadows = append(rep.shadows, r.vars[n])
	}
	if isList {
		for _, tuple := range args[1:] {
			if len(tuple) > len(names) {
				return bad(open, usage, "%q has more values than there are variable names",
					lex.Shorten(strings.Join(tuple, ",")))
			}
		}
		rep.steps, rep.values = len(args)-1, func(step int) []string { return args[1+step] }
	} else if why := rep.count(args[1:], word == "~SEQx"); why != "" {
		return bad(open, usage, "%s", why)
	}
	if rep.rest.Text == "" {
		return bad(end, usage, "there is no line to repeat")
	}
	if f.depth >= maxVariableDepth {
		r.tooDeep(l.Pos, rep.names[0])
		r.stop()
		return true
	}
	if r.vars == nil {
		r.vars = map[string]*variable{}
	}
	file := f.fileFrame()
	r.frames = append(r.frames, &frame{file: file.file, name: file.name, parent: file, body: []Line{},
		depth: f.depth + 1, rep: rep})
	return true
}

// splitArgs splits "A, {b,c}, d" into [[A] [b c] [d]].
func splitArgs(s string) (out [][]string, ok bool) {
	for {
		s = strings.TrimLeft(s, lex.Blanks)
		if strings.HasPrefix(s, "{") {
			end := strings.IndexByte(s, '}')
			if end < 0 {
				return nil, false
			}
			var tuple []string
			for v := range strings.SplitSeq(s[1:end], ",") {
				tuple = append(tuple, strings.Trim(v, lex.Blanks))
			}
			out = append(out, tuple)
			s = strings.TrimLeft(s[end+1:], lex.Blanks)
			if s == "" {
				return out, true
			}
			if s[0] != ',' {
				return nil, false
			}
			s = s[1:]
			continue
		}
		v, rest, more := strings.Cut(s, ",")
		out = append(out, []string{strings.Trim(v, lex.Blanks)})
		if !more {
			return out, true
		}
		s = rest
	}
}

// count fills in the values of ~SEQ, or returns the reason why it cannot.
func (rep *repetition) count(args [][]string, hex bool) (why string) {
	var n []int64
	for _, a := range args {
		v, err := strconv.ParseInt(a[0], 0, 32)
		if err != nil || len(a) > 1 {
			return fmt.Sprintf("%q is not a number", lex.Shorten(Literal(strings.Join(a, ","))))
		}
		n = append(n, v)
	}
	var start, step, end int64
	switch len(n) {
	case 1:
		if start, end = 1, n[0]; end < 0 {
			start = -1
		}
	case 2:
		start, end = n[0], n[1]
	case 3:
		start, step, end = n[0], n[1], n[2]
	default:
		return "too many arguments: expected at most a start, a step and an end"
	}
	if len(n) < 3 {
		if step = 1; end < start {
			step = -1
		}
	}
	switch {
	case step == 0 || (end > start && step < 0) || (end < start && step > 0):
		return fmt.Sprintf("cannot count from %d to %d in steps of %d", start, end, step)
	case hex && (start < 0 || end < 0):
		return "negative numbers are not allowed"
	case (end-start)/step > maxRepetitions:
		return fmt.Sprintf("more than %d repetitions", maxRepetitions)
	}
	base := 10
	if hex {
		base = 16
	}
	rep.steps = int((end-start)/step) + 1
	rep.values = func(i int) []string { return []string{strconv.FormatInt(start+int64(i)*step, base)} }
	return ""
}
