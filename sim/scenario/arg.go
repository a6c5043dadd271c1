package scenario

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// arg is one argument of a verb: how the help writes it, and where its value goes.
type arg struct {
	key      string // of KEY=VALUE, or a word that means something by itself
	what     string // what to say is missing; empty for what has a key
	word     bool   // key stands by itself
	optional bool
	many     bool
	compares bool                   // KEY<=VALUE and KEY>=VALUE, as often as one likes
	fits     func(text string) bool // whether a word is meant for it; nil: any
	value
	input *string // of the lines that follow, and nothing else
	or    []arg   // one of these, and nothing else
}

// value is how the text of an argument is read, with its bounds.
type value struct {
	show string // an example, or the name of what belongs there
	set  func(op, text string) error
}

// at is a word whose place says what it means.
func at(what string, v value) arg { return arg{what: what, value: v} }

// key is KEY=VALUE.
func key(name string, v value) arg { return arg{key: name, value: v} }

// compared is KEY<=VALUE or KEY>=VALUE; KEY=VALUE means exactly that.
func compared(name string, v value) arg {
	return arg{key: name, value: v, compares: true, many: true}
}

// flag is a word that means something by itself.
func flag(name string, to *bool) arg {
	return arg{key: name, word: true,
		value: value{set: func(string, string) error { *to = true; return nil }}}
}

func opt(a arg) arg { a.optional = true; return a }

// oneOf are arguments of which exactly one is wanted.
func oneOf(args ...arg) arg { return arg{or: args} }

// conf is the configuration that follows the directive.
func conf(to *string) arg { return arg{input: to, optional: true} }

// usage is the argument as the help has it.
func (a arg) usage() string {
	s := a.show
	switch {
	case a.input != nil:
		return " (input: keepalived.conf)"
	case a.or != nil:
		var all []string
		for _, o := range a.or {
			all = append(all, o.usage())
		}
		s = strings.Join(all, "|")
	case a.word:
		s = a.key
	case a.compares:
		s = a.key + a.show
	case a.key != "":
		s = a.key + "=" + a.show
	case a.many && !strings.ContainsAny(s, "{"):
		s += "…"
	}
	if a.optional {
		return "[" + s + "]"
	}
	return s
}

// missing is how an argument is called that is not there.
func (a arg) missing() string {
	switch {
	case a.or != nil:
		var all []string
		for _, o := range a.or {
			all = append(all, o.missing())
		}
		return strings.Join(all[:len(all)-1], ", ") + " or " + all[len(all)-1]
	case a.word:
		return a.key
	case a.key != "":
		return a.key + "="
	}
	return a.what
}

// keyed are the alternatives that are known by a key, or itself if it is.
func (a arg) keyed() (list []arg) {
	for _, o := range append(a.or, a) {
		if o.key != "" {
			list = append(list, o)
		}
	}
	return list
}

// slot is an argument while words are given out; those of one oneOf share their place.
type slot struct {
	arg
	place int
	given int
}

// fill gives each word to the argument that it is meant for, and reports the first that is wrong
// or missing.
func fill(args []arg, words []word) error {
	var slots []slot
	for i, a := range args {
		if a.or == nil && a.input == nil {
			slots = append(slots, slot{arg: a, place: i})
		}
		for _, o := range a.or {
			slots = append(slots, slot{arg: o, place: i})
		}
	}
	given := make([]int, len(args))
	for _, w := range words {
		i := slices.IndexFunc(slots, func(s slot) bool { return s.takes(w) })
		if i < 0 {
			return stray(w, slots)
		}
		s := &slots[i]
		text := w.value
		switch {
		case w.op == "":
			text = w.key
		case w.op != "=" && !s.compares:
			return fmt.Errorf("unexpected argument %s: expected %s=%s", w, s.key, s.show)
		case w.value == "":
			return fmt.Errorf("%s%s needs a value: %s", w.key, w.op, s.usage())
		case s.given > 0 && !s.many:
			return fmt.Errorf("unexpected argument %s: %s= is already given", w, w.key)
		}
		if given[s.place] > 0 && s.given == 0 {
			return fmt.Errorf("unexpected argument %s: expected only one of %s", w, args[s.place].missing())
		}
		s.given++
		given[s.place]++
		if err := s.set(w.op, text); err != nil {
			if s.key != "" {
				return fmt.Errorf("%s %w", s.key, err)
			}
			return err
		}
	}
	for i, a := range args {
		if !a.optional && given[i] == 0 {
			return errors.New("expected " + a.missing())
		}
	}
	return nil
}

// stray is the answer to a word that no argument takes. It may have been meant for one that looks
// different.
func stray(w word, slots []slot) error {
	for _, s := range slots {
		if w.op == "" && s.fits != nil && s.given == 0 {
			return fmt.Errorf("%q: expected %s", w.key, s.what)
		}
	}
	return fmt.Errorf("unexpected argument %s", w)
}

// takes reports whether a word is meant for an argument: by its key, else by its place.
func (s slot) takes(w word) bool {
	if s.key != "" {
		return s.key == w.key && s.word == (w.op == "")
	}
	return w.op == "" && (s.given == 0 || s.many) && (s.fits == nil || s.fits(w.key))
}

// parsed is a value that a function reads.
func parsed[T any](show string, to *T, parse func(string) (T, error)) value {
	return value{show, func(_, text string) error {
		v, err := parse(text)
		if err == nil {
			*to = v
		}
		return err
	}}
}

func text(show string, to *string) value {
	return parsed(show, to, func(s string) (string, error) { return s, nil })
}

// list is "(a,b)", "(a, b)" or "a".
func list(show string, to *[]string) value {
	return parsed(show, to, func(s string) ([]string, error) { return split(s), nil })
}

func split(s string) []string {
	s = strings.TrimSuffix(strings.TrimPrefix(s, "("), ")")
	return strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' })
}

// several reads each element of "(a,b)".
func several[T any](show string, to *[]T, parse func(string) (T, error)) value {
	return parsed(show, to, func(s string) (all []T, err error) {
		for _, one := range split(s) {
			v, err := parse(one)
			if err != nil {
				return nil, err
			}
			all = append(all, v)
		}
		return all, nil
	})
}

// choice is one of a few words.
func choice(to *string, words ...string) value {
	return parsed(strings.Join(words, "|"), to, func(s string) (string, error) {
		if !slices.Contains(words, s) {
			last := len(words) - 1
			return "", fmt.Errorf("%q: expected %s or %s", s, strings.Join(words[:last], ", "), words[last])
		}
		return s, nil
	})
}

// duration is a time of at least so much.
func duration(show string, to *time.Duration, least time.Duration) value {
	return parsed(show, to, func(s string) (time.Duration, error) {
		d, err := parseDuration(s)
		if err == nil && d < least {
			err = fmt.Errorf("%q: expected at least %v", s, least)
		}
		return d, err
	})
}

func parseDuration(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%q is not a duration: expected a number with a unit, such as 20ms, 1.5s or 2m", s)
	}
	return d, nil
}

// number is a whole number within bounds.
func number[N ~int | ~int64 | ~uint8 | ~uint16 | ~uint64](show string, to *N, least, most uint64) value {
	return parsed(show, to, func(s string) (N, error) {
		n, err := parseNumber(s, least, most)
		return N(n), err
	})
}

func parseNumber(s string, least, most uint64) (uint64, error) {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil || n < least || n > most {
		return 0, fmt.Errorf("%q: expected a number from %d to %d", s, least, most)
	}
	return n, nil
}

func address(show string, to *netip.Addr) value { return parsed(show, to, ParseAddr) }

// ParseAddr reads an address as scenarios have them.
func ParseAddr(s string) (netip.Addr, error) {
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" || a.Is4In6() {
		return netip.Addr{}, fmt.Errorf("%q is not an IP address", s)
	}
	return a, nil
}

// Bound is a comparison, as <=3.
type Bound struct {
	Op   string // <=, >= or =
	N    int64  // of a time in nanoseconds
	Text string
}

// Holds compares.
func (b Bound) Holds(n int64) bool {
	switch b.Op {
	case "<=":
		return n <= b.N
	case ">=":
		return n >= b.N
	}
	return n == b.N
}

func (b Bound) String() string { return b.Op + b.Text }

// bounds collects comparisons of times.
func bounds(show string, to *[]Bound, parse func(string) (int64, error)) value {
	return value{show, func(op, text string) error {
		n, err := parse(text)
		*to = append(*to, Bound{op, n, text})
		return err
	}}
}

func times(show string, to *[]Bound) value {
	return bounds(show, to, func(s string) (int64, error) {
		d, err := parseDuration(s)
		return int64(d), err
	})
}

func counts(show string, to *[]Bound) value {
	return bounds(show, to, func(s string) (int64, error) {
		n, err := parseNumber(s, 0, 1<<40)
		return int64(n), err
	})
}
