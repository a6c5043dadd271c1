package config

import (
	"fmt"
	"net/netip"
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
	if unseen != "" {
		what, hint = "%q %s: "+unseen, "retype the word with ordinary spaces around it"
		if strings.HasPrefix(kw, lex.ByteOrderMark) {
			hint = "joining files can leave one here; remove it: sed -i 's/^\\xEF\\xBB\\xBF//' FILE"
		}
	} else if paste.IsLineNumber(kw) && len(s.Words) > 1 {
		hint = diag.HintLineNumber
	} else if lex.IsForeignComment(kw) {
		hint = s.CommentHint(0)
		if s.IsBlock {
			hint += ", on each line of the block"
		}
	} else if path == "" && s.Scope.Lookup("vrrp_"+kw) != nil {
		hint = "did you mean vrrp_" + kw + "?"
	} else if n, rest, cut := cutKeyword(kw); cut && s.Scope.Lookup(n) != nil {
		for _, w := range s.Words[1:] {
			rest = strings.TrimSpace(rest + " " + w.Text)
		}
		hint = "write: " + lex.Shorten(strings.TrimSpace(n+" "+strings.TrimLeft(rest, "=: "))) +
			", with only spaces between the words"
	} else if n, ok := d.schema.Nearest(path, kw); ok {
		hint = "did you mean " + n + "?"
		if strings.EqualFold(n, kw) {
			hint += " keywords are case-sensitive"
		}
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
		// keepalived, measured: the } of an unknown block closes the block around it.
		if hint != "" && !strings.HasSuffix(hint, "?") {
			hint += ";"
		}
		hint = strings.TrimPrefix(hint+" keepalived would treat this block's } as the end of the "+path+
			" block and ignore what follows", " ")
	}
	d.Errorf(s.Pos, "unknown-keyword", kw, hint, "unknown block "+what, lex.Shorten(kw), schema.Where(path))
}

// cutKeyword splits a word as other notations write it: priority=100, priority: 100, nopreempt;
func cutKeyword(word string) (kw, rest string, ok bool) {
	i := strings.IndexAny(word, "=:;")
	if i < 1 {
		return word, "", false
	}
	return word[:i], word[i+1:], true
}

// meant is the keyword that an unknown one of a block was probably meant to be; empty when there is
// none or it is known.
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

// obsolete recognises a word of old files and says what to write. It reports whether s was one.
func (d *decoder) obsolete(s *syntax.Stmt) bool {
	path := s.Path()
	if o := schema.FindObsolete(path, s.Keyword()); o != nil {
		if o.Silent {
			return true
		}
		hint := "delete it"
		if o.Modern != "" {
			hint = "write: " + o.Modern
		}
		effect := "it has no effect"
		k := s.Scope.Lookup(o.ReadAs)
		if k != nil {
			effect = "it is read as " + o.ReadAs
		}
		d.Warnf(s.Pos, "obsolete", o.Word, hint, "%s %s; %s", o.Word, o.Why, effect)
		switch {
		case o.ReadAs == "unicast_peer": // a list block today
			oldPeers(d, s)
			return true
		case k == nil:
			return true
		}
		s.Words[0].Text, s.Def = o.ReadAs, k
		d.renamed = true // said above, whatever age the other word has
		d.statement(s)
		d.renamed = false
		return true
	}
	// Before 1.0 the members of a sync group stood directly in its block.
	if path == "vrrp_sync_group" && !s.IsBlock && len(s.Words) == 1 && d.group != nil {
		if _, ok := d.schema.Nearest(path, s.Keyword()); ok {
			return false // a slip of the pen
		}
		d.Warnf(s.Pos, "obsolete", s.Keyword(), "write: group { "+s.Keyword()+" }",
			"%q is a group member in keepalived 0.x syntax, which keepalived no longer accepts", lex.Shorten(s.Keyword()))
		d.group.Members = append(d.group.Members, Value[string]{V: s.Keyword(), Set: true, Pos: s.Pos})
		return true
	}
	return false
}

// oldPeers reads addresses that stand on the line itself. Left out, the instance would use
// multicast.
func oldPeers(d *decoder, s *syntax.Stmt) {
	for _, w := range s.Words[1:] {
		a, err := netip.ParseAddr(w.Text)
		if err != nil {
			d.bad(w, s.Keyword(), "write an IP address", fmt.Errorf("%q is not an IP address", lex.Shorten(w.Text)))
			continue
		}
		d.inst.UnicastPeers = append(d.inst.UnicastPeers, Peer{Addr: a, MaxTTL: Value[int]{V: 255},
			Pos: w.Pos})
	}
}

// checkVersion says that a keyword is deprecated, or newer than the keepalived of Debian 12.
func (d *decoder) checkVersion(k *schema.Keyword, at Pos) {
	if d.renamed {
		return
	}
	switch k.In227 {
	case "deprecated":
		hint := "see keepalived.conf(5)"
		if m := k.Replacement(); m != "" {
			hint = "write: " + m
		}
		if !k.WarnsAsDeprecated() {
			d.Infof(at, "deprecated", k.Name, hint, "%s is deprecated", k.Name)
			return
		}
		d.Warnf(at, "deprecated", k.Name, hint, "%s is deprecated; keepalived also warns about it", k.Name)
	case "no":
		d.Infof(at, "newer-keyword", k.Name, "", "keepalived 2.2.7 does not support %s; 2.4 does", k.Name)
	}
}

// reportFeature says that a statement asks for something that is not carried out.
func (d *decoder) reportFeature(k *schema.Keyword, at Pos) {
	if f := k.Feature; f != nil && !f.Done {
		d.unsupported(f, at, k.Name, "in keepalived: "+lowerFirst(k.Meaning))
	}
}

// need reports that kw asks for a feature which is not carried out.
func (d *decoder) need(name string, at Pos, kw, hint string) {
	d.unsupported(schema.FeatureNamed(name), at, kw, hint)
}

func (d *decoder) unsupported(f *schema.Feature, at Pos, kw, hint string) {
	if d.allowUnsupported {
		return
	}
	if f != nil && f.Once {
		d.Mark()
		if d.facts.told == nil {
			d.facts.told = map[*schema.Feature]bool{}
		}
		if d.facts.told[f] {
			return
		}
		d.facts.told[f] = true
	}
	if f != nil && f.Instead != "" {
		hint = strings.TrimSuffix(f.Instead+"; "+hint, "; ")
	}
	switch {
	case f == nil || f.Done:
	case f.Never:
		d.Warnf(at, "no-effect", kw, hint, "%s has no effect in quorate: %s", kw, f.Why)
	case f.Refuse:
		d.Errorf(at, "not-supported-yet", kw, hint, "%s is not supported yet: %s", kw, f.Why)
	default:
		d.Warnf(at, "no-effect-yet", kw, hint, "%s is accepted, but has no effect yet: %s", kw, f.Why)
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
			d.bad(syntax.Word{Text: name, Pos: w.Pos}, "include_check", "use \"read\" instead",
				fmt.Errorf("does not accept %q: keepalived's manual says \"readable\", but keepalived "+
					"expects \"read\"", name))
		default:
			d.oneOf(syntax.Word{Text: name, Pos: w.Pos}, "include_check", "read", "match", "wildcard_match",
				"brace_match")
		}
	}
}
