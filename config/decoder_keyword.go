package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/paste"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

func (d *decoder) unknown(s *syntax.Stmt) {
	kw, path := s.Keyword(), s.Path()
	hint := ""
	what, unseen := "%q %s", lex.DescribeInvisible(kw)
	if unseen != "" && !lex.IsForeignComment(kw) {
		what, hint = "%q %s: "+unseen, "retype the word with ordinary spaces around it"
		if strings.HasPrefix(kw, lex.ByteOrderMark) {
			hint = "remove the byte order mark, which can come from joining files: sed -i 's/^\\xEF\\xBB\\xBF//' FILE"
		}
	} else if paste.IsLineNumber(kw) && len(s.Words) > 1 {
		hint = diag.HintLineNumber
	} else if lex.IsForeignComment(kw) {
		hint = s.CommentHint(0)
		if s.IsBlock {
			hint += "; to comment out a block, comment out each of its lines"
		}
	} else if path == "" && s.Scope.Lookup("vrrp_"+kw) != nil {
		hint = "did you mean vrrp_" + kw + "?"
	} else if n, rest, cut := cutKeyword(kw); cut && s.Scope.Lookup(n) != nil {
		for _, w := range s.Words[1:] {
			rest = strings.TrimSpace(rest + " " + w.Text)
		}
		hint = "remove the punctuation: " + lex.Shorten(strings.TrimSpace(n+" "+strings.TrimLeft(rest, "=: ")))
	} else if h := d.scriptHint(s); h != "" {
		hint = h
	} else if block, ok := d.schema.BGPBlockOf(path, kw); ok {
		hint = kw + " belongs " + schema.Where(block)
	} else if n, ok := d.schema.Nearest(path, kw); ok {
		hint = "did you mean " + n + "?"
		if strings.EqualFold(n, kw) {
			hint += " keywords are case-sensitive"
		}
	} else if kw == "flows" {
		hint = "flows belongs in a cluster block, or in a virtual_server block for that service alone"
	} else if block, ok := d.schema.BlockOf(kw); ok {
		hint = kw + " belongs " + schema.Where(block)
	} else if n, block, ok := d.schema.NearestAnywhere(kw); ok {
		hint = fmt.Sprintf("did you mean %s? it belongs %s", n, schema.Where(block))
	}
	if !s.IsBlock {
		d.Errorf(s.Pos, "unknown-keyword", kw, hint, "unknown keyword "+what, lex.Shorten(kw), schema.Where(path))
		return
	}
	if path != "" {
		if hint != "" && !strings.HasSuffix(hint, "?") {
			hint += ";"
		}
		hint = strings.TrimPrefix(hint+" keepalived mistakes this block's } for the end of the "+
			path+" block"+s.Top.LossAfter(s), " ")
	}
	d.Errorf(s.Pos, "unknown-keyword", kw, hint, "unknown block "+what, lex.Shorten(kw), schema.Where(path))
}

// cutKeyword splits a word in another language's syntax: priority=100, priority: 100, nopreempt;
func cutKeyword(word string) (kw, rest string, ok bool) {
	i := strings.IndexAny(word, "=:;")
	if i < 1 {
		return word, "", false
	}
	return word[:i], word[i+1:], true
}

// meant returns the keyword that an unknown one is probably a typo of, or "".
func (d *decoder) meant(s *syntax.Stmt) string {
	if s.Def != nil || lex.IsForeignComment(s.Keyword()) {
		return ""
	}
	if n, _, ok := cutKeyword(s.Keyword()); ok && s.Scope.Lookup(n) != nil {
		return n
	}
	n, _ := d.schema.Nearest(s.Path(), s.Keyword())
	return n
}

// obsolete handles an obsolete keyword, and reports whether s is one.
func (d *decoder) obsolete(s *syntax.Stmt) bool {
	path := s.Path()
	if o := schema.FindObsolete(path, s.Keyword()); o != nil {
		if o.Silent {
			return true
		}
		hint := "delete it"
		if o.Modern != "" {
			hint = "use: " + o.Modern
		}
		k := s.Scope.Lookup(o.ReadAs)
		if k != nil && s.IsBlock && !k.IsBlock() {
			return false // an unknown block
		}
		if k != nil {
			d.Warnf(s.Pos, "obsolete", o.Word, hint, `%s %s. quorate reads this line as "%s"`, o.Word, o.Why, o.ReadAs)
		} else {
			d.Warnf(s.Pos, "obsolete", o.Word, hint, "%s has no effect: it %s", o.Word, o.Why)
		}
		switch {
		case o.ReadAs == "unicast_peer": // a list block today
			oldPeers(d, s)
			return true
		case k == nil:
			return true
		}
		s.Words[0].Text, s.Def = o.ReadAs, k
		d.renamed = true // suppresses further warnings about the keyword
		d.statement(s)
		d.renamed = false
		return true
	}
	// Before keepalived 1.0, members were listed directly in the sync group's block.
	if path == "vrrp_sync_group" && !s.IsBlock && len(s.Words) == 1 && d.group != nil {
		if _, ok := d.schema.Nearest(path, s.Keyword()); ok {
			return false // a typo
		}
		d.WarnSkipf(s.Pos, "obsolete", s.Keyword(), "use: group { "+s.Keyword()+" }",
			"%q is outside a group block; keepalived no longer accepts this 0.x syntax", lex.Shorten(s.Keyword()))
		d.group.Members = append(d.group.Members, Value[string]{V: s.Keyword(), Set: true, Pos: s.Pos})
		return true
	}
	return false
}

// oldPeers reads the addresses of vrrp_unicast_peer. Ignoring them would switch to multicast.
func oldPeers(d *decoder, s *syntax.Stmt) {
	for _, w := range s.Words[1:] {
		a, err := netip.ParseAddr(w.Text)
		if err != nil {
			d.bad(w, s.Keyword(), "use an IP address", fmt.Errorf("%q is not an IP address", lex.Shorten(w.Text)))
			continue
		}
		d.inst.UnicastPeers = append(d.inst.UnicastPeers, Peer{Addr: a, MaxTTL: Value[int]{V: 255},
			Pos: w.Pos})
	}
}

// checkVersion reports a keyword that is deprecated, or newer than the keepalived of Debian 12.
func (d *decoder) checkVersion(k *schema.Keyword, at Pos) {
	if d.renamed || strings.HasPrefix(k.Block, "vrrp_script.") { // keepalived has no such block
		return
	}
	switch k.In227 {
	case "deprecated":
		hint := "see keepalived.conf(5)"
		if m := k.Replacement(); m != "" {
			hint = "use: " + m
		}
		if !k.WarnsAsDeprecated() {
			d.Infof(at, "deprecated", k.Name, hint, "%s is deprecated", k.Name)
			return
		}
		d.Warnf(at, "deprecated", k.Name, hint, "%s is deprecated; keepalived also warns about it", k.Name)
	case "no":
		d.Infof(at, "newer-keyword", k.Name, "", "keepalived 2.2.7 does not support %q; 2.4 does", k.Name)
	}
}

func lowerFirst(s string) string {
	if len(s) > 1 && s[1] >= 'A' && s[1] <= 'Z' {
		return s // an abbreviation
	}
	return strings.ToLower(s[:min(1, len(s))]) + s[min(1, len(s)):]
}

// includeCheck reads include_check [[+-]NAME...], which makes include stricter in what follows.
func includeCheck(d *decoder, s *syntax.Stmt) {
	if len(s.Words) == 1 {
		d.includeCheck = syntax.IncludeCheck{Read: true, Match: true, Wildcard: true, Brace: true}
		return
	}
	for _, w := range s.Words[1:] {
		name, on := strings.TrimPrefix(strings.TrimPrefix(w.Text, "+"), "-"), !strings.HasPrefix(w.Text, "-")
		switch name {
		case "read":
			d.includeCheck.Read = on
		case "match":
			d.includeCheck.Match = on
		case "wildcard_match":
			d.includeCheck.Wildcard = on
		case "brace_match":
			d.includeCheck.Brace = on
		case "readable":
			d.unusable(syntax.Word{Text: name, Pos: w.Pos}, "include_check", "use \"read\" instead",
				fmt.Errorf("does not accept %q, although keepalived's manual lists it", name))
		default:
			d.oneOf(syntax.Word{Text: name, Pos: w.Pos}, "include_check", "read", "match", "wildcard_match",
				"brace_match")
		}
	}
}

// didYouMean returns a hint with the name that word is probably a typo of, or else the fallback.
func didYouMean(word string, names []string, fallback string) string {
	if n, ok := schema.Nearest(word, names); ok {
		return "did you mean " + n + "?"
	}
	return fallback
}

// generic validates a statement whose keyword has no rule, and adds it to Config.Settings.
func (d *decoder) generic(s *syntax.Stmt) {
	k := s.Def
	if !d.checkBraces(s, k.IsBlock()) {
		return
	}
	set := Setting{Block: k.Block, Owner: d.owner, Keyword: k.Name, Pos: s.Pos}
	ok := true
	if k.IsBlock() { // linkbeat_interfaces
		for _, item := range s.Children {
			d.startEntry(item)
			if d.ifname(item.Words[0], k.Name) &&
				(len(item.Words) < 2 || d.oneOf(item.Words[1], k.Name, "MII", "ETHTOOL", "IOCTL")) {
				set.Items = append(set.Items, Setting{Block: k.Body.Path, Owner: d.owner,
					Keyword: item.Words[0].Text, Values: syntax.Texts(item.Words[1:]), Pos: item.Pos})
			}
		}
	} else {
		var used int
		if used, ok = d.statementValue(s); ok && len(s.Words) > used+1 {
			d.surplus(s, used+1)
		}
		set.Values = syntax.Texts(s.Words[1:])
	}
	d.Mark()
	if ok {
		d.cfg.Settings = append(d.cfg.Settings, set)
	}
	d.reportFeature(k, s.Pos)
}

// statementValue validates the values of a statement, and returns how many of them it uses.
func (d *decoder) statementValue(s *syntax.Stmt) (used int, ok bool) {
	v, words := schema.ParseSpec(s.Def.Value), s.Words[1:]
	switch {
	case v.Name == "flag", v.Optional && len(words) == 0:
		return 0, true
	case v.Name == "bool":
		_, _, ok := d.boolArg(s)
		return 1, ok
	case len(words) == 0:
		d.arg(s, 1, v.Noun())
		return 0, false
	case v.Name != "words" && v.Name != "ints":
		words = words[:1]
	}
	return len(words), !slices.ContainsFunc(words, func(w syntax.Word) bool { return !d.wordValue(v, s.Def.Name, w) })
}

// wordValue validates one word.
func (d *decoder) wordValue(v schema.Spec, kw string, w syntax.Word) bool {
	bad := func(hint string, format string, args ...any) bool {
		d.bad(w, kw, hint, fmt.Errorf(format, args...))
		return false
	}
	switch name, _, _ := strings.Cut(v.Name, "/"); name {
	case "int", "ints":
		lo, hi := v.Bounds()
		return d.number(w, kw, "", lo, hi).Set
	case "secs":
		places, lo, hi := v.TimeBounds()
		if _, err := lex.ParseSeconds(w.Text, places, lo, hi); err != nil {
			d.bad(w, kw, fmt.Sprintf("use a number of seconds from %s to %s", v.Param(0), v.Param(1)), err)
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
		return slices.ContainsFunc(v.Params, func(p string) bool { return strings.EqualFold(p, w.Text) }) ||
			d.oneOf(w, kw, v.Params...)
	case "ip":
		_, err := netip.ParseAddr(w.Text)
		if err != nil {
			return bad("use an IPv4 or IPv6 address", "%q is not an IP address", lex.Shorten(w.Text))
		}
	case "mcast", "mcast4", "mcast6":
		a, err := netip.ParseAddr(w.Text)
		if err != nil || !a.IsMulticast() || (name == "mcast4" && !a.Is4()) ||
			(name == "mcast6" && !a.Is6()) {
			return bad("use a multicast address such as 224.0.0.18 or ff02::12",
				"%q is not a multicast address of the required address family", lex.Shorten(w.Text))
		}
	case "ifname":
		return d.ifname(w, kw)
	case "path":
		if !strings.HasPrefix(w.Text, "/") {
			d.Warnf(w.Pos, "relative-path", kw, "use an absolute path",
				"%s %q is a relative path, so it depends on the daemon's working directory", kw, lex.Shorten(w.Text))
		}
	case "bufs":
		if !strings.EqualFold(w.Text, "MTU") && !strings.EqualFold(w.Text, "ADVERT") {
			if _, err := lex.ParseInt(w.Text, 0, maxInt); err != nil {
				return bad(`use "MTU", "ADVERT" or a number of bytes`, "does not accept %q",
					lex.Shorten(w.Text))
			}
		}
	case "hex", "hexx":
		digits := strings.TrimPrefix(w.Text, "0x")
		allowed := "0123456789abcdefABCDEF"
		if name == "hexx" {
			allowed, digits = allowed+"xX", w.Text
		}
		if strings.Trim(digits, allowed) != "" {
			return bad("use pairs of hexadecimal digits", "%q is not hexadecimal", lex.Shorten(w.Text))
		}
	case "md5":
		if len(w.Text) != 32 || strings.Trim(w.Text, "0123456789abcdefABCDEF") != "" {
			return bad("use the 32 hexadecimal digits that genhash prints", "%q is not an MD5 digest",
				lex.Shorten(w.Text))
		}
	case "domain":
		name := strings.TrimSuffix(w.Text, ".")
		if name != "" && (strings.Contains(name, "..") || strings.HasPrefix(name, ".") || len(name) > 253) {
			return bad("use a name such as example.com", "%q is not a domain name", lex.Shorten(w.Text))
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
	d.unusable(w, kw, fmt.Sprintf("use a number of milliseconds from %s to %s", v.Param(0), v.Param(1)), err)
	return false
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
		d.bad(w, kw, "use codes from 100 to 599, or ranges such as 200-299", err)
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
			d.bad(words[i], kw, "valid options are "+strings.Join(names, ", "),
				fmt.Errorf("has no option %q", lex.Shorten(words[i].Text)))
			return false
		}
		if i+1 == len(words) {
			d.Errorf(words[i].Pos, "missing-value", kw, "use: "+words[i].Text+" "+k.Args,
				"%s needs a value", words[i].Text)
			return false
		}
		if !d.wordValue(schema.ParseSpec(k.Value), kw+" "+k.Name, words[i+1]) {
			return false
		}
	}
	return true
}

// linkDelays reads IF DOWN [UP].
func (d *decoder) linkDelays(kw string, item *syntax.Stmt) bool {
	if !d.ifname(item.Words[0], kw) {
		return false
	}
	if len(item.Words) < 2 {
		d.Errorf(item.Pos, "missing-value", kw, "syntax: INTERFACE DOWN [UP], in seconds",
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
