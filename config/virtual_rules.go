package config

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// firstPreference is what the first rule of a family without preference gets (keepalived 2.2.7,
// measured).
const firstPreference = 16384

// ruleLine reads the selectors and the action of a policy rule.
func (d *decoder) ruleLine(item *syntax.Stmt, kw string) (Rule, bool) {
	l := &lineWords{d: d, kw: kw, words: item.Words}
	r := Rule{Preference: -1, Text: joined(item.Words), Pos: item.Pos}
	actions := schema.ParseSpec(d.schema.ByPath[ruleLine].Keywords["(type)"].Value).Params
	six := strings.Contains(r.Text, "inet6") || strings.Contains(r.Text, "::")
	var goTo syntax.Word
	chosen := ""
	choose := func(w syntax.Word) bool { // a rule has one action
		if chosen != "" {
			d.Errorf(w.Pos, "bad-value", kw, "use one action per rule",
				"cannot add the action %q: the rule already has the action %q", w.Text, chosen)
			return false
		}
		chosen = w.Text
		return true
	}
	for l.more() {
		w := l.words[l.i]
		l.i++
		k := d.schema.Option(ruleLine, w.Text)
		if k == nil {
			if !slices.Contains(actions, w.Text) {
				return r, l.unknown(w, ruleLine)
			}
			if !choose(w) {
				return r, false
			}
			r.Action = w.Text
			continue
		}
		ok := true
		switch w.Text {
		case "not":
			r.Not = true
		case "no_track":
			r.NoTrack = true
		case "nop", "l3mdev":
			ok = choose(w)
			r.Action = w.Text
		case "type":
			var x syntax.Word
			if x, ok = l.value(w); ok {
				ok = d.oneOf(x, kw+" type", actions...) && choose(w)
				r.Action = x.Text
			}
		case "from", "to":
			var x syntax.Word
			if x, ok = l.value(w); !ok {
				break
			}
			var p netip.Prefix
			if p, ok = l.dest(x, six); w.Text == "from" {
				r.From = p
			} else {
				r.To = p
			}
		default:
			at := l.i
			var o Option
			if o, ok = l.option(k, w); !ok {
				break
			}
			switch w.Text {
			case "track_group":
				d.reportFeature(k, w.Pos)
				r.Options = append(r.Options, o)
			case "table", "lookup":
				ok = choose(w)
				if r.Table = o.Value; o.Value == "0" {
					d.unusable(l.words[at], kw, "use the number or the name of a table",
						fmt.Errorf("table cannot be 0"))
					ok = false
				}
			case "preference", "order", "priority":
				r.Preference, _ = lex.ParseInt(o.Value, 0, 1<<32)
			case "goto":
				ok = choose(w)
				r.Action, goTo = "goto "+o.Value, l.words[at]
			default:
				r.Options = append(r.Options, o)
			}
		}
		if !ok {
			return r, false
		}
	}
	if r.Table == "" && r.Action == "" {
		d.Skipf(item.Pos, "missing-value", kw, "add: table NUMBER",
			"the rule has no table and no other action")
		return r, false
	}
	for _, o := range r.Options {
		v4 := (r.From.IsValid() && r.From.Addr().Is4()) || (r.To.IsValid() && r.To.Addr().Is4())
		v6 := (r.From.IsValid() && r.From.Addr().Is6()) || (r.To.IsValid() && r.To.Addr().Is6())
		if (o.Name == "inet6" && v4) || (o.Name == "inet" && v6) {
			d.Errorf(o.Pos, "mixed-families", kw, "remove: "+o.Name,
				"%s does not match the address family of the rule's \"from\" or \"to\"", o.Name)
			return r, false
		}
		if o.Name == "protocol" && !r.NoTrack && o.Value != "18" && o.Value != "keepalived" {
			d.Warnf(o.Pos, "untracked-route", kw, "remove \"protocol\", or add \"no_track\"",
				`keepalived ignores "protocol %s" unless the rule has "no_track"`, o.Value)
		}
	}
	if goTo.Text != "" {
		if n, _ := lex.ParseInt(goTo.Text, 0, 1<<32); r.Preference >= 0 && n <= r.Preference {
			d.unusable(goTo, kw, "use the preference of a later rule",
				fmt.Errorf(`"goto %d" must jump forward, to a preference number above `+
					`this rule's (%d)`, n, r.Preference))
			return r, false
		}
	}
	if r.Preference < 0 {
		n := &d.facts.rules4
		if r.Is6() {
			n = &d.facts.rules6
		}
		r.Preference = firstPreference - *n
		*n++
		d.Warnf(item.Pos, "missing-value", kw, "add: preference NUMBER",
			`the rule has no "preference", so it gets preference %d (automatic values count down from `+
				`%d); keepalived also warns about this`, r.Preference, firstPreference)
	}
	return r, true
}

// SameAs says whether r and s are one rule to the kernel.
func (r Rule) SameAs(s Rule) bool {
	return r.Key() == s.Key() || reflect.DeepEqual(r.kernel(), s.kernel())
}

func (r Rule) kernel() Rule {
	if !hasOption(r.Options, "protocol") {
		r.NoTrack = false
	}
	r.Text, r.Pos, r.Options = "", Pos{}, kernelOptions(r.Options)
	return r
}

// Is6 says in which family a rule is looked up: that of its addresses, else what it says, else
// IPv4.
func (r Rule) Is6() bool {
	for _, p := range []netip.Prefix{r.From, r.To} {
		if p.IsValid() {
			return p.Addr().Is6()
		}
	}
	return hasOption(r.Options, "inet6")
}

// Option returns what one of the synonyms was set to, and whether one was written.
func (r Rule) Option(names ...string) (string, bool) { return option(r.Options, names) }

// Interfaces are those that a rule names: iif and oif.
func (r Rule) Interfaces() (out []string) {
	for _, names := range [][]string{{"iif", "dev"}, {"oif"}} {
		if dev, ok := r.Option(names...); ok {
			out = append(out, dev)
		}
	}
	return out
}

// Key tells a rule from others: two with one key are the same to the kernel.
func (r Rule) Key() string {
	for w := range strings.FieldsSeq(r.Text) {
		if w == "preference" || w == "order" || w == "priority" {
			return r.Text
		}
	}
	return fmt.Sprintf("%s preference %d", r.Text, r.Preference)
}
