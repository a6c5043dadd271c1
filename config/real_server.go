package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

func realServerRules() []rule {
	const R = "virtual_server.real_server"
	kind := method(func(d *decoder) *Value[string] { return &d.rs.LBKind },
		func(d *decoder) **Tunnel { return &d.rs.Tunnel })
	return []rule{
		{block: "virtual_server", keyword: "real_server", args: 2, open: openRealServer},
		{block: R, keyword: "weight", args: 1, set: integer(0, maxInt, func(d *decoder) *Value[int] { return &d.rs.Weight })},
		{block: R, keyword: "lvs_method", args: anyWords, set: kind},
		{block: R, keyword: "lb_kind", args: anyWords, set: kind, note: note{Warning, "not-in-keepalived",
			"lb_kind in a real_server is supported by quorate, but not by keepalived", "use lvs_method"}},
		{block: R, keyword: "inhibit_on_failure", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.rs.InhibitOnFailure })},
		{block: R, keyword: "alpha", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.rs.Alpha })},
		{block: R, keyword: "connect_timeout", args: 1, set: connectTimeout(
			func(d *decoder) *Value[time.Duration] { return &d.rs.ConnectTimeout })},
		{block: R, keyword: "retry", args: 1, set: integer(1, maxUint32, func(d *decoder) *Value[int] { return &d.rs.Retry })},
		{block: R, keyword: "delay_before_retry", args: 1,
			set: duration(6, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.rs.DelayBeforeRetry })},
		{block: R, keyword: "delay_loop", args: 1, set: delayLoop(
			func(d *decoder) *Value[time.Duration] { return &d.rs.DelayLoop })},
		{block: R, keyword: "warmup", args: 1, set: duration(6, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.rs.Warmup })},
		{block: R, keyword: "smtp_alert", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.rs.SMTPAlert })},
		{block: R, keyword: "backup", note: ours("backup"), set: func(d *decoder, _ *syntax.Stmt) { d.rs.Backup = true }},
		{block: R, keyword: "uthreshold", args: 1, set: integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.rs.UThreshold })},
		{block: R, keyword: "lthreshold", args: 1, set: integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.rs.LThreshold })},
		{block: R, keyword: "notify_up", args: anyWords, set: command(func(d *decoder) **Command { return &d.rs.NotifyUp })},
		{block: R, keyword: "notify_down", args: anyWords, set: command(func(d *decoder) **Command { return &d.rs.NotifyDown })},
		{block: R, keyword: "virtualhost", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.rs.VirtualHost })},
	}
}

func openRealServer(d *decoder, s *syntax.Stmt) bool {
	kw := s.Keyword()
	w, ok := d.arg(s, 1, "address and a port")
	if !ok {
		return false
	}
	addr, ok := d.ip(w, kw)
	if !ok {
		return false
	}
	port, at := d.vs.Port.V, w.Pos // without a port the service's
	if len(s.Words) > 2 && s.Words[2].Text != "0" {
		if port, ok = d.port(s.Words[2], kw, 1); !ok {
			return false
		}
		at = s.Words[2].Pos
	}
	key := netip.AddrPortFrom(addr, uint16(port))
	for _, old := range d.vs.RealServers {
		if len(d.vs.RealServers) > 64 {
			break // see below
		}
		if old.Addr.V == addr && old.Port.V == port {
			return d.duplicateServer(w, key, old.Pos)
		}
	}
	if n := len(d.vs.RealServers); n >= 64 { // a map pays for itself here, and keeps a hostile file cheap
		if n == 64 {
			d.facts.servers = make(map[netip.AddrPort]Pos, 256)
			for _, old := range d.vs.RealServers {
				d.facts.servers[netip.AddrPortFrom(old.Addr.V, uint16(old.Port.V))] = old.Pos
			}
		}
		if at, ok := d.facts.servers[key]; ok {
			return d.duplicateServer(w, key, at)
		}
		d.facts.servers[key] = s.Pos
	}
	d.rs = d.newServer()
	d.rs.Pos = s.Pos
	d.rs.Addr = Value[netip.Addr]{V: addr, Set: true, Pos: w.Pos}
	d.rs.Port = Value[int]{V: port, Set: len(s.Words) > 2, Pos: at}
	d.vs.RealServers = append(d.vs.RealServers, d.rs)
	isCheck := func(child *syntax.Stmt) bool { return child.Def != nil && child.Def.IsBlock() }
	if !slices.ContainsFunc(s.Children, isCheck) {
		if d.facts.unchecked++; d.facts.unchecked == 1 {
			d.facts.uncheckedAt = s.Pos
		}
	}
	return true
}

func (d *decoder) duplicateServer(w syntax.Word, key netip.AddrPort, at Pos) bool {
	d.Skipf(w.Pos, "duplicate-name", "real_server",
		"merge the two blocks into one",
		"real_server %s %d is already listed at %s", key.Addr(), key.Port(), at)
	return false
}

// newServer makes the object of a real_server block, or takes one that Lint needs no more.
func (d *decoder) newServer() *RealServer {
	if list := d.vs.RealServers; d.noServices && len(list) < cap(list) {
		if old := list[:len(list)+1][len(list)]; old != nil {
			*old = RealServer{Checks: old.Checks[:0]}
			return old
		}
	}
	return fromSlab(&d.servers, 12)
}

// maxWeight is that of package ipvs: the kernel's netlink clients read weights back as 16 bits.
const maxWeight = 65535

// finishRealServer applies what the virtual server says, down to the checks
// (virtual_server, then real_server, then the check's own block).
func (d *decoder) finishRealServer(v *VirtualServer, r *RealServer) {
	inherit(&r.Weight, 1, v.Weight)
	if r.Weight.V > maxWeight {
		at := cmp.Or(r.Weight.Pos, v.Weight.Pos)
		d.Warnf(at, "weight-too-large", "weight",
			fmt.Sprintf("scale all weights down so that none exceeds %d", maxWeight),
			"weight %d is reduced to %d, the highest that IPVS reliably accepts", r.Weight.V, maxWeight)
		r.Weight.V = maxWeight
	}
	inherit(&r.LBKind, v.LBKind.V)
	inherit(&r.InhibitOnFailure, false, v.InhibitOnFailure)
	inherit(&r.Alpha, false, v.Alpha)
	inherit(&r.ConnectTimeout, v.ConnectTimeout.V)
	inherit(&r.Retry, 1, v.Retry)
	inherit(&r.VirtualHost, "", v.VirtualHost)
	inherit(&r.DelayBeforeRetry, time.Second, v.DelayBeforeRetry)
	inherit(&r.DelayLoop, v.DelayLoop.V)
	inherit(&r.Warmup, r.DelayLoop.V, v.Warmup)
	written := r.Port.V // as in keepalived, the checks keep this port
	if r.LBKind.V != "NAT" && r.Port.V != v.Port.V && v.Addr.Set {
		d.otherPort(r.Port, v, r.LBKind.V, "real_server")
		r.Port.V = v.Port.V
	}
	for _, k := range r.Checks {
		retry, pause := 1, time.Second
		switch k.Kind { // keepalived 2.2.7, documented per check
		case "HTTP_GET", "SSL_GET":
			pause = 3 * time.Second
		case "DNS_CHECK":
			retry, pause = 3, r.DelayLoop.V
		case "MISC_CHECK":
			retry = 0
		}
		inherit(&k.ConnectIP, r.Addr.V)
		inherit(&k.ConnectPort, cmp.Or(written, r.Port.V))
		inherit(&k.ConnectTimeout, r.ConnectTimeout.V)
		inherit(&k.Retry, retry, r.Retry, v.Retry)
		inherit(&k.DelayBeforeRetry, pause, r.DelayBeforeRetry, v.DelayBeforeRetry)
		inherit(&k.DelayLoop, r.DelayLoop.V)
		inherit(&k.Alpha, r.Alpha.V)
		inherit(&k.Warmup, k.DelayLoop.V, r.Warmup, v.Warmup)
		d.finishCheck(v, r, k)
	}
}

// otherPort: IPVS does not rewrite ports with DR and TUN; keepalived corrects it as well.
func (d *decoder) otherPort(port Value[int], v *VirtualServer, method, kw string) {
	d.Warnf(port.Pos, "adjusted", kw,
		"make the real servers listen on the virtual_server's port, or use NAT",
		"%s forwarding cannot change the destination port, so traffic goes to port %d (the "+
			"virtual_server's port) instead of %d", method, v.Port.V, port.V)
}

// checkDestinations warns about real servers of a service that differ only in a port that DR or TUN
// discards. They become one IPVS destination. keepalived 2.2.7 does the same, and removes that destination
// when either of them fails (measured).
func (d *decoder) checkDestinations(v *VirtualServer) {
	method := func(r *RealServer) string { return cmp.Or(r.LBKind.V, v.LBKind.V) }
	discards := func(r *RealServer) bool { return method(r) != "NAT" && r.Port.V != v.Port.V }
	if !slices.ContainsFunc(v.RealServers, discards) {
		return
	}
	seen := make(map[netip.AddrPort]*RealServer, len(v.RealServers))
	for _, r := range v.RealServers {
		to := netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V))
		if discards(r) {
			to = netip.AddrPortFrom(r.Addr.V, uint16(v.Port.V))
		}
		first := seen[to]
		if first == nil {
			seen[to] = r
			continue
		}
		kind := method(r)
		if !discards(r) {
			kind = method(first)
		}
		d.Warnf(r.Pos, "same-destination", "real_server",
			"keep one of the two blocks, give each server its own IP address, or use NAT for both",
			"real_server %s and real_server %s differ only in the port, which %s forwarding cannot change. "+
				"IPVS gets one server for both, so traffic is not balanced between them", first, r, kind)
	}
}

// fromSlab returns a new value. They are allocated n at a time: a large file has tens of thousands
// of them. Choose n so that the slab almost fills a size class of the allocator.
func fromSlab[T any](slab *[]T, n int) *T {
	if len(*slab) == 0 {
		*slab = make([]T, n)
		clear(*slab) // a new page that is read before it is written faults twice
	}
	v := &(*slab)[0]
	*slab = (*slab)[1:]
	return v
}

func urlRules() []rule {
	return []rule{
		{keyword: "path", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			text("path", func(d *decoder) *Value[string] { return &d.url.Path })(d, s)
			d.maskedPart(d.url.Path.Pos, "path", d.url.Path.V)
		}},
		{keyword: "digest", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			if w, ok := d.arg(s, 1, "digest"); ok && d.wordValue(schema.Spec{Name: "md5"}, "digest", w) {
				put(d, s, &d.url.Digest, w.Text, w.Pos)
			}
		}},
		{keyword: "status_code", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
			if _, ok := d.arg(s, 1, "status code"); !ok {
				return
			}
			for _, w := range s.Words[1:] {
				if lo, hi, ok := d.statusRange(w, "status_code"); ok {
					d.url.Codes = append(d.url.Codes, [2]int{lo, hi})
				}
			}
		}},
		{keyword: "virtualhost", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.url.VirtualHost })},
		{keyword: "regex", args: anyWords, set: regex},
		{keyword: "regex_no_match", set: func(d *decoder, _ *syntax.Stmt) { d.url.NoMatch = true }},
		{keyword: "regex_options", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
			if _, ok := d.arg(s, 1, "option"); ok {
				d.url.Options = append(d.url.Options, syntax.Texts(s.Words[1:])...)
			}
		}},
		{keyword: "regex_min_offset", args: 1, set: integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.url.MinOffset })},
		{keyword: "regex_max_offset", args: 1, set: integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.url.MaxOffset })},
		{keyword: "regex_stack", args: 2, set: func(d *decoder, s *syntax.Stmt) {
			if _, ok := d.arg(s, 2, "second number"); !ok {
				return
			}
			for _, w := range s.Words[1:] {
				if !d.wordValue(schema.Spec{Name: "int", Params: []string{"1", "2147483647"}}, "regex_stack", w) {
					return
				}
			}
			d.url.Stack = syntax.Texts(s.Words[1:])
		}},
	}
}

func openURL(d *decoder, s *syntax.Stmt) bool {
	d.url = &URL{Pos: s.Pos}
	d.check.HTTP.URLs = append(d.check.HTTP.URLs, d.url)
	return true
}

func closeURL(d *decoder, s *syntax.Stmt) {
	if !d.url.Path.Set {
		if s.Has("path") {
			return // already reported there
		}
		d.Skipf(s.Pos, "missing-keyword", "path", "add: path /", "the url block has no \"path\" line")
	}
	if !d.url.Regex.Set && (d.url.NoMatch || len(d.url.Options) > 0 || d.url.MinOffset.Set ||
		d.url.MaxOffset.Set) {
		d.Warnf(s.Pos, "ignored", "regex", "add: regex PATTERN",
			"the url block has regex options, but no regex line")
	}
}

// regex reads a pattern in quotes; only what can be judged without PCRE is.
func regex(d *decoder, s *syntax.Stmt) {
	parts, open := lex.SplitQuoted(s.Rest.Text, true)
	if open {
		if strings.Count(s.Rest.Text, `"`)%2 == 0 {
			d.Errorf(s.Pos, "unmatched-quote", "regex", "close the quote on the same line",
				"the quote is never closed")
		}
		return
	}
	if len(parts) == 0 {
		d.arg(s, len(s.Words), "pattern")
		return
	}
	at := s.Rest.PosAt(parts[0].Offset)
	if p := parts[0].Text; unbalanced(p) {
		d.Errorf(at, "bad-value", "regex", "close it, or use \\\\( for a literal parenthesis",
			"regex %q: a parenthesis or bracket is never closed", lex.Shorten(syntax.Literal(p)))
		return
	}
	put(d, s, &d.url.Regex, syntax.Literal(parts[0].Text), at)
}

// unbalanced reports a group or a class of a regular expression that is never closed.
func unbalanced(p string) bool {
	depth, class := 0, false
	for i := 0; i < len(p); i++ {
		switch ch := p[i]; {
		case ch == '\\':
			i++
		case class:
			class = ch != ']' || p[i-1] == '['
		case ch == '[':
			class = true
		case ch == '(':
			depth++
		case ch == ')':
			if depth--; depth < 0 {
				return true
			}
		}
	}
	return depth != 0 || class
}

// httpHeader reads a line of the requests (RFC 9110 5): NAME VALUE, or NAME: VALUE.
func httpHeader(d *decoder, s *syntax.Stmt) {
	line := strings.Join(syntax.Texts(s.Words[1:]), " ")
	end := strings.IndexAny(line, ": ")
	if end < 0 {
		d.Errorf(s.Pos, "missing-value", "http_header", "syntax: http_header NAME VALUE",
			"http_header needs a name and a value")
		return
	}
	name, value, at := line[:end], strings.TrimLeft(line[end:], ": "), s.Words[1].Pos
	bad := func(hint, format string, args ...any) {
		d.Errorf(at, "bad-value", "http_header", hint, format, args...)
	}
	switch strings.ToLower(name) {
	case "host":
		bad("use: virtualhost "+value, "http_header cannot set the Host header")
		return
	case "connection", "content-length", "transfer-encoding":
		bad("delete the line", "http_header cannot set the %s header, which is managed by the check itself", name)
		return
	}
	const signs = "!#$%&'*+-.^_`|~" // RFC 9110 5.6.2
	odd := func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) &&
			!strings.ContainsRune(signs, r)
	}
	switch {
	case name == "" || strings.ContainsFunc(name, odd):
		bad("use letters, digits and -, such as X-Forwarded-Proto", "%q is not a valid header name",
			lex.Shorten(name))
	case strings.ContainsFunc(value, unicode.IsControl):
		bad("remove the control character", "the value of %s has a control character", name)
	case strings.HasPrefix(value, Stars) && isMask(value):
		d.masked(at, "http_header")
	default:
		d.check.Headers = append(d.check.Headers, Header{name, value})
	}
}
