package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

func staticRules() []rule {
	return []rule{
		{block: "", keyword: "static_ipaddress",
			each: listOf((*decoder).addressLine, "static_ipaddress", func(d *decoder) *[]Address { return &d.cfg.StaticAddresses })},
		{block: "", keyword: "static_routes",
			each: listOf((*decoder).routeLine, "static_routes", func(d *decoder) *[]Route { return &d.cfg.StaticRoutes })},
		{block: "", keyword: "static_rules",
			each: listOf((*decoder).ruleLine, "static_rules", func(d *decoder) *[]Rule { return &d.cfg.StaticRules })},
	}
}

const (
	routeLine = "(route line)"
	ruleLine  = "(rule line)"
)

// listOf returns the setter of a list block, which appends each entry that decode accepts.
func listOf[T any](decode func(*decoder, *syntax.Stmt, string) (T, bool), kw string, list func(*decoder) *[]T) setter {
	return func(d *decoder, item *syntax.Stmt) {
		if v, ok := decode(d, item, kw); ok {
			*list(d) = appendDoubling(*list(d), v)
		}
	}
}

// appendDoubling is append for large elements. That grows a long list by a quarter at a time, and so
// copies each element five times.
func appendDoubling[T any](list []T, v T) []T {
	if len(list) == cap(list) {
		list = slices.Grow(list, len(list))
	}
	return append(list, v)
}

func joined(words []syntax.Word) string { return strings.Join(syntax.Texts(words), " ") }

// lineWords takes the words of a route or rule one by one.
type lineWords struct {
	d     *decoder
	kw    string
	words []syntax.Word
	i     int
}

func (l *lineWords) more() bool { return l.i < len(l.words) }

func (l *lineWords) peek() string {
	if l.more() {
		return l.words[l.i].Text
	}
	return ""
}

func (l *lineWords) value(opt syntax.Word) (syntax.Word, bool) {
	if !l.more() {
		l.d.Exitf(opt.Pos, "missing-value", l.kw, "add a value after "+opt.Text, "%s needs a value",
			opt.Text)
		return syntax.Word{}, false
	}
	l.i++
	return l.words[l.i-1], true
}

// dest reads a prefix; 0.0.0.0/0 or ::/0 for default, any and all.
func (l *lineWords) dest(w syntax.Word, six bool) (netip.Prefix, bool) {
	switch w.Text {
	case "default", "any", "all":
		if six {
			return netip.PrefixFrom(netip.IPv6Unspecified(), 0), true
		}
		return netip.PrefixFrom(netip.IPv4Unspecified(), 0), true
	case "default6":
		l.d.Warnf(w.Pos, "deprecated", l.kw, "use: inet6 default", "default6 is deprecated")
		return netip.PrefixFrom(netip.IPv6Unspecified(), 0), true
	}
	host, _, _ := strings.Cut(w.Text, "/")
	a, err := netip.ParseAddr(host)
	if err != nil || a.Zone() != "" {
		l.d.bad(w, l.kw, "use a network such as 10.0.0.0/8",
			fmt.Errorf("%q is not a network", lex.Shorten(w.Text)))
		return netip.Prefix{}, false
	}
	p, ok := l.d.withLength(a, w, l.kw)
	if !ok {
		return p, false
	}
	if p.Masked() != p {
		l.d.Warnf(w.Pos, "host-bits", l.kw, "write "+p.Masked().String(),
			"%s has host bits set, which the kernel clears or rejects", p)
	}
	return p, true
}

func (l *lineWords) ip(opt, w syntax.Word) (netip.Addr, bool) {
	a, err := netip.ParseAddr(w.Text)
	if err != nil {
		l.d.bad(w, l.kw, "use an IP address", fmt.Errorf("%s %q is not an IP address", opt.Text,
			lex.Shorten(w.Text)))
	}
	return a, err == nil
}

// option reads the value of an option that has no field, by its row in values.tsv.
func (l *lineWords) option(k *schema.Keyword, w syntax.Word) (Option, bool) {
	v := schema.ParseSpec(k.Value)
	o := Option{Name: w.Text, Pos: w.Pos}
	switch v.Name {
	case "flag":
		return o, true
	case "rest", "nexthop":
		o.Value = joined(l.words[l.i:])
		l.i = len(l.words)
		if o.Value == "" {
			_, ok := l.value(w)
			return o, ok
		}
		return o, true
	case "lockint", "locktime":
		lock := ""
		if l.peek() == "lock" {
			l.i++
			lock = "lock "
		}
		x, ok := l.value(w)
		if !ok {
			return o, false
		}
		o.Value = lock + x.Text
		if v.Name == "lockint" {
			return o, l.d.wordValue(schema.Spec{Name: "int", Params: v.Params}, l.kw+" "+w.Text, x)
		}
		if digits := strings.TrimRight(x.Text, "nmus."); digits == "" ||
			strings.Trim(digits, "0123456789.") != "" {
			l.d.unusable(x, l.kw, "use a time such as 20ms", fmt.Errorf("%s %q is not a time", w.Text,
				lex.Shorten(x.Text)))
			return o, false
		}
		return o, true
	}
	x, ok := l.value(w)
	if !ok {
		return o, false
	}
	o.Value = x.Text
	switch v.Name {
	case "dest":
		_, ok = l.dest(x, false)
	case "mark":
		mark, mask, _ := strings.Cut(x.Text, "/")
		if !isMark(mark) || (mask != "" && !isMark(mask)) {
			l.d.unusable(x, l.kw, "use a number, or NUMBER/MASK", fmt.Errorf(
				"%s %q is not a firewall mark", w.Text,
				lex.Shorten(x.Text)))
			return o, false
		}
	case "ports", "range":
		most := int64(65535)
		a, b, isRange := strings.Cut(x.Text, "-")
		if v.Name == "range" {
			most = maxUint32
		} else if !isRange {
			b = a
		}
		lo, err1 := lex.ParseInt(a, 0, most)
		hi, err2 := lex.ParseInt(b, 0, most)
		if err1 != nil || err2 != nil || lo > hi {
			l.d.unusable(x, l.kw, "use FIRST-LAST", fmt.Errorf("%s %q is not a range", w.Text, lex.Shorten(x.Text)))
			return o, false
		}
	default:
		ok = l.d.wordValue(v, l.kw+" "+w.Text, x)
	}
	return o, ok
}

func isMark(s string) bool {
	digits := strings.TrimPrefix(strings.ToLower(s), "0x")
	if digits == strings.ToLower(s) {
		return digits != "" && strings.Trim(digits, "0123456789") == ""
	}
	return digits != "" && len(digits) <= 8 && strings.Trim(digits, "0123456789abcdef") == ""
}

func (l *lineWords) unknown(w syntax.Word, place string) bool {
	hint := "see ip-route(8) for the route syntax"
	if place == ruleLine {
		hint = "see ip-rule(8) for the rule syntax"
	}
	if n, ok := l.d.schema.Nearest(place, w.Text); ok {
		hint = "did you mean " + n + "?"
	}
	if _, err := netip.ParsePrefix(w.Text); place != ruleLine && (err == nil || lex.IsAddr(w.Text)) {
		// keepalived takes it for the destination, in place of the first.
		l.d.Errorf(w.Pos, "unknown-option", l.kw, `for a gateway, write "via" before the address`,
			"the route has a second destination, %q", lex.Shorten(w.Text))
		return false
	}
	l.d.Skipf(w.Pos, "unknown-option", l.kw, hint, "unknown option %q", lex.Shorten(w.Text))
	return false
}

// routeLine reads [TYPE] [to] DEST OPTIONS; the order of the options is free.
func (d *decoder) routeLine(item *syntax.Stmt, kw string) (Route, bool) {
	l := &lineWords{d: d, kw: kw, words: item.Words}
	r := Route{Type: "unicast", Text: joined(item.Words), Pos: item.Pos}
	types := schema.ParseSpec(d.schema.ByPath[routeLine].Keywords["(type)"].Value).Params
	six := strings.Contains(r.Text, "inet6") || strings.Contains(r.Text, "::")
	haveDest := false
	var other netip.Addr // of "via GATEWAY or OTHER", which is a route with two legs
	for l.more() {
		w := l.words[l.i]
		l.i++
		ok := true
		switch k := d.schema.Option(routeLine, w.Text); {
		case !haveDest && slices.Contains(types, w.Text):
			r.Type = w.Text
		case w.Text == "to" || (k == nil && !haveDest):
			if w.Text == "to" {
				if w, ok = l.value(w); !ok {
					return r, false
				}
			}
			haveDest = true
			r.Dest, ok = l.dest(w, six)
		case k == nil:
			ok = l.unknown(w, routeLine)
		case w.Text == "via" || w.Text == "gw" || w.Text == "or":
			if w.Text == "via" && (l.peek() == "inet" || l.peek() == "inet6") {
				l.i++
			}
			if k.In227 == "deprecated" {
				d.Warnf(w.Pos, "deprecated", kw,
					"use \"via\"; for several gateways, write \"nexthop via GATEWAY\" for each",
					"%q is deprecated; keepalived also warns about it", w.Text)
			}
			var x syntax.Word
			if x, ok = l.value(w); ok {
				var a netip.Addr
				switch a, ok = l.ip(w, x); {
				case w.Text != "or":
					r.Via = a
				case other.IsValid():
					d.Warnf(w.Pos, "duplicate-keyword", kw, `use "nexthop via GATEWAY" for each gateway`,
						`the route has more than one "or GATEWAY"; this one is ignored, as in keepalived`)
				default:
					other = a
				}
			}
		case w.Text == "src":
			var x syntax.Word
			if x, ok = l.value(w); ok {
				r.Src, ok = l.ip(w, x)
			}
		case w.Text == "no_track":
			r.NoTrack = true
		case w.Text == "encap":
			r.Encap, ok = l.encap(w)
		default:
			var o Option
			if o, ok = l.option(k, w); !ok {
				break
			}
			d.reportFeature(k, w.Pos)
			switch w.Text {
			case "nexthop":
				ok = l.nexthops(&r, o, six)
			case "dev", "oif":
				r.Dev = o.Value
			case "table":
				r.Table = o.Value
			case "metric", "priority", "preference":
				r.Metric, _ = lex.ParseInt(o.Value, 0, 1<<32)
			case "as":
				d.Errorf(w.Pos, "bad-value", kw, "remove the as option",
					"cannot use the option \"as\": the kernel no longer supports NAT routes")
				ok = false
			default:
				r.Options = append(r.Options, o)
			}
		}
		if !ok {
			return r, false
		}
	}
	if !haveDest {
		d.Errorf(item.Pos, "missing-value", kw, "syntax: NETWORK/LENGTH via GATEWAY dev INTERFACE",
			"the route has no destination")
		return r, false
	}
	if !d.routeFamily(&r, kw) {
		return r, false
	}
	if r.Dev == "" && !r.NoTrack && r.Type == "unicast" && len(r.Nexthops) == 0 {
		d.Warnf(item.Pos, "untracked-route", kw, "add \"dev INTERFACE\" or \"no_track\"",
			`the route has no "dev", so keepalived 2.2.7 would warn that it cannot track the route`)
	}
	switch {
	case !other.IsValid():
	case r.Via.IsValid():
		r.Nexthops = append(r.Nexthops, Nexthop{Via: r.Via, Dev: r.Dev, Weight: 1},
			Nexthop{Via: other, Dev: r.Dev, Weight: 1})
	default:
		r.Via = other
	}
	return r, true
}

// routeFamily judges what only one of the families has.
func (d *decoder) routeFamily(r *Route, kw string) bool {
	six := r.Dest.Addr().Is6()
	for _, o := range r.Options {
		switch {
		case o.Name == "inet6" && !six, o.Name == "inet" && six:
			d.Errorf(o.Pos, "mixed-families", kw, "remove: "+o.Name, "%s cannot be combined with %s", o.Name,
				r.Dest)
			return false
		case !six && (o.Name == "from" || o.Name == "expires" || o.Name == "pref"):
			d.Errorf(o.Pos, "mixed-families", kw, "remove: "+o.Name, "%s is valid only for IPv6 routes",
				o.Name)
			return false
		case o.Name == "protocol" && !r.NoTrack && o.Value != "18" && o.Value != "keepalived":
			d.Warnf(o.Pos, "untracked-route", kw, "remove \"protocol\", or add \"no_track\"",
				`keepalived ignores "protocol %s" unless the route has "no_track"`, o.Value)
		}
	}
	for _, a := range []netip.Addr{r.Via, r.Src} {
		if a.IsValid() && a.Is6() != six && !strings.Contains(r.Text, "via inet") {
			d.Skipf(r.Pos, "mixed-families", kw, "use addresses of one family",
				"%s does not match the address family of %s", a, r.Dest)
			return false
		}
	}
	return true
}

func hasOption(list []Option, name string) bool {
	return slices.ContainsFunc(list, func(o Option) bool { return o.Name == name })
}

// SameAs says whether r and s are one route to the kernel.
func (r Route) SameAs(s Route) bool {
	return r.Text == s.Text || reflect.DeepEqual(r.kernel(), s.kernel())
}

func (r Route) kernel() Route {
	if !hasOption(r.Options, "protocol") {
		r.NoTrack = false // or it decides whether the protocol counts
	}
	r.Text, r.Pos, r.Options = "", Pos{}, kernelOptions(r.Options)
	return r
}

// kernelOptions are sorted, without those that only keepalived knows.
func kernelOptions(list []Option) []Option {
	var out []Option
	for _, o := range list {
		if o.Name != "track_group" && o.Name != "inet" && o.Name != "inet6" {
			out = append(out, Option{Name: o.Name, Value: o.Value})
		}
	}
	slices.SortFunc(out, func(a, b Option) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Value, b.Value))
	})
	return out
}
