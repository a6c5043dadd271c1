package config

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// checkKinds are the blocks that check a real server.
var checkKinds = []string{"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK", "DNS_CHECK", "MISC_CHECK",
	"PING_CHECK", "UDP_CHECK", "FILE_CHECK", "BFD_CHECK"}

// checkRules are the blocks that check a real server. Most of their keywords are the same
// everywhere; the schema says which block has which.
func checkRules() []rule {
	const R = "virtual_server.real_server"
	retry := integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.check.Retry })
	common := []rule{
		{keyword: "connect_ip", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &d.check.ConnectIP })},
		{keyword: "connect_port", args: 1, set: integer(1, 65535, func(d *decoder) *Value[int] { return &d.check.ConnectPort })},
		{keyword: "bindto", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &d.check.BindTo })},
		{keyword: "bind_port", args: 1, set: integer(1, 65535, func(d *decoder) *Value[int] { return &d.bind().Port })},
		{keyword: "bind_if", args: 1, set: interfaceName(func(d *decoder) *Value[string] { return &d.bind().Iface })},
		{keyword: "fwmark", args: 1, set: integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.bind().FWMark })},
		{keyword: "connect_timeout", args: 1, set: connectTimeout(
			func(d *decoder) *Value[time.Duration] { return &d.check.ConnectTimeout })},
		{keyword: "retry", args: 1, set: retry},
		{keyword: "delay_before_retry", args: 1,
			set: duration(6, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.check.DelayBeforeRetry })},
		{keyword: "delay_loop", args: 1, set: delayLoop(func(d *decoder) *Value[time.Duration] { return &d.check.DelayLoop })},
		{keyword: "warmup", args: 1, set: duration(6, 0, maxTimer, func(d *decoder) *Value[time.Duration] { return &d.check.Warmup })},
		{keyword: "alpha", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.check.Alpha })},
		{keyword: "log_all_failures", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.check.LogAllFailures })},
	}
	own := map[string][]rule{
		"HTTP_GET": {
			{keyword: "nb_get_retry", args: 1, set: retry},
			{keyword: "virtualhost", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.check.HTTP.VirtualHost })},
			{keyword: "http_protocol", args: 1,
				set: func(d *decoder, s *syntax.Stmt) {
					if len(s.Words) > 1 && s.Words[1].Text == "1.0c" { // keepalived accepts both spellings
						s.Words[1].Text = "1.0C"
					}
					choice(func(d *decoder) *Value[string] { return &d.check.HTTP.Protocol }, "1.0", "1.1", "1.0C")(d, s)
				}},
			{keyword: "enable_sni", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.check.HTTP.SNI })},
			{keyword: "sni_name", args: 1, set: optionalWord("", func(d *decoder) *Value[string] { return &d.check.HTTP.SNIName })},
			{keyword: "fast_recovery", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.check.HTTP.FastRecovery })},
			{keyword: "url", open: openURL, close: closeURL},
		},
		"SMTP_CHECK": {
			{keyword: "helo_name", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.check.SMTP.Helo })},
			{keyword: "host", open: func(d *decoder, s *syntax.Stmt) bool {
				d.host = &SMTPHost{Pos: s.Pos}
				d.check.SMTP.Hosts = append(d.check.SMTP.Hosts, d.host)
				return true
			}},
		},
		"SMTP_CHECK.host": {
			{keyword: "connect_ip", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &d.host.IP })},
			{keyword: "connect_port", args: 1, set: integer(1, 65535, func(d *decoder) *Value[int] { return &d.host.Port })},
			{keyword: "bindto", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &d.host.BindTo })},
			{keyword: "bind_port", args: 1, set: integer(1, 65535, func(d *decoder) *Value[int] { return &d.host.BindPort })},
			{keyword: "bind_if", args: 1, set: interfaceName(func(d *decoder) *Value[string] { return &d.host.BindIface })},
			{keyword: "fwmark", args: 1, set: integer(0, maxUint32, func(d *decoder) *Value[int] { return &d.host.FWMark })},
			{keyword: "connect_timeout", args: 1, set: connectTimeout(
				func(d *decoder) *Value[time.Duration] { return &d.host.ConnectTimeout })},
		},
		"DNS_CHECK": {
			{keyword: "type", args: 1, set: func(d *decoder, s *syntax.Stmt) {
				if w, ok := d.arg(s, 1, "record type"); ok {
					w.Text = strings.ToUpper(w.Text)
					if d.oneOf(w, "type", "A", "NS", "CNAME", "SOA", "MX", "TXT", "AAAA", "RRSIG", "DNSKEY") {
						put(d, s, &d.check.DNS.Type, w.Text, w.Pos)
					}
				}
			}},
			{keyword: "name", args: 1, set: func(d *decoder, s *syntax.Stmt) {
				if w, ok := d.arg(s, 1, "name"); ok && d.wordValue(schema.Spec{Name: "domain"}, "name", w) {
					put(d, s, &d.check.DNS.Name, w.Text, w.Pos)
				}
			}},
		},
		"MISC_CHECK": {
			{keyword: "misc_path", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
				if cmd, ok := d.commandOf(s); ok {
					if m := d.check.Misc; cmd.User == "" {
						cmd.User, cmd.Group = m.Command.User, m.Command.Group // a user line above
					}
					d.check.Misc.Command = cmd
				}
			}},
			{keyword: "misc_timeout", args: 1,
				set: duration(0, 0, garpMax, func(d *decoder) *Value[time.Duration] { return &d.check.Misc.Timeout })},
			{keyword: "misc_dynamic", set: func(d *decoder, _ *syntax.Stmt) { d.check.Misc.Dynamic = true }},
			{keyword: "user", args: 2, set: commandUser(func(d *decoder) *Command { return &d.check.Misc.Command })},
		},
		"UDP_CHECK": {
			{keyword: "payload", args: anyWords, set: hexWords("hex", func(d *decoder) *Value[string] { return &d.check.UDP.Payload })},
			{keyword: "require_reply", args: anyWords, set: hexWords("hexx", func(d *decoder) *Value[string] { return &d.check.UDP.Reply })},
			{keyword: "min_reply_length", args: 1, set: integer(0, 65535, func(d *decoder) *Value[int] { return &d.check.UDP.MinReply })},
			{keyword: "max_reply_length", args: 1, set: integer(0, 65535, func(d *decoder) *Value[int] { return &d.check.UDP.MaxReply })},
		},
		"FILE_CHECK": {
			{keyword: "track_file", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.check.File.TrackFile })},
			{keyword: "weight", args: 2, set: func(d *decoder, s *syntax.Stmt) {
				d.weightOf(s, -maxInt, maxInt, &d.check.File.Weight, &d.check.File.Reverse)
			}},
		},
		"BFD_CHECK": {
			{keyword: "name", args: 1, set: text("name", func(d *decoder) *Value[string] { return &d.check.BFD })},
		},
	}
	own["SSL_GET"] = append(own["HTTP_GET"], rule{keyword: "tls_compliant", args: 1,
		set: boolean(func(d *decoder) *Value[bool] { return &d.check.HTTP.TLSCompliant })})
	for _, r := range common {
		switch r.keyword {
		case "retry", "delay_before_retry", "delay_loop", "warmup", "alpha", "log_all_failures":
			own["SMTP_CHECK.host"] = append(own["SMTP_CHECK.host"], r) // keepalived applies them to the whole check
		}
	}
	own["HTTP_GET.url"], own["SSL_GET.url"] = urlRules(), urlRules()

	out := []rule{
		{keyword: "SSL", open: func(d *decoder, _ *syntax.Stmt) bool {
			d.cfg.SSL = &TLSFiles{}
			return true
		}},
		{block: "SSL", keyword: "ca", args: 1, set: text("value", func(d *decoder) *Value[string] { return &d.cfg.SSL.CA })},
		{block: "SSL", keyword: "certificate", args: 1, set: text("value", func(d *decoder) *Value[string] { return &d.cfg.SSL.Certificate })},
		{block: "SSL", keyword: "key", args: 1, set: text("value", func(d *decoder) *Value[string] { return &d.cfg.SSL.Key })},
		{block: "SSL", keyword: "password", args: 1, set: password(func(d *decoder) *Value[string] { return &d.cfg.SSL.Password })},
	}
	for _, kind := range []string{"PATH_CHECK", "AGENT_CHECK", "REDIS_CHECK"} {
		out = append(out, rule{block: R, keyword: kind, note: oursBlock(kind), open: openCheck,
			close: closeCheck})
		for _, r := range common {
			switch r.keyword {
			case "connect_ip", "connect_port", "bindto", "bind_port", "bind_if", "fwmark":
				if kind == "PATH_CHECK" {
					continue // it goes the way of the clients
				}
			case "retry", "delay_before_retry":
				if kind == "AGENT_CHECK" {
					continue // what it says counts at once
				}
			}
			r.block = R + "." + kind
			out = append(out, r)
		}
	}
	out = append(out, rule{block: R + ".REDIS_CHECK", keyword: "password", args: 1,
		set: password(func(d *decoder) *Value[string] { return &d.check.Password })})
	for _, kind := range []string{"TCP_CHECK", "HTTP_GET", "SSL_GET", "SMTP_CHECK"} {
		out = append(out, rule{block: R + "." + kind, keyword: "proxy_protocol", args: 1,
			note: ours("proxy_protocol"),
			set:  choice(func(d *decoder) *Value[string] { return &d.check.Proxy }, "v1", "v2")})
	}
	for _, kind := range []string{"HTTP_GET", "SSL_GET"} {
		out = append(out, rule{block: R + "." + kind, keyword: "http_header", args: anyWords,
			note: ours("http_header"), set: httpHeader})
	}
	for _, kind := range checkKinds {
		out = append(out, rule{block: R, keyword: kind, open: openCheck, close: closeCheck})
		for _, r := range common {
			r.block, r.maybe = R+"."+kind, true // not every kind has every keyword
			out = append(out, r)
		}
	}
	for _, block := range []string{"HTTP_GET", "SSL_GET", "HTTP_GET.url", "SSL_GET.url", "SMTP_CHECK",
		"SMTP_CHECK.host", "DNS_CHECK", "MISC_CHECK", "UDP_CHECK", "FILE_CHECK", "BFD_CHECK"} {
		for _, r := range own[block] {
			r.block = R + "." + block
			out = append(out, r)
		}
	}
	return out
}

func hexWords(kind string, field textOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if len(s.Words) == 1 {
			if kind == "hex" {
				d.arg(s, 1, "hexadecimal payload")
				return
			}
			put(d, s, field(d), "", s.Pos)
			return
		}
		for _, w := range s.Words[1:] {
			if !d.wordValue(schema.Spec{Name: kind}, s.Keyword(), w) {
				return
			}
		}
		put(d, s, field(d), strings.Join(syntax.Texts(s.Words[1:]), ""), s.Words[1].Pos)
	}
}

func (d *decoder) bind() *CheckBind {
	if d.check.Bind == nil {
		d.check.Bind = &CheckBind{}
	}
	return d.check.Bind
}

func openCheck(d *decoder, s *syntax.Stmt) bool {
	k := d.newCheck()
	d.beginCheck(k, s)
	d.rs.Checks = append(d.rs.Checks, k)
	return true
}

// beginCheck makes k the open check, of the kind that s names.
func (d *decoder) beginCheck(k *Check, s *syntax.Stmt) {
	k.Kind, k.Pos = s.Keyword(), s.Pos
	switch k.Kind {
	case "HTTP_GET", "SSL_GET":
		k.HTTP = &HTTPCheck{}
	case "SMTP_CHECK":
		k.SMTP = &SMTPCheck{}
	case "DNS_CHECK":
		k.DNS = &DNSCheck{}
	case "MISC_CHECK":
		k.Misc = &MiscCheck{}
	case "UDP_CHECK":
		k.UDP = &UDPCheck{}
	case "FILE_CHECK":
		k.File = &FileCheck{}
	case "PATH_CHECK":
		k.Path = &PathCheck{}
	}
	d.check = k
}

// newCheck makes the object of a check, or takes one that Lint needs no more.
func (d *decoder) newCheck() *Check {
	if list := d.rs.Checks; d.noServices && len(list) < cap(list) {
		if old := list[:len(list)+1][len(list)]; old != nil {
			*old = Check{}
			return old
		}
	}
	if n := len(d.spareChecks); n > 0 {
		k := d.spareChecks[n-1]
		d.spareChecks = d.spareChecks[:n-1]
		return k
	}
	return fromSlab(&d.checks, 11)
}

// checkKey selects the check that a new one is compared with.
type checkKey struct {
	kind string
	port int
}

// shareChecks implements Options.ShareChecks for a finished service.
func (d *decoder) shareChecks(v *VirtualServer) {
	if d.shared == nil {
		return
	}
	for _, r := range v.RealServers {
		for i, k := range r.Checks {
			if !k.shareable() {
				continue
			}
			k.ConnectIP.V = netip.Addr{}
			key := checkKey{k.Kind, k.ConnectPort.V}
			if old := d.shared[key]; old != nil && Identical(reflect.ValueOf(old), reflect.ValueOf(k)) {
				*k = Check{} // its slab may live on, and must not pin the file's text
				r.Checks[i], d.spareChecks = old, append(d.spareChecks, k)
			} else {
				d.shared[key] = k
			}
		}
	}
}

// shareable reports whether a check goes to its real server's address, and has no setting whose
// position is reported later; see programs.addService.
func (k *Check) shareable() bool {
	if k.ConnectIP.Set || k.BindTo.Set || k.Bind != nil {
		return false
	}
	return k.Kind == "TCP_CHECK" ||
		k.HTTP != nil && !slices.ContainsFunc(k.HTTP.URLs, func(u *URL) bool { return u.Regex.Set })
}

var posType = reflect.TypeFor[Pos]()

// Identical reports whether two values of one type are certain to differ in positions at most.
func Identical(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Pointer:
		return a.UnsafePointer() == b.UnsafePointer() || !a.IsNil() && !b.IsNil() && Identical(a.Elem(), b.Elem())
	case reflect.Slice, reflect.Array:
		if a.Len() != b.Len() {
			return false
		}
		for i := range a.Len() {
			if !Identical(a.Index(i), b.Index(i)) {
				return false
			}
		}
		return true
	case reflect.Struct:
		if a.Type() == posType {
			return true
		}
		for i := range a.NumField() {
			if !Identical(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Map, reflect.Func, reflect.Interface:
		return a.IsNil() && b.IsNil()
	}
	return a.Equal(b)
}

func closeCheck(d *decoder, s *syntax.Stmt) {
	k := d.check
	need := func(ok bool, kw, hint string) {
		if !ok && !s.Has(kw) { // a bad line has its own error
			d.Skipf(s.Pos, "missing-keyword", kw, hint, "%s of real_server %s has no %s", k.Kind, d.rs, kw)
		}
	}
	switch k.Kind {
	case "HTTP_GET", "SSL_GET":
		need(len(k.HTTP.URLs) > 0, "url", "add: url { path / }")
	case "MISC_CHECK":
		need(len(k.Misc.Command.Argv) > 0, "misc_path", `add: misc_path "/path/to/program arguments"`)
	case "FILE_CHECK":
		need(k.File.TrackFile.Set, "track_file", "add: track_file NAME")
	case "BFD_CHECK":
		need(k.BFD.Set, "name", "add: name NAME")
	case "AGENT_CHECK":
		need(k.ConnectPort.Set, "connect_port", "add the port of the health agent on the real server: "+
			"connect_port 9707")
	}
}

// completeCheck applies the defaults and rules that do not depend on a real server.
func (d *decoder) completeCheck(k *Check) {
	if k.BindTo.Set && k.BindTo.V.Is4() != k.ConnectIP.V.Is4() {
		d.Errorf(k.BindTo.Pos, "mixed-families", "bindto", "use an address of the same family",
			"bindto %s and the checked address %s have different address families", k.BindTo.V, k.ConnectIP.V)
	}
	if k.HTTP != nil {
		def(&k.HTTP.Protocol, "1.0")
		for _, u := range k.HTTP.URLs {
			inherit(&u.VirtualHost, k.HTTP.VirtualHost.V)
		}
	}
	if k.DNS != nil {
		def(&k.DNS.Type, "SOA")
	}
	if k.UDP != nil {
		def(&k.UDP.MaxReply, 255)
	}
}

// finishCheck judges a check after everything it inherits is known.
func (d *decoder) finishCheck(v *VirtualServer, r *RealServer, k *Check) {
	if k.HTTP != nil {
		inherit(&k.HTTP.VirtualHost, "", r.VirtualHost, v.VirtualHost)
	}
	d.completeCheck(k)
	if k.Path != nil {
		k.Path.Service = netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V))
		if r.LBKind.V != "DR" || v.Protocol.V != "TCP" || !v.Addr.Set || v.Port.V == 0 || !v.Addr.V.Is4() {
			d.Errorf(k.Pos, "bad-value", k.Kind,
				"delete PATH_CHECK, or use it in a virtual_server with an IPv4 address, a port, \"protocol "+
					"TCP\" and \"lvs_method DR\"",
				"PATH_CHECK works only in an IPv4 TCP service that has a port and uses direct routing")
		}
	}
	if k.Kind == "AGENT_CHECK" {
		k.Retry.V = 0
	}
	if k.Misc != nil {
		k.Misc.Timeout.V = cmp.Or(k.Misc.Timeout.V, k.DelayLoop.V)
		if k.Misc.Timeout.V > k.DelayLoop.V {
			d.Warnf(k.Misc.Timeout.Pos, "check-too-slow", "misc_timeout",
				"set misc_timeout lower than delay_loop",
				"misc_timeout (%s s) is longer than the interval between checks (delay_loop, %s s)",
				lex.FormatSeconds(k.Misc.Timeout.V),
				lex.FormatSeconds(k.DelayLoop.V))
		}
		return
	}
	switch {
	case k.Kind == "FILE_CHECK":
		d.Mark()
		if k.File.TrackFile.Set {
			d.facts.fileChecks = append(d.facts.fileChecks,
				Track{Name: k.File.TrackFile.V, Pos: k.File.TrackFile.Pos})
		}
		return
	case k.Kind == "BFD_CHECK":
		d.Mark()
		if k.BFD.Set {
			d.facts.bfdChecks = append(d.facts.bfdChecks, Track{Name: k.BFD.V, Pos: k.BFD.Pos})
		}
		return
	}
	// Without retries every attempt may take connect_timeout; each further one comes after
	// delay_before_retry.
	worst := k.ConnectTimeout.V
	if n := time.Duration(k.Retry.V); n > 0 && n < 1000 {
		worst += n * (k.ConnectTimeout.V + k.DelayBeforeRetry.V)
	}
	if !d.facts.slow && k.ConnectTimeout.V > k.DelayLoop.V {
		d.facts.slow = true // once per service: its servers are checked alike
		at := k.ConnectTimeout.Pos
		if !k.ConnectTimeout.Set {
			at = k.Pos
		}
		d.Infof(at, "check-too-slow", "connect_timeout", "set connect_timeout lower than delay_loop",
			"connect_timeout (%s s) is longer than delay_loop (%s s), so removing a dead server can take "+
				"up "+
				"to %s s", lex.FormatSeconds(k.ConnectTimeout.V), lex.FormatSeconds(k.DelayLoop.V), lex.FormatSeconds(k.DelayLoop.V+worst))
	}
}
