package config

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/syntax"
)

// ForKeepalived returns what the director opt.ConfigID reads of a valid configuration, as a file for keepalived.
// scripts has the shell scripts that take the place of built-in checks, by their paths in dir.
//
// ds has a finding for each line that keepalived does not know. It is an Error if the text lacks the line's effect.
// A finding with the code "two-readings" is about a line that keepalived could read differently from quorate. If it is
// an Error, the text still has that line, which is in Instead, and is not safe to run unless its author is trusted.
func ForKeepalived(main string, src Source, opt Options, dir string) (text string, scripts Files, ds Diagnostics) {
	opt.Outline = true
	cfg, _ := Parse(main, src, opt)
	t := &translator{cfg: cfg, dir: dir, scripts: Files{}, guarded: guardedKeywords(), written: map[setting]int{}}
	syntax.Parse(input(main, src, opt), syntax.Options{}, func(s *syntax.Stmt) {
		if len(t.lines) > 0 && s.IsBlock && s.Keyword() != "cluster" {
			t.lines = append(t.lines, "\n")
		}
		t.statement(s, 0)
	})
	return t.preamble + strings.Join(t.lines, ""), t.scripts, t.found
}

// translator is the state of ForKeepalived.
type translator struct {
	cfg     *Config
	dir     string
	script  *Script // the last vrrp_script that was opened
	lines   []string
	scripts Files
	found   Diagnostics

	guarded    map[string]bool // see guardedKeywords
	block      int             // identifies the open block
	written    map[setting]int // the index in lines of each setting that must not be repeated
	hasCommand bool
	preamble   string // a script_user that has to precede the commands
}

// onlyForClusters are the keywords that do nothing on a host outside a cluster.
var onlyForClusters = []string{"cluster", "flows", "shared_checks"}

func (t *translator) line(depth int, format string, args ...any) {
	t.lines = append(t.lines, indent(depth)+fmt.Sprintf(format, args...)+"\n")
}

func indent(depth int) string {
	return strings.Repeat("    ", depth)
}

func (t *translator) note(s *syntax.Stmt, severity Severity, hint, format string, args ...any) {
	t.found = append(t.found, Diagnostic{Severity: severity, Code: "not-in-keepalived", Pos: s.Pos,
		Keyword: s.Keyword(), Message: fmt.Sprintf(format, args...), Hint: hint})
}

func (t *translator) statement(s *syntax.Stmt, depth int) {
	if depth == 0 && s.Keyword() == "vrrp_script" {
		at := slices.IndexFunc(t.cfg.Scripts, func(sc *Script) bool { return len(s.Words) > 1 && sc.Name == s.Words[1].Text })
		if t.script = nil; at >= 0 {
			t.script = t.cfg.Scripts[at]
		}
	}
	switch {
	case s.Def != nil && s.Def.In227 == "":
		t.extension(s, depth)
		return
	case s.Def != nil && s.Def.In227 == "no":
		t.note(s, Warning, "", "%s needs a keepalived that is newer than 2.2.7", s.Keyword())
	case s.Path() == "vrrp_script" && t.script != nil && t.roundsUp(s, depth):
		return
	}
	if t.dropsRepeated(s) {
		return
	}
	line := s.Text()
	if s.IsBlock {
		line += " {"
	}
	t.checkReadings(s, indent(depth)+line)
	if t.placesUser(s, depth) {
		return
	}
	t.line(depth, "%s", line)
	if !s.IsBlock {
		return
	}
	outer := t.block
	t.block = cmp.Or(cumulativeBlocks[s.Keyword()], len(t.lines))
	for _, c := range s.Children {
		t.statement(c, depth+1)
	}
	t.block = outer
	t.line(depth, "}")
}

// extension translates a keyword that only quorate has.
func (t *translator) extension(s *syntax.Stmt, depth int) {
	switch kw, inScript := s.Keyword(), s.Path() == "vrrp_script" && t.script != nil; {
	case kw == "cluster" && t.cfg.Cluster.BGP != nil:
		t.note(s, Error, "announce the routes with a routing daemon, then remove the bgp block with clusterctl edit",
			"keepalived has no cluster block, and cannot announce the routes of its bgp block")
	case slices.Contains(onlyForClusters, kw):
		t.note(s, Warning, "", "keepalived has no %s, which applies only to a cluster", kw)
	case kw == "lvs_expire_nodest_conn":
		t.note(s, Warning, "under keepalived, the sysctl net.ipv4.vs.expire_nodest_conn decides", "keepalived has no %s", kw)
	case kw == "lb_kind":
		line := "lvs_method" + strings.TrimPrefix(s.Text(), kw)
		t.checkReadings(s, indent(depth)+line)
		t.line(depth, "%s", line)
		t.note(s, Warning, "its name there is lvs_method", "keepalived has no lb_kind in a real_server")
	case inScript && kw == "primary":
		if !t.script.InitFail {
			t.line(depth, "init_fail")
		}
		t.note(s, Warning, "with init_fail instead, the VIP still follows the check, but nothing reports two primaries",
			"keepalived has no primary")
	case inScript && s.IsBlock:
		t.builtInCheck(s, depth)
	default:
		t.note(s, Error, "remove it with clusterctl edit", "keepalived has no %s, and no equivalent", kw)
	}
}

func (t *translator) builtInCheck(s *syntax.Stmt, depth int) {
	sc := t.script
	text, obstacle := checkAsScript(sc)
	if obstacle != "" {
		t.note(s, Error, `replace it with a "script" line, with clusterctl edit`,
			"keepalived has no %s in a vrrp_script, and one with %s cannot be translated", s.Keyword(), obstacle)
		return
	}
	safe := strings.Map(func(r rune) rune {
		letter, digit := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z', r >= '0' && r <= '9'
		if letter || digit || r == '-' {
			return r
		}
		return '_'
	}, sc.Name)
	file := path.Join(t.dir, "check-"+safe+".quorate.sh")
	for k := 2; t.scripts[file] != ""; k++ {
		file = path.Join(t.dir, fmt.Sprintf("check-%s-%d.quorate.sh", safe, k))
	}
	t.scripts[file] = text
	t.line(depth, "script %q", file)
	t.hasCommand = true
	if t.cfg.Global.ScriptUser.V == "" { // with enable_script_security, keepalived would not fall back to root
		t.line(depth, "user root")
	}
	if !sc.Timeout.Set {
		t.line(depth, "timeout %d", wholeSeconds(sc.Timeout.V))
	}
	t.note(s, Warning, "on the way back, the script "+file+" takes its place",
		"keepalived has no %s in a vrrp_script, and would run without this check", s.Keyword())
}

// roundsUp rewrites a time of a vrrp_script that has a fraction, which keepalived 2.2.7 does not accept.
func (t *translator) roundsUp(s *syntax.Stmt, depth int) bool {
	d := map[string]time.Duration{"interval": t.script.Interval.V, "timeout": t.script.Timeout.V}[s.Keyword()]
	if d%time.Second == 0 {
		return false
	}
	t.line(depth, "%s %d", s.Keyword(), wholeSeconds(d))
	t.note(s, Warning, fmt.Sprintf("on the way back, it becomes %d", wholeSeconds(d)),
		"keepalived 2.2.7 accepts only whole seconds as the %s of a vrrp_script", s.Keyword())
	return true
}

func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }
