package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

// Nexthop is one leg of a route with several: via IP [dev IF] [weight N] [onlink] [encap E] [realms
// R].
type Nexthop struct {
	Via    netip.Addr // may be invalid: only Dev
	Dev    string
	Weight int // 1 to 256
	OnLink bool
	Realms string
	Encap  Encap
}

// nexthops reads everything behind the first nexthop of a line.
func (l *lineWords) nexthops(r *Route, o Option, six bool) bool {
	bad := func(hint, format string, args ...any) bool {
		l.d.Errorf(o.Pos, "bad-value", l.kw, hint, "nexthop: "+format, args...)
		return false
	}
	words := strings.Fields(o.Value)
	n := Nexthop{Weight: 1}
	end := func() bool {
		if !n.Via.IsValid() && n.Dev == "" {
			return bad("syntax: nexthop via GATEWAY dev INTERFACE", "a gateway or interface is required")
		}
		r.Nexthops = append(r.Nexthops, n)
		n = Nexthop{Weight: 1}
		return true
	}
	for k := 0; k < len(words); k++ {
		w := words[k]
		switch w {
		case "nexthop":
			if !end() {
				return false
			}
			continue
		case "onlink":
			n.OnLink = true
			continue
		case "inet", "inet6":
			continue
		case "via", "dev", "weight", "realms":
		case "encap":
			rest := &lineWords{d: l.d, kw: l.kw}
			for _, s := range words[k+1:] {
				rest.words = append(rest.words, syntax.Word{Text: s, Pos: o.Pos})
			}
			var ok bool
			if n.Encap, ok = rest.encap(syntax.Word{Text: w, Pos: o.Pos}); !ok {
				return false
			}
			k += rest.i
			continue
		default:
			return bad("valid options are via, dev, weight, onlink, encap, realms", "unknown option %q",
				lex.Shorten(w))
		}
		if k++; k == len(words) {
			return bad("use: "+w+" VALUE", "%s needs a value", w)
		}
		if w == "via" && (words[k] == "inet" || words[k] == "inet6") && k+1 < len(words) {
			k++
		}
		v := words[k]
		switch w {
		case "via":
			a, err := netip.ParseAddr(v)
			if err != nil || a.Zone() != "" {
				return bad("use an IP address", "%q is not an IP address", lex.Shorten(v))
			}
			if a.Is6() != six && r.Dest.IsValid() && a.Is6() != r.Dest.Addr().Is6() {
				return bad("use addresses of one family", "%s does not match the address family of %s", a, r.Dest)
			}
			n.Via = a
		case "dev":
			if !l.d.ifname(syntax.Word{Text: v, Pos: o.Pos}, l.kw) {
				return false
			}
			n.Dev = v
		case "weight":
			x, err := lex.ParseInt(v, 1, 256)
			if err != nil {
				return bad("use a number from 1 to 256", "weight %v", err)
			}
			n.Weight = int(x)
		case "realms":
			n.Realms = v
		}
	}
	return end()
}

func option(list []Option, names []string) (value string, ok bool) {
	for _, o := range list {
		if slices.Contains(names, o.Name) {
			value, ok = o.Value, true
		}
	}
	return value, ok
}

// Option returns what one of the synonyms was set to, and whether one was written.
func (r Route) Option(names ...string) (string, bool) { return option(r.Options, names) }

// Encap is how packets of a route, or of one leg of it, are packed (ip-route(8), encap).
type Encap struct {
	Type     string     `json:",omitempty"` // ip, ip6, mpls or ila; empty: not at all
	ID       uint64     `json:",omitempty"` // of ip and ip6
	Src, Dst netip.Addr // of ip and ip6; may be invalid
	TOS, TTL uint8      `json:",omitempty"` // tos and ttl of ip, tc and hoplimit of ip6, ttl of mpls
	Flags    uint16     `json:",omitempty"`
	Labels   []uint32   `json:",omitempty"` // of mpls, the outermost first
	Locator  uint64     `json:",omitempty"` // of ila
}

// encapWords are the options of ip and ip6.
var encapWords = map[string][]string{
	"ip":  {"id", "src", "dst", "tos", "dsfield", "ttl", "flags"},
	"ip6": {"id", "src", "dst", "tc", "hoplimit", "flags"},
}

// encap reads TYPE and what belongs to it; what follows is the route's again.
func (l *lineWords) encap(opt syntax.Word) (e Encap, ok bool) {
	bad := func(w syntax.Word, hint, format string, args ...any) (Encap, bool) {
		l.d.unusable(w, l.kw, hint, fmt.Errorf("encap: "+format, args...))
		return e, false
	}
	w, ok := l.value(opt)
	if !ok {
		return e, false
	}
	switch e.Type = w.Text; e.Type {
	case "mpls":
		if w, ok = l.value(w); !ok {
			return e, false
		}
		for s := range strings.SplitSeq(w.Text, "/") {
			n, err := lex.ParseInt(s, 0, 1<<20-1) // RFC 3032 2.1: 20 bits
			if err != nil {
				return bad(w, "use labels such as 100 or 100/200", "MPLS label %v", err)
			}
			if len(e.Labels) == maxLabels {
				return bad(w, "use fewer labels", "a route can have at most %d MPLS labels", maxLabels)
			}
			e.Labels = append(e.Labels, uint32(n))
		}
		if l.peek() == "ttl" {
			l.i++
			return e, l.encapNumber(w, "ttl", 255, func(n int64) { e.TTL = uint8(n) })
		}
		return e, true
	case "ila":
		if w, ok = l.value(w); !ok {
			return e, false
		}
		// Four groups, the upper half of an IPv6 address.
		a, err := netip.ParseAddr(w.Text + "::")
		if err != nil || strings.Count(w.Text, ":") != 3 {
			return bad(w, "use a locator such as 3333:0:0:1", "%q is not a locator", lex.Shorten(w.Text))
		}
		for _, b := range a.AsSlice()[:8] {
			e.Locator = e.Locator<<8 | uint64(b)
		}
		return e, true
	case "ip", "ip6":
	default:
		return bad(w, "use encap ip, ip6, mpls or ila", "unknown type %q", lex.Shorten(w.Text))
	}
	six := e.Type == "ip6"
	for l.more() && slices.Contains(encapWords[e.Type], l.peek()) {
		w = l.words[l.i]
		l.i++
		var ok bool
		switch w.Text {
		case "src", "dst":
			var x syntax.Word
			if x, ok = l.value(w); !ok {
				return e, false
			}
			a, err := netip.ParseAddr(x.Text)
			if err != nil || a.Is6() != six || a.Zone() != "" {
				return bad(x, "use the tunnel's address family",
					"%s %q is not a valid address for encap %s", w.Text, lex.Shorten(x.Text), e.Type)
			}
			if w.Text == "src" {
				e.Src = a
			} else {
				e.Dst = a
			}
		case "id":
			ok = l.encapNumber(w, "id", 1<<62, func(n int64) { e.ID = uint64(n) })
		case "flags":
			ok = l.encapNumber(w, "flags", 65535, func(n int64) { e.Flags = uint16(n) })
		case "ttl", "hoplimit":
			ok = l.encapNumber(w, w.Text, 255, func(n int64) { e.TTL = uint8(n) })
		default:
			ok = l.encapNumber(w, w.Text, 255, func(n int64) { e.TOS = uint8(n) })
		}
		if !ok {
			return e, false
		}
	}
	if !e.Dst.IsValid() && e.ID == 0 {
		return bad(w, "add: dst ADDRESS", `%s encapsulation needs "dst" or "id"`, e.Type)
	}
	return e, true
}

// maxLabels is the kernel's limit (MAX_NEW_LABELS).
const maxLabels = 30

func (l *lineWords) encapNumber(opt syntax.Word, what string, most int64, set func(int64)) bool {
	x, ok := l.value(opt)
	if !ok {
		return false
	}
	n, err := strconv.ParseUint(x.Text, 0, 63)
	if err != nil || n > uint64(most) {
		l.d.unusable(x, l.kw, fmt.Sprintf("use a number from 0 to %d", most),
			fmt.Errorf("encap: %s %q is not a number from 0 to %d", what, lex.Shorten(x.Text), most))
		return false
	}
	set(int64(n))
	return true
}
