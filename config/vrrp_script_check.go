package config

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/diag"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// defaultPorts has the kinds of schema.ScriptChecks that need no connect_port.
var defaultPorts = map[string]int{"HTTP_GET": 80, "SSL_GET": 443, "SMTP_CHECK": 25, "DNS_CHECK": 53,
	"REDIS_CHECK": 6379, "PING_CHECK": 0}

// scriptCheckRules decode what quorate adds to a vrrp_script: a built-in check, "primary" and "keep_if_silent".
func scriptCheckRules() []rule {
	const S = "vrrp_script"
	out := []rule{{block: S, keyword: "primary", note: ours("primary"),
		set: flag(func(d *decoder) *Value[bool] { return &d.script.Primary })},
		{block: S, keyword: "keep_if_silent", note: ours("keep_if_silent"),
			set: flag(func(d *decoder) *Value[bool] { return &d.script.KeepIfSilent })}}
	for _, kind := range schema.ScriptChecks {
		out = append(out, rule{block: S, keyword: kind, open: openScriptCheck, close: closeScriptCheck,
			note: note{Info, "not-in-keepalived", kind + " in a vrrp_script is supported by quorate, but not by keepalived",
				`if a keepalived host NAME also reads this file, prefix each line of this block with "@^NAME", and ` +
					`give that host a script: @NAME script "COMMAND"`}})
	}
	return out
}

func openScriptCheck(d *decoder, s *syntax.Stmt) bool {
	if old := d.script.Check; old != nil {
		d.Errorf(s.Pos, "conflict", s.Keyword(), "put each check into its own vrrp_script, and track both",
			"vrrp_script %s already has the %s at %s", d.script.Name, old.Kind, old.Pos)
		return false
	}
	d.script.Check = &Check{}
	d.beginCheck(d.script.Check, s)
	return true
}

func closeScriptCheck(d *decoder, s *syntax.Stmt) {
	k := d.check
	need := func(ok bool, kw, hint string) {
		if !ok && !s.Has(kw) { // a bad line has its own error
			d.Errorf(s.Pos, "missing-keyword", kw, hint, "%s of vrrp_script %s has no %s", k.Kind, d.script.Name, kw)
		}
	}
	port, hasDefault := defaultPorts[k.Kind]
	need(hasDefault || k.ConnectPort.Set, "connect_port", "add the service's port: connect_port PORT")
	need(k.Kind != "PING_CHECK" || k.ConnectIP.Set, "connect_ip", "add the address to ping: connect_ip ADDRESS")
	need(k.HTTP == nil || len(k.HTTP.URLs) > 0, "url", "add: url { path / }")
	def(&k.ConnectPort, port)
	if def(&k.ConnectIP, netip.AddrFrom4([4]byte{127, 0, 0, 1})); !k.ConnectIP.Set && k.BindTo.V.Is6() {
		k.ConnectIP.V = netip.IPv6Loopback()
	}
	for _, v := range []struct {
		set              bool
		at               Pos
		keyword, instead string
	}{{k.Retry.Set, k.Retry.Pos, "retry", "fall"}, {k.DelayLoop.Set, k.DelayLoop.Pos, "delay_loop", "interval"},
		{k.DelayBeforeRetry.Set, k.DelayBeforeRetry.Pos, "delay_before_retry", "interval"},
		{k.Alpha.Set, k.Alpha.Pos, "alpha", "init_fail"}, {k.Warmup.Set, k.Warmup.Pos, "warmup", "init_fail"},
		{k.LogAllFailures.Set, k.LogAllFailures.Pos, "log_all_failures", "fall 1"}} {
		if v.set {
			d.Errorf(v.at, "conflict", v.keyword, `delete this line; you can use "`+v.instead+`" in the vrrp_script block`,
				"%s applies only to the checks of real servers, not to that of vrrp_script %s", v.keyword, d.script.Name)
		}
	}
	d.completeCheck(k)
	if k.HTTP == nil {
		return
	}
	for _, u := range k.HTTP.URLs {
		if u.Path.Set && !strings.HasPrefix(u.Path.V, "/") && !strings.Contains(u.Path.V, "://") {
			d.Warnf(u.Path.Pos, "bad-value", "path", "begin the path with /", "servers reject a request for %q",
				u.ShownPath())
		}
	}
}

// scriptHint says what an unknown keyword inside a vrrp_script may have meant, or returns "".
func (d *decoder) scriptHint(s *syntax.Stmt) string {
	switch kw, path := s.Keyword(), s.Path(); {
	case path == "vrrp_script" && s.IsBlock && strings.HasPrefix(kw, "HTTPS"):
		return "did you mean SSL_GET?"
	case path == "vrrp_script" && s.IsBlock && strings.HasPrefix(kw, "HTTP"):
		return "did you mean HTTP_GET?"
	case path == "vrrp_script" && s.IsBlock && d.schema.Lookup("virtual_server.real_server", kw) != nil:
		return `use a "script" line, or one of ` + strings.Join(schema.ScriptChecks, ", ")
	case !strings.HasPrefix(path, "vrrp_script."):
	case d.schema.Lookup(path+".url", kw) != nil:
		return "put it into a url block: url { " + kw + " ... }"
	case d.schema.Lookup(path, "connect_"+kw) != nil:
		return "did you mean connect_" + kw + "?"
	case d.schema.Lookup("vrrp_script", kw) != nil:
		return kw + " belongs in the vrrp_script block, outside the check"
	}
	return ""
}

// checkShellSyntax warns about an argument of a vrrp_script that only a shell would understand.
func (d *decoder) checkShellSyntax(c Command) {
	for _, w := range c.Argv[1:] {
		if slices.Contains([]string{">", "|", "||", "&&", "2>", "&>", "2>&1"}, strings.TrimSuffix(w, "/dev/null")) {
			d.Warnf(c.Pos, "shell-syntax", "script", `delete it, since only the exit status counts, or call a shell: `+
				`"/bin/sh -c '...'"`, "the command runs without a shell, as in keepalived, so %q is passed to the "+
				"program as an argument", w)
			return
		}
	}
}

// closeBuiltIn validates a vrrp_script that has a check, and sets its timeouts. The default is at least a second,
// so that a short interval does not turn a slow answer into a failure.
func (d *decoder) closeBuiltIn(s *syntax.Stmt) {
	sc, k := d.script, d.script.Check
	for _, c := range s.Children {
		if kw := c.Keyword(); kw == "script" || kw == "user" {
			d.Errorf(c.Pos, "conflict", kw, "delete this line, or the "+k.Kind+" block",
				"vrrp_script %s has a built-in %s, so it runs no program and cannot have %q", sc.Name, k.Kind, kw)
		}
	}
	def(&sc.Timeout, cmp.Or(k.ConnectTimeout.V, max(sc.Interval.V, time.Second)))
	k.ConnectTimeout.V = min(cmp.Or(k.ConnectTimeout.V, sc.Timeout.V), sc.Timeout.V)
	k.DelayLoop.V = sc.Timeout.V // the least time that a probe grants a slow response
}

// finishScripts completes and validates the built-in checks and "primary" when the whole file is known.
func (d *decoder) finishScripts() {
	for _, sc := range d.cfg.Scripts {
		if k := sc.Check; k != nil {
			if k.Kind == "SSL_GET" {
				k.HTTP.TLS = d.cfg.SSL
			}
			d.cfg.services.addCheck(k, false)
			d.checkOwnAddress(sc)
			k.Primary = sc.Primary.V && k.Kind == "REDIS_CHECK"
		}
		if sc.Primary.V {
			d.checkPrimary(sc)
			d.checkTellsRoles(sc)
		}
		if sc.KeepIfSilent.V {
			d.checkKeepIfSilent(sc)
		}
	}
}

// checkOwnAddress warns about a check of a VIP, which tests the owner on every director.
func (d *decoder) checkOwnAddress(sc *Script) {
	ip := sc.Check.ConnectIP
	for _, i := range d.cfg.Instances {
		if slices.ContainsFunc(i.Addresses(), func(a Address) bool { return a.Prefix.Addr() == ip.V }) {
			d.Warnf(ip.Pos, "checks-vip", "connect_ip", "delete this line to check 127.0.0.1, or use an address "+
				"that the director always has: @DIRECTOR connect_ip ADDRESS", "%s is a VIP of vrrp_instance %s, so "+
				"vrrp_script %s checks the owner instead of this director, and fails while there is no owner",
				ip.V, i.Name, sc.Name)
			return
		}
	}
}

// checkPrimary refuses a weight, with which a host that is not the primary could hold the VIP. A reversed line
// belongs to a VIP for the other hosts, and may have one.
func (d *decoder) checkPrimary(sc *Script) {
	for _, t := range d.cfg.ScriptTracks() {
		weight := sc.Weight
		if t.Weight.Set {
			weight = t.Weight
		}
		if t.Name == sc.Name && weight.V != 0 && !t.Reverse && (!sc.Reverse || t.NoReverse) {
			d.Errorf(weight.Pos, "conflict", "weight", "delete the weight", "vrrp_script %s marks the primary, but "+
				"with weight %d a host that is not the primary could hold the VIP", sc.Name, weight.V)
			return
		}
	}
}

// tellsRoles reports whether a check can fail on a replica that is as healthy as the primary.
func (k *Check) tellsRoles() bool {
	return k.HTTP != nil || k.Kind == "REDIS_CHECK" || k.UDP != nil && k.UDP.Reply.V != ""
}

// checkTellsRoles warns about "primary" with a check that passes on replicas too. Earlier releases ran such a
// file, so only a new one is refused.
func (d *decoder) checkTellsRoles(sc *Script) {
	k := sc.Check
	if k == nil || k.tellsRoles() {
		return
	}
	what := k.Kind
	if k.UDP != nil {
		what += " without a pattern in require_reply"
	}
	d.Warnf(sc.Primary.Pos, diag.CodeNoRole, "primary", `ask for the role with HTTP_GET, SSL_GET, REDIS_CHECK or a `+
		`"script" line. If the service runs on only one host at a time, delete "primary"`,
		"vrrp_script %s marks the primary, but its %s cannot tell a primary from a replica", sc.Name, what)
}

// checkKeepIfSilent requires an HTTP check. Each instance should also track something that notices the end of the
// service while the agent is silent.
func (d *decoder) checkKeepIfSilent(sc *Script) {
	const kw = "keep_if_silent"
	if sc.Check == nil || sc.Check.HTTP == nil {
		d.Errorf(sc.KeepIfSilent.Pos, "conflict", kw, "delete this line",
			"%s needs an HTTP_GET or SSL_GET that asks a service's agent, but vrrp_script %s has none", kw, sc.Name)
		return
	}
	watchesService := func(t Track) bool {
		return slices.ContainsFunc(d.cfg.Scripts, func(o *Script) bool { return o.Name == t.Name && !o.KeepIfSilent.V })
	}
	for _, i := range d.cfg.Instances {
		scripts, processes := i.TrackScripts, len(i.TrackProcesses)
		for _, g := range d.cfg.SyncGroups {
			if slices.ContainsFunc(g.Members, func(m Value[string]) bool { return m.V == i.Name }) {
				scripts, processes = slices.Concat(scripts, g.TrackScripts), processes+len(g.TrackProcesses)
			}
		}
		at := slices.IndexFunc(scripts, func(t Track) bool { return t.Name == sc.Name })
		if at >= 0 && processes == 0 && !slices.ContainsFunc(scripts, watchesService) {
			d.Warnf(scripts[at].Pos, "no-check", "track_script", "also track a vrrp_script that checks the service "+
				"itself, such as: TCP_CHECK { connect_port 5432 }", "vrrp_script %s has %s, so vrrp_instance %s would "+
				"keep its VIPs if the service stopped together with its agent", sc.Name, kw, i.Name)
			return
		}
	}
}

// newScriptFeature names the first keyword of a vrrp_script that releases up to rules 6 do not know.
func (c *Config) newScriptFeature() string {
	for _, sc := range c.Scripts {
		switch {
		case sc.Check != nil:
			return sc.Check.Kind + " in a vrrp_script"
		case sc.Primary.Set:
			return `"primary" in a vrrp_script`
		}
	}
	return ""
}

// KeepsIfSilent reports whether a vrrp_script has keep_if_silent, which releases up to rules 7 do not know.
func (c *Config) KeepsIfSilent() bool {
	return slices.ContainsFunc(c.Scripts, func(s *Script) bool { return s.KeepIfSilent.Set })
}

// MarksPrimary reports whether there is a vrrp_script of that name with "primary".
func (c *Config) MarksPrimary(script string) bool {
	return slices.ContainsFunc(c.Scripts, func(s *Script) bool { return s.Name == script && s.Primary.V })
}

// Primaries returns the scripts with "primary" that something tracks.
func (c *Config) Primaries() (list []*Script) {
	for _, s := range c.Scripts {
		if s.Primary.V && slices.ContainsFunc(c.ScriptTracks(), func(t Track) bool { return t.Name == s.Name }) {
			list = append(list, s)
		}
	}
	return list
}

// Question identifies what the script runs or checks, regardless of its timers and weight.
func (s *Script) Question() string {
	if s.Check != nil {
		return s.Check.Question()
	}
	return strings.Join(s.Command.Argv, "\x00")
}

// Describe returns the script's command line, or the kind and target of its built-in check.
func (s *Script) Describe() string {
	switch k := s.Check; {
	case k == nil:
		return strings.Join(s.Command.Masked().Argv, " ")
	case k.Kind == "PING_CHECK":
		return k.Kind + " " + k.ConnectIP.V.String()
	default:
		return k.Kind + " " + k.Target().String()
	}
}
