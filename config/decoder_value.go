package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// The setters of this file make the third column of the rules: each reads the words of
// one statement, judges them and stores a Value. A value that is refused leaves the
// default, so that one mistake is reported once.

type (
	setter  = func(*decoder, *syntax.Stmt)
	intOf   = func(*decoder) *Value[int]
	timeOf  = func(*decoder) *Value[time.Duration]
	boolOf  = func(*decoder) *Value[bool]
	textOf  = func(*decoder) *Value[string]
	ipOf    = func(*decoder) *Value[netip.Addr]
	wordsOf = func(*decoder) *[]Value[string]
)

// arg returns word i after the keyword. keepalived exits at once when one is missing.
func (d *decoder) arg(s *syntax.Stmt, i int, what string) (syntax.Word, bool) {
	if i < len(s.Words) {
		return s.Words[i], true
	}
	reaction := reactionToNoValue(s.Path(), s.Keyword())
	if s.Glued != "" {
		d.Reactf(reaction, s.Pos, "missing-value", s.Keyword(), "put a space after "+s.Keyword(),
			"keepalived reads %s%s as one word, so %[1]s has no value", s.Keyword(), lex.Shorten(syntax.Literal(s.Glued)))
		return syntax.Word{}, false
	}
	if s.Cut > 0 && i == len(s.Words) {
		hint := "put the value in double quotes"
		if i == 1 && !strings.Contains(what, " ") {
			hint += ": " + s.Keyword() + ` "` + strings.ToUpper(what) + `"`
		}
		d.Reactf(reaction, s.Pos, "missing-value", s.Keyword(), hint,
			"%s needs %s. The rest of the line is ignored, because # and ! start a comment", s.Keyword(), article(what))
		return syntax.Word{}, false
	}
	hint := "add the missing value"
	if i == 1 && !strings.Contains(what, " ") {
		hint = "use: " + s.Keyword() + " " + strings.ToUpper(what)
	}
	d.Reactf(reaction, s.Pos, "missing-value", s.Keyword(), hint, "%s needs %s", s.Keyword(), article(what))
	return syntax.Word{}, false
}

func article(what string) string {
	if strings.HasPrefix(what, "a ") || strings.HasPrefix(what, "an ") || what == "" {
		return what
	}
	if strings.ContainsRune("aeiouAEIOU", rune(what[0])) {
		return "an " + what
	}
	return "a " + what
}

// put stores v and reports that an earlier line set the same thing. keepalived takes the last one too, except
// for the keywords of firstCounts.
func put[T any](d *decoder, s *syntax.Stmt, field *Value[T], v T, at Pos) {
	if field.Set && lex.HasField(firstCounts[s.Path()], s.Keyword()) {
		d.WarnSkipf(s.Pos, "duplicate-keyword", s.Keyword(), "delete one of the two lines",
			"%s is already set at %s; quorate uses the last line, but keepalived the first", s.Keyword(), field.Pos)
	} else if field.Set {
		old := field.Pos.String()
		d.Warnf(s.Pos, "duplicate-keyword", s.Keyword(), "delete the line at "+old+", which is ignored",
			"%s is already set at %s; this line replaces it", s.Keyword(), old)
	}
	*field = Value[T]{V: v, Set: true, Pos: at}
}

// bad reports a value that keepalived rejects too.
func (d *decoder) bad(w syntax.Word, kw, hint string, err error) {
	d.badValue(diag.Skips, w, kw, hint, err)
}

// unusable reports a value that quorate cannot use, and that keepalived may obey.
func (d *decoder) unusable(w syntax.Word, kw, hint string, err error) {
	d.badValue(diag.Untested, w, kw, hint, err)
}

func (d *decoder) badValue(reaction diag.Reaction, w syntax.Word, kw, hint string, err error) {
	if strings.Contains(w.Text, "${") && slices.ContainsFunc(d.List,
		func(f Diagnostic) bool { return f.Code == "undefined-variable" && f.Pos == w.Pos }) {
		return // what it lacks was said
	}
	code := "bad-value"
	if errors.Is(err, lex.ErrRange) {
		code = "out-of-range"
	}
	if strings.HasSuffix(w.Text, ";") {
		hint = diag.HintSemicolon + "; " + hint
	} else if whole, frac, comma := strings.Cut(w.Text, ","); lex.AllDigits(whole) && lex.AllDigits(frac) {
		hint = "a number cannot contain a comma; " + hint
	} else if comma {
		hint = "list one entry per line, without commas; " + hint
	}
	d.Reactf(reaction, w.Pos, code, kw, hint, "%s %s", kw, err)
}

func integer(lo, hi int64, field intOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, "number"); ok {
			if n := d.number(w, s.Keyword(), "", lo, hi); n.Set {
				put(d, s, field(d), n.V, w.Pos)
			}
		}
	}
}

// number reads an integer. After an error, the result is not Set. option names the number in the error,
// if the keyword does not.
func (d *decoder) number(w syntax.Word, kw, option string, lo, hi int64) Value[int] {
	n, err := lex.ParseInt(w.Text, lo, hi)
	if err == nil {
		return Value[int]{V: int(n), Set: true, Pos: w.Pos}
	}
	if option != "" {
		err = fmt.Errorf("%s %w", option, err)
	}
	d.bad(w, kw, fmt.Sprintf("use a number from %d to %d", lo, hi), err)
	return Value[int]{}
}

// atLeastOne is an integer for which keepalived takes 0 as 1.
func atLeastOne(hi int64, field intOf) setter {
	in := integer(0, hi, field)
	return func(d *decoder, s *syntax.Stmt) {
		in(d, s)
		if f := field(d); f.Set && f.V == 0 {
			f.V = 1
			d.Warnf(f.Pos, "adjusted", s.Keyword(), "use 1", "%s 0 is treated as 1", s.Keyword())
		}
	}
}

func duration(places int, lo, hi time.Duration, field timeOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		w, ok := d.arg(s, 1, "time in seconds")
		if !ok {
			return
		}
		dur, err := lex.ParseSeconds(w.Text, places, lo, hi)
		if err != nil {
			hint := fmt.Sprintf("use a number of seconds from %s to %s", lex.FormatSeconds(lo), lex.FormatSeconds(hi))
			if places == 0 {
				hint = fmt.Sprintf("use a whole number of seconds from "+
					"%s to %s", lex.FormatSeconds(lo), lex.FormatSeconds(hi))
			}
			d.bad(w, s.Keyword(), hint, err)
			return
		}
		put(d, s, field(d), dur, w.Pos)
	}
}

// shortestCheckTimer is the limit below which a timeout or interval is probably a mistake.
const shortestCheckTimer = 10 * time.Millisecond

// checkTimer reads the timeout or interval of a health check. effect describes a very short one.
func checkTimer(hi time.Duration, effect string, field timeOf) setter {
	read := duration(6, minTimer, hi, field)
	return func(d *decoder, s *syntax.Stmt) {
		read(d, s)
		if f := field(d); f.Set && f.V < shortestCheckTimer && len(s.Words) > 1 && f.Pos == s.Words[1].Pos {
			d.Warnf(f.Pos, "short-check-timer", s.Keyword(), "the unit is seconds; write at least "+
				lex.FormatSeconds(shortestCheckTimer), "%s %s is only %s: %s", s.Keyword(), lex.FormatSeconds(f.V),
				strings.Replace(f.V.String(), "µ", "u", 1), effect)
		}
	}
}

func connectTimeout(field timeOf) setter {
	return checkTimer(microMax, "checks of healthy servers will probably time out", field)
}

func delayLoop(field timeOf) setter {
	return checkTimer(maxTimer, "the servers are checked almost without a pause", field)
}

// extraIf reads [all] SECONDS.
func extraIf(field timeOf, all func(*decoder) *bool) setter {
	return func(d *decoder, s *syntax.Stmt) {
		w, ok := d.arg(s, 1, "number of seconds")
		if !ok {
			return
		}
		every := w.Text == "all"
		if every {
			if w, ok = d.arg(s, 2, "number of seconds"); !ok {
				return
			}
		}
		n, err := lex.ParseInt(w.Text, 0, 86400)
		if err != nil {
			d.bad(w, s.Keyword(), "use a whole number of seconds from 0 to 86400", err)
			return
		}
		put(d, s, field(d), time.Duration(n)*time.Second, w.Pos)
		*all(d) = every
	}
}

// boolean reads [BOOL]: nothing means true.
func boolean(field boolOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		v, at, ok := d.boolArg(s)
		if ok {
			put(d, s, field(d), v, at)
		}
	}
}

func (d *decoder) boolArg(s *syntax.Stmt) (v bool, at Pos, ok bool) {
	if len(s.Words) == 1 {
		return true, s.Pos, true
	}
	w := s.Words[1]
	switch w.Text {
	case "on", "true", "yes":
		return true, w.Pos, true
	case "off", "false", "no":
		return false, w.Pos, true
	}
	d.bad(w, s.Keyword(), `use "on", "off", "true", "false", "yes" or "no"; the keyword alone means "on"`,
		fmt.Errorf("%q is neither on nor off", lex.Shorten(w.Text)))
	return false, Pos{}, false
}

// flag is a bare keyword.
func flag(field boolOf) setter {
	return func(d *decoder, s *syntax.Stmt) { put(d, s, field(d), true, s.Pos) }
}

func text(what string, field textOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, what); ok {
			d.checkCut(s)
			put(d, s, field(d), w.Text, w.Pos)
		}
	}
}

// NamespaceName says whether ip-netns(8) could have given a namespace that name. A path could be any
// process's.
func NamespaceName(name string) bool {
	return name != "" && len(name) <= 255 && !strings.Contains(name, "/") && name != "." && name != ".."
}

func (d *decoder) namespace(w syntax.Word, kw string) bool {
	if !NamespaceName(w.Text) {
		d.unusable(w, kw, `use a name that "ip netns list" prints`,
			fmt.Errorf("%q is not a valid network namespace name", lex.Shorten(w.Text)))
		return false
	}
	return true
}

// password takes a secret, but not the stars that are shown in its place.
func password(field textOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, "password"); ok {
			put(d, s, field(d), w.Text, w.Pos)
		}
		d.secret(s)
		if f := field(d); f.V != "" && isMask(f.V) {
			d.masked(f.Pos, s.Keyword())
		}
	}
}

// choice takes one of the names as written.
func choice(field textOf, names ...string) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, "value"); ok && d.oneOf(w, s.Keyword(), names...) {
			put(d, s, field(d), w.Text, w.Pos)
		}
	}
}

// optionalWord stores the value, or bare if there is none. If names are given, only they are valid.
func optionalWord(bare string, field textOf, names ...string) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if len(s.Words) == 1 {
			put(d, s, field(d), bare, s.Pos)
		} else if w := s.Words[1]; names == nil || d.oneOf(w, s.Keyword(), names...) {
			put(d, s, field(d), w.Text, s.Pos)
		}
	}
}

func (d *decoder) oneOf(w syntax.Word, kw string, names ...string) bool {
	if slices.Contains(names, w.Text) {
		return true
	}
	valid := strings.Join(names, ", ")
	hint := "use one of: " + valid
	if len(names) == 1 {
		hint = "only " + valid + " is valid here"
	}
	if n, ok := schema.Nearest(w.Text, names); ok {
		hint = "did you mean " + n + "? valid values are " + valid
	}
	d.bad(w, kw, hint, fmt.Errorf("cannot be %q", lex.Shorten(w.Text)))
	return false
}

func address(field ipOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, "IP address"); ok {
			if a, ok := d.ip(w, s.Keyword()); ok {
				put(d, s, field(d), a, w.Pos)
			}
		}
	}
}

// bare takes off a prefix length, which keepalived lets stand behind an address and which means
// nothing (2.2.7, measured).
func (d *decoder) bare(w syntax.Word, kw string) syntax.Word {
	if strings.IndexByte(w.Text, '/') < 0 {
		return w
	}
	if p, err := netip.ParsePrefix(w.Text); err == nil {
		d.Infof(w.Pos, "ignored", kw, "use: "+p.Addr().String(),
			"the prefix length of %s is ignored here", w.Text)
		w.Text = p.Addr().String()
	}
	return w
}

// ip reads an address of either family.
func (d *decoder) ip(w syntax.Word, kw string) (netip.Addr, bool) {
	w = d.bare(w, kw)
	a, err := netip.ParseAddr(w.Text)
	if err != nil || a.Zone() != "" || a.Is4In6() {
		hint := "use an address such as 192.168.2.240 or 2001:db8::240"
		if ap, err := netip.ParseAddrPort(w.Text); err == nil {
			hint = fmt.Sprintf("separate the port with a space: %s %d", ap.Addr(), ap.Port())
		} else if host, _, ok := strings.Cut(w.Text, "/"); ok && lex.IsAddr(host) {
			hint = "use: " + host
		} else if w.Text == "localhost" {
			hint = "use 127.0.0.1 or ::1: host names are not resolved"
		} else if strings.ContainsFunc(w.Text, unicode.IsLetter) && !strings.Contains(w.Text, ":") {
			hint = "use an address, such as 192.168.2.240: host names are not resolved"
		}
		d.badValue(reactionToAddress(w.Text), w, kw, hint, fmt.Errorf("%q is not an IP address", lex.Shorten(w.Text)))
		return netip.Addr{}, false
	}
	return a, true
}

// port reads a port from lo to 65535. lo is 1, or 0 where that stands for any port.
func (d *decoder) port(w syntax.Word, kw string, lo int64) (int, bool) {
	n, err := lex.ParseInt(w.Text, lo, 65535)
	if err != nil {
		d.bad(w, kw, "use a port from 1 to 65535", fmt.Errorf("port %w", err))
		return 0, false
	}
	return int(n), true
}

// wordList is a list block in which every word is an entry.
func wordList(list wordsOf) setter {
	return func(d *decoder, item *syntax.Stmt) {
		for _, w := range item.Words {
			*list(d) = append(*list(d), Value[string]{V: w.Text, Set: true, Pos: w.Pos})
		}
	}
}

// name reads the one word that names a block.
func (d *decoder) name(s *syntax.Stmt) (syntax.Word, bool) {
	w, ok := d.arg(s, 1, "name")
	if ok && w.Text == "" {
		d.Errorf(w.Pos, "missing-value", s.Keyword(), "add a name", "the name of %s is empty", s.Keyword())
		return w, false
	}
	return w, ok
}

// taken reports a name that an earlier block of this keyword has.
func (d *decoder) taken(s *syntax.Stmt, w syntax.Word) bool {
	key := s.Keyword() + " " + w.Text
	if at, ok := d.facts.names[key]; ok {
		d.Skipf(w.Pos, "duplicate-name", s.Keyword(),
			"give it another name; keepalived would ignore this block", "there is already a %s %q at %s",
			s.Keyword(), w.Text, at)
		return true
	}
	if d.facts.names == nil {
		d.facts.names = map[string]Pos{}
	}
	d.facts.names[key] = s.Pos
	return false
}

// def fills in a default; Set stays false.
func def[T comparable](v *Value[T], d T) {
	if !v.Set {
		v.V = d
	}
}

// inherit takes v from the first of from that was written.
func inherit[T comparable](v *Value[T], d T, from ...Value[T]) {
	if v.Set {
		return
	}
	v.V = d
	for _, f := range from {
		if f.Set {
			v.V = f.V
			return
		}
	}
}

// commandOf reads "SCRIPT [user [group]]". First pass: " and ' both quote and pieces that
// touch join, so the first word is the command; second pass: the command is split into
// arguments, again honouring quotes, and escapes are decoded there and only there
// (keepalived 2.4.3, measured; 2.2.7 decodes in both passes).
func (d *decoder) commandOf(s *syntax.Stmt) (Command, bool) {
	kw := s.Keyword()
	parts, open := lex.SplitQuoted(s.Rest.Text, false)
	if open {
		if strings.Count(s.Rest.Text, `"`)%2 != 0 {
			return Command{}, false // the reader has reported it
		}
		d.Reactf(s.ReactionToQuote(), s.Pos, "unmatched-quote", kw, "close the quote on the same line",
			"the command after %q has an unclosed quote", kw)
		return Command{}, false
	}
	if len(parts) == 0 {
		d.arg(s, len(s.Words), "command")
		return Command{}, false
	}
	at := s.Rest.PosAt(parts[0].Offset)
	argv, open := lex.SplitQuoted(syntax.Literal(parts[0].Text), true)
	cmd := Command{Pos: at}
	for _, a := range argv {
		cmd.Argv = append(cmd.Argv, a.Text)
	}
	switch {
	case open:
		d.Reactf(reactionToInnerQuote(parts[0].Text), at, "unmatched-quote", kw, "close the quote inside the command",
			"the command after %q has an argument with an unclosed quote", kw)
		return Command{}, false
	case len(cmd.Argv) == 0 || cmd.Argv[0] == "":
		d.Skipf(at, "missing-value", kw, "use the path of a program", "the command after %q is empty", kw)
		return Command{}, false
	}
	if strings.IndexByte(parts[0].Text, '\\') >= 0 && !slices.Equal(cmd.Argv, readTwice(s.Rest.Text)) {
		d.Warnf(at, "escapes-differ", kw,
			`avoid backslashes: use single quotes, as in "/bin/sh -c 'one two'", or call a script file`,
			"keepalived before 2.3.2 processes backslashes twice, but quorate does so once, so this "+
				"command may get different arguments")
	}
	d.maskedPart(at, kw, s.Rest.Text)
	if len(parts) > 1 {
		cmd.User = syntax.Literal(parts[1].Text)
		if !parts[0].Quoted {
			d.Infof(s.Rest.PosAt(parts[1].Offset), "script-user", kw,
				"to pass arguments, put the whole command in double quotes",
				"%q is read as the user that runs the command, not as an argument", lex.Shorten(cmd.User))
		}
	}
	if len(parts) > 2 {
		cmd.Group = syntax.Literal(parts[2].Text)
	}
	if len(parts) > 3 {
		w := syntax.Literal(parts[3].Text)
		d.Warnf(s.Rest.PosAt(parts[3].Offset), "surplus-words", kw, "put the whole command in double quotes",
			"%q and the rest of the line are ignored, as in keepalived. Only a user and a group may "+
				"follow the command", lex.Shorten(w))
	}
	return cmd, true
}

// command stores a notify command. The first definition counts, as in keepalived.
func command(field func(*decoder) **Command) setter {
	return func(d *decoder, s *syntax.Stmt) {
		cmd, ok := d.commandOf(s)
		if !ok {
			return
		}
		if old := *field(d); old != nil {
			d.WarnSkipf(s.Pos, "duplicate-name", s.Keyword(), "delete this line",
				"%s is already set at %s; this line is ignored", s.Keyword(), old.Pos)
			return
		}
		*field(d) = &cmd
	}
}

// readTwice returns the words of the command that keepalived before 2.3.2 runs (2.2.7, measured).
func readTwice(text string) (argv []string) {
	first, _ := lex.SplitQuoted(text, true)
	words, _ := lex.SplitQuoted(syntax.Literal(first[0].Text), true)
	for _, w := range words {
		argv = append(argv, w.Text)
	}
	return argv
}

// newName reads the name of a block, and rejects one that is already in use.
func (d *decoder) newName(s *syntax.Stmt) (syntax.Word, bool) {
	w, ok := d.name(s)
	return w, ok && !d.taken(s, w)
}
