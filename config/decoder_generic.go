package config

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// generic reads a statement whose keyword has no rule.
func (d *decoder) generic(s *syntax.Stmt) {
	k := s.Def
	set := Setting{Block: k.Block, Owner: d.owner, Keyword: k.Name, Pos: s.Pos}
	spec := schema.ParseSpec(k.Value)
	switch {
	case k.IsBlock() && !s.IsBlock:
		d.Errorf(s.Pos, "missing-brace", k.Name, "write "+k.Name+" ... { ... }",
			"%s is a block, but its { is missing", k.Name)
		return
	case !k.IsBlock() && s.IsBlock:
		d.Errorf(s.Open, "unexpected-brace", k.Name,
			"remove the braces and keep their contents",
			"%s takes no block; the block's contents are ignored", k.Name)
	}
	ok := true
	if k.Kind == "listblock" {
		for _, item := range s.Children {
			d.Statement = item
			d.checkPunctuation(item, 0)
			d.noBlock(item, k.Name)
			if d.entry(spec, k, item) {
				set.Items = append(set.Items, Setting{Block: k.Body.Path, Owner: d.owner,
					Keyword: item.Words[0].Text, Values: syntax.Texts(item.Words[1:]), Pos: item.Pos})
			}
		}
	} else if k.Kind == "block" {
		if spec.Param(0) == "NAME" {
			_, ok = d.name(s)
		}
		set.Values = syntax.Texts(s.Words[1:])
		outer := d.into
		d.into = &set.Items
		d.walk(s.Children)
		d.into = outer
	} else {
		var used int
		used, ok = d.statementValue(spec, k, s)
		if ok && used >= 0 && len(s.Words) > used+1 {
			d.surplus(s, used+1)
		}
		set.Values = syntax.Texts(s.Words[1:])
	}
	d.Mark()
	if ok {
		*d.into = append(*d.into, set)
	}
	d.reportFeature(k, s.Pos)
}

// statementValue judges what stands behind a keyword and returns how many words belong to
// it; -1 when all do.
func (d *decoder) statementValue(v schema.Spec, k *schema.Keyword, s *syntax.Stmt) (used int, ok bool) {
	words := s.Words[1:]
	switch v.Name {
	case "flag":
		return 0, true
	case "bool":
		_, _, ok := d.boolArg(s)
		return 1, ok
	case "cmd", "regex":
		if v.Optional && len(words) == 0 {
			return 0, true
		}
		_, ok := d.commandOf(s)
		return -1, ok
	}
	if len(words) == 0 {
		if v.Optional {
			return 0, true
		}
		d.arg(s, 1, v.Noun())
		return 0, false
	}
	switch v.Name {
	case "words", "ints", "codes", "rest", "hex", "hexx":
		for _, w := range words {
			if !d.wordValue(v, k.Name, w) {
				return -1, false
			}
		}
		return -1, true
	case "secret":
		d.secret(s)
		return 1, true
	case "weight":
		return d.weightValue(v, k.Name, words)
	case "host":
		if len(words) > 1 {
			_, ok = d.port(words[1], k.Name)
			return 2, ok
		}
		return 1, true
	case "user":
		return 2, true
	case "fifo":
		return 3, true
	case "extraif":
		w, used := words[0], 1
		if w.Text == "all" && len(words) > 1 {
			w, used = words[1], 2
		}
		return used, d.wordValue(schema.Spec{Name: "int", Params: v.Params}, k.Name, w)
	case "initfile":
		return 2, true
	case "hmackey":
		if !d.wordValue(schema.Spec{Name: "int", Params: []string{"1", "255"}}, k.Name, words[0]) {
			return 2, false
		}
		d.secret(s)
		if len(words) < 2 {
			d.arg(s, 2, "key")
			return 2, false
		}
		return 2, true
	case "timeouts":
		return -1, d.pairs("global_defs.lvs_timeouts", k.Name, words)
	}
	return 1, d.wordValue(v, k.Name, words[0])
}

// wordValue judges one word.
func (d *decoder) wordValue(v schema.Spec, kw string, w syntax.Word) bool {
	bad := func(hint string, format string, args ...any) bool {
		d.bad(w, kw, hint, fmt.Errorf(format, args...))
		return false
	}
	switch name, _, _ := strings.Cut(v.Name, "/"); name {
	case "int", "ints":
		lo, hi := v.Bounds()
		if _, err := lex.ParseInt(w.Text, lo, hi); err != nil {
			d.bad(w, kw, fmt.Sprintf("write a number from %d to %d", lo, hi), err)
			return false
		}
	case "secs":
		places, lo, hi := v.TimeBounds()
		if _, err := lex.ParseSeconds(w.Text, places, lo, hi); err != nil {
			d.bad(w, kw, fmt.Sprintf("write seconds from %s to %s", v.Param(0), v.Param(1)), err)
			return false
		}
	case "ms":
		places, lo, hi := v.TimeBounds()
		if _, err := lex.ParseSeconds(w.Text, places, lo, hi); err != nil {
			return d.badMillis(w, kw, v, err)
		}
	case "one":
		return d.oneOf(w, kw, v.Params...)
	case "onei":
		for _, p := range v.Params {
			if strings.EqualFold(p, w.Text) {
				return true
			}
		}
		return d.oneOf(w, kw, v.Params...)
	case "ip":
		_, err := netip.ParseAddr(w.Text)
		if err != nil {
			return bad("write an IPv4 or IPv6 address", "%q is not an IP address", lex.Shorten(w.Text))
		}
	case "mcast", "mcast4", "mcast6":
		a, err := netip.ParseAddr(w.Text)
		if err != nil || !a.IsMulticast() || (name == "mcast4" && !a.Is4()) ||
			(name == "mcast6" && !a.Is6()) {
			return bad("write a multicast address such as 224.0.0.18 or ff02::12",
				"%q is not a multicast address of the required address family", lex.Shorten(w.Text))
		}
	case "ifname":
		return d.ifname(w, kw)
	case "path":
		if !strings.HasPrefix(w.Text, "/") {
			d.Warnf(w.Pos, "relative-path", kw, "use an absolute path",
				"%s %q depends on the daemon's working directory", kw, lex.Shorten(w.Text))
		}
	case "bufs":
		if !strings.EqualFold(w.Text, "MTU") && !strings.EqualFold(w.Text, "ADVERT") {
			if _, err := lex.ParseInt(w.Text, 0, maxInt); err != nil {
				return bad("write \"MTU\", \"ADVERT\" or a number of bytes", "does not accept %q",
					lex.Shorten(w.Text))
			}
		}
	case "codes":
		return d.statusCode(w, kw)
	case "hex", "hexx":
		digits := strings.TrimPrefix(w.Text, "0x")
		allowed := "0123456789abcdefABCDEF"
		if name == "hexx" {
			allowed, digits = allowed+"xX", w.Text
		}
		if strings.Trim(digits, allowed) != "" {
			return bad("write pairs of hexadecimal digits", "%q is not hexadecimal", lex.Shorten(w.Text))
		}
	case "md5":
		if len(w.Text) != 32 || strings.Trim(w.Text, "0123456789abcdefABCDEF") != "" {
			return bad("write the 32 hexadecimal digits that genhash prints", "%q is not an MD5 digest",
				lex.Shorten(w.Text))
		}
	case "domain":
		name := strings.TrimSuffix(w.Text, ".")
		if name != "" && (strings.Contains(name, "..") || strings.HasPrefix(name, ".") || len(name) > 253) {
			return bad("write a name such as example.com", "%q is not a domain name", lex.Shorten(w.Text))
		}
	}
	return true
}

func (d *decoder) badMillis(w syntax.Word, kw string, v schema.Spec, err error) bool {
	if errors.Is(err, lex.ErrRange) {
		err = fmt.Errorf("%s is %w %s..%s milliseconds", lex.Shorten(w.Text), lex.ErrRange, v.Param(0), v.Param(1))
	} else {
		err = fmt.Errorf("%q is not a number of milliseconds", lex.Shorten(w.Text))
	}
	d.bad(w, kw, fmt.Sprintf("write milliseconds from %s to %s", v.Param(0), v.Param(1)), err)
	return false
}

// weightValue reads N [reverse|noreverse].
func (d *decoder) weightValue(v schema.Spec, kw string, words []syntax.Word) (used int, ok bool) {
	if !d.wordValue(schema.Spec{Name: "int", Params: v.Params}, kw, words[0]) {
		return 2, false
	}
	if len(words) > 1 {
		return 2, d.oneOf(words[1], kw, "reverse", "noreverse")
	}
	return 1, true
}

// statusCode reads CODE or A-B.
func (d *decoder) statusCode(w syntax.Word, kw string) bool {
	_, _, ok := d.statusRange(w, kw)
	return ok
}

func (d *decoder) statusRange(w syntax.Word, kw string) (lo, hi int, ok bool) {
	a, b, isRange := strings.Cut(w.Text, "-")
	if !isRange {
		b = a
	}
	x, err := lex.ParseInt(a, 100, 599)
	if err == nil {
		var y int64
		if y, err = lex.ParseInt(b, 100, 599); err == nil && y < x {
			err = fmt.Errorf("range %q ends before it begins", lex.Shorten(w.Text))
		} else {
			hi = int(y)
		}
	}
	if err != nil {
		d.bad(w, kw, "write codes from 100 to 599, or ranges such as 200-299", err)
		return 0, 0, false
	}
	return int(x), hi, true
}

// pairs reads KEY VALUE KEY VALUE ... with the options of a place.
func (d *decoder) pairs(placePath, kw string, words []syntax.Word) bool {
	for i := 0; i < len(words); i += 2 {
		k := d.schema.Option(placePath, words[i].Text)
		if k == nil {
			names := d.schema.ByPath[placePath].Order
			d.bad(words[i], kw, "valid options are "+strings.Join(names, " "),
				fmt.Errorf("has no option %q", lex.Shorten(words[i].Text)))
			return false
		}
		if i+1 == len(words) {
			d.Errorf(words[i].Pos, "missing-value", kw, "write: "+words[i].Text+" "+k.Args,
				"%s needs a value", words[i].Text)
			return false
		}
		if !d.wordValue(schema.ParseSpec(k.Value), kw+" "+k.Name, words[i+1]) {
			return false
		}
	}
	return true
}

// entry judges a line of a list block.
func (d *decoder) entry(v schema.Spec, k *schema.Keyword, item *syntax.Stmt) bool {
	switch v.Name {
	case "track":
		lo, hi := v.Bounds()
		_, ok := d.trackLine(item, k.Name, lo, hi, k.Name == "track_interface")
		return ok
	case "linkbeat":
		if !d.ifname(item.Words[0], k.Name) {
			return false
		}
		return len(item.Words) < 2 || d.oneOf(item.Words[1], k.Name, "MII", "ETHTOOL", "IOCTL")
	case "delays":
		return d.linkDelays(k.Name, item)
	}
	return true
}

// linkDelays reads IF DOWN [UP].
func (d *decoder) linkDelays(kw string, item *syntax.Stmt) bool {
	if !d.ifname(item.Words[0], kw) {
		return false
	}
	if len(item.Words) < 2 {
		d.Errorf(item.Pos, "missing-value", kw, "write: INTERFACE DOWN [UP], in seconds",
			"%s needs a delay for %s", kw, lex.Shorten(item.Words[0].Text))
		return false
	}
	for _, w := range item.Words[1:min(3, len(item.Words))] {
		if !d.wordValue(schema.Spec{Name: "secs/6", Params: []string{"0", "255"}}, kw, w) {
			return false
		}
	}
	return true
}

func (d *decoder) noBlock(item *syntax.Stmt, kw string) {
	if item.IsBlock {
		d.Errorf(item.Open, "unexpected-brace", item.Keyword(),
			"remove the braces and keep their contents",
			"an entry of %s takes no block; the block's contents are ignored", kw)
	}
}
