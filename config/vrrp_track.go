package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

func scriptRules() []rule {
	const S = "vrrp_script"
	return []rule{
		{block: "", keyword: S, args: 1, open: openScript, close: closeScript},
		{block: S, keyword: "script", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
			if cmd, ok := d.commandOf(s); ok {
				if old := d.script.Command; cmd.User == "" {
					cmd.User, cmd.Group = old.User, old.Group // a user line above
				} else {
					d.userAfterScript(s)
				}
				if len(d.script.Command.Argv) > 0 {
					d.Warnf(s.Pos, "duplicate-keyword", "script", "delete the line at "+
						d.script.Command.Pos.String()+", which is ignored",
						"this line overrides the script set at %s", d.script.Command.Pos)
				}
				d.script.Command = cmd
			}
		}},
		{block: S, keyword: "user", args: 2, set: commandUser(func(d *decoder) *Command { return &d.script.Command })},
		{block: S, keyword: "interval", args: 1, set: duration(3, time.Millisecond, garpMax, func(d *decoder) *Value[time.Duration] { return &d.script.Interval })},
		{block: S, keyword: "timeout", args: 1, set: duration(3, time.Millisecond, garpMax, func(d *decoder) *Value[time.Duration] { return &d.script.Timeout })},
		{block: S, keyword: "rise", args: 1, set: integer(1, maxInt, func(d *decoder) *Value[int] { return &d.script.Rise })},
		{block: S, keyword: "fall", args: 1, set: integer(1, maxInt, func(d *decoder) *Value[int] { return &d.script.Fall })},
		{block: S, keyword: "init_fail", set: func(d *decoder, _ *syntax.Stmt) { d.script.InitFail = true }},
		{block: S, keyword: "weight", args: 2, set: func(d *decoder, s *syntax.Stmt) {
			integer(-253, 253, func(d *decoder) *Value[int] { return &d.script.Weight })(d, s)
			d.script.Reverse = len(s.Words) > 2 && d.oneOf(s.Words[2], "weight", "reverse")
		}},
	}
}

func openScript(d *decoder, s *syntax.Stmt) bool {
	w, ok := d.name(s)
	if !ok {
		return false
	}
	if at, ok := d.facts.names[s.Keyword()+" "+w.Text]; ok { // keepalived reads both, and looks for the first by name (2.2.7, measured)
		d.WarnSkipf(w.Pos, "duplicate-name", s.Keyword(), "delete or rename one of the two blocks",
			"there is already a vrrp_script %q at %s; this duplicate is ignored, as in keepalived",
			w.Text, at)
		return false
	}
	if d.taken(s, w) {
		return false
	}
	d.script = &Script{Name: w.Text, Pos: s.Pos}
	d.cfg.Scripts = append(d.cfg.Scripts, d.script)
	return true
}

// userAfterScript reports the words after the command of a script line. keepalived takes no user there.
func (d *decoder) userAfterScript(s *syntax.Stmt) {
	parts, _ := lex.SplitQuoted(s.Rest.Text, false)
	end := parts[1].Offset
	d.Add(Diagnostic{Severity: Warning, Code: "surplus-words", Pos: s.Rest.PosAt(end), Keyword: "script",
		Message:    "keepalived ignores the words after the command of a script line",
		Hint:       `put the whole command in double quotes; to set the user, add a "user" line`,
		Keepalived: diag.Skips, Instead: "script " + strings.TrimRight(syntax.Literal(s.Rest.Text[:end]), lex.Blanks)})
}

func closeScript(d *decoder, s *syntax.Stmt) {
	sc := d.script
	def(&sc.Interval, time.Second)
	def(&sc.Rise, 1)
	def(&sc.Fall, 1)
	if sc.Check != nil {
		d.closeBuiltIn(s)
		return
	}
	def(&sc.Timeout, sc.Interval.V)
	if len(sc.Command.Argv) == 0 {
		if s.Has("script") {
			return // already reported there
		}
		d.Skipf(s.Pos, "missing-keyword", "script", `add: script "/path/to/program arguments", or a built-in `+
			"check such as: TCP_CHECK { connect_port 80 }",
			"vrrp_script %s has no script", sc.Name)
	}
	if len(sc.Command.Argv) > 0 {
		d.checkShellSyntax(sc.Command)
	}
	if sc.Timeout.V > sc.Interval.V && sc.Timeout.Set {
		d.Infof(sc.Timeout.Pos, "slow-script", "timeout", "set \"timeout\" no higher than \"interval\"",
			`"timeout" is longer than "interval", so a slow run of the script causes the next run to be skipped`)
	}
}

// trackLine reads NAME [weight N [reverse|noreverse]].
func (d *decoder) trackLine(item *syntax.Stmt, kw string, lo, hi int64, reverseOnly bool) (Track, bool) {
	t := Track{Name: item.Words[0].Text, Pos: item.Pos}
	words := item.Words[1:]
	if len(words) == 0 {
		return t, true
	}
	if words[0].Text != "weight" {
		hint := "put each entry on its own line, as NAME or NAME weight NUMBER"
		if n, ok := strings.CutPrefix(words[0].Text, "weight="); ok {
			hint = "use: weight " + n
		} else if n, ok := schema.Nearest(words[0].Text, []string{"weight"}); ok {
			hint = "did you mean " + n + "?"
		}
		d.bad(words[0], kw, hint, fmt.Errorf("%s is followed by %q, but only a weight is allowed there",
			lex.Shorten(t.Name), lex.Shorten(words[0].Text)))
		return t, false
	}
	if len(words) < 2 {
		d.Skipf(words[0].Pos, "missing-value", kw, "syntax: weight NUMBER",
			`"weight" must be followed by a number from %d to %d`, lo, hi)
		return t, false
	}
	if t.Weight = d.number(words[1], kw, "weight", lo, hi); !t.Weight.Set {
		return t, false
	}
	if len(words) > 2 {
		names := []string{"reverse", "noreverse"}
		if reverseOnly {
			names = names[:1]
		}
		if !d.oneOf(words[2], kw, names...) {
			return t, false
		}
		t.Reverse, t.NoReverse = words[2].Text == "reverse", words[2].Text == "noreverse"
	}
	if len(words) > 3 {
		d.surplus(item, 4)
	}
	return t, true
}

func trackerRules() []rule {
	const P = "vrrp_track_process"
	out := []rule{
		{block: "", keyword: P, args: 1, open: func(d *decoder, s *syntax.Stmt) bool {
			w, ok := d.newName(s)
			if !ok {
				return false
			}
			d.cfg.TrackProcesses = append(d.cfg.TrackProcesses, &TrackProcess{Name: w.Text, Pos: s.Pos})
			return true
		}, close: closeTrackProcess},
		{block: P, keyword: "process", args: anyWords, set: func(d *decoder, s *syntax.Stmt) {
			if _, ok := d.arg(s, 1, "program"); ok {
				lastOf(d.cfg.TrackProcesses).Process = syntax.Texts(s.Words[1:])
				d.maskedPart(s.Pos, "process", s.Text())
			}
		}},
		{block: P, keyword: "full_command", set: flag(func(d *decoder) *Value[bool] { return &lastOf(d.cfg.TrackProcesses).FullCommand })},
		{block: P, keyword: "param_match", args: 1, set: optionalWord("",
			func(d *decoder) *Value[string] { return &lastOf(d.cfg.TrackProcesses).ParamMatch }, "initial", "partial")},
		{block: P, keyword: "weight", args: 2, set: func(d *decoder, s *syntax.Stmt) {
			p := lastOf(d.cfg.TrackProcesses)
			d.weightOf(s, -254, 254, &p.Weight, &p.Reverse)
		}},
		{block: P, keyword: "quorum", args: 1, set: integer(1, 65535, func(d *decoder) *Value[int] { return &lastOf(d.cfg.TrackProcesses).Quorum })},
		{block: P, keyword: "quorum_max", args: 1,
			set: integer(0, 65535, func(d *decoder) *Value[int] { return &lastOf(d.cfg.TrackProcesses).QuorumMax })},
		{block: P, keyword: "delay", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			p := lastOf(d.cfg.TrackProcesses)
			duration(6, minTimer, time.Hour, func(*decoder) *Value[time.Duration] { return &p.ForkDelay })(d, s)
			p.TermDelay = p.ForkDelay
		}},
		{block: P, keyword: "fork_delay", args: 1, set: duration(6, minTimer, time.Hour, func(d *decoder) *Value[time.Duration] { return &lastOf(d.cfg.TrackProcesses).ForkDelay })},
		{block: P, keyword: "terminate_delay", args: 1, set: duration(6, minTimer, time.Hour, func(d *decoder) *Value[time.Duration] { return &lastOf(d.cfg.TrackProcesses).TermDelay })},
	}
	out = append(out, bfdRules()...)
	for _, block := range []string{"track_file", "vrrp_track_file"} {
		out = append(out,
			rule{block: "", keyword: block, args: 1, open: func(d *decoder, s *syntax.Stmt) bool {
				w, ok := d.newName(s)
				if !ok {
					return false
				}
				d.cfg.TrackFiles = append(d.cfg.TrackFiles, &TrackFile{Name: w.Text, Pos: s.Pos,
					Weight: Value[int]{V: 1}})
				return true
			}, close: func(d *decoder, s *syntax.Stmt) {
				if f := lastOf(d.cfg.TrackFiles); !f.File.Set {
					d.Skipf(s.Pos, "missing-keyword", "file", "add: file /path/to/file",
						"%s %s has no file", s.Keyword(), f.Name)
				}
			}},
			rule{block: block, keyword: "file", args: 1,
				set: text("path", func(d *decoder) *Value[string] { return &lastOf(d.cfg.TrackFiles).File })},
			rule{block: block, keyword: "weight", args: 2, set: func(d *decoder, s *syntax.Stmt) {
				f := lastOf(d.cfg.TrackFiles)
				d.weightOf(s, -254, 254, &f.Weight, &f.Reverse)
			}},
			rule{block: block, keyword: "init_file", args: 2, set: func(d *decoder, s *syntax.Stmt) {
				lastOf(d.cfg.TrackFiles).Init = append([]string{}, syntax.Texts(s.Words[1:])...)
			}},
		)
	}
	return out
}

func closeTrackProcess(d *decoder, s *syntax.Stmt) {
	p := lastOf(d.cfg.TrackProcesses)
	def(&p.Quorum, 1)
	if len(p.Process) == 0 {
		d.Skipf(s.Pos, "missing-keyword", "process", "add: process PROGRAM",
			"vrrp_track_process %s has no process", p.Name)
	}
	if p.QuorumMax.Set && p.QuorumMax.V < p.Quorum.V && p.Quorum.Set {
		d.Warnf(p.QuorumMax.Pos, "out-of-range", "quorum_max",
			"set \"quorum_max\" to at least the value of \"quorum\"",
			"quorum_max %d is below quorum %d: the tracker can never be up", p.QuorumMax.V, p.Quorum.V)
	}
}

func lastOf[T any](list []*T) *T { return list[len(list)-1] }

// weightOf reads N [reverse|noreverse].
func (d *decoder) weightOf(s *syntax.Stmt, lo, hi int64, weight *Value[int], reverse *bool) {
	integer(lo, hi, func(*decoder) *Value[int] { return weight })(d, s)
	*reverse = len(s.Words) > 2 && d.oneOf(s.Words[2], s.Keyword(), "reverse", "noreverse") &&
		s.Words[2].Text == "reverse"
}

func bfdRules() []rule {
	const B = "bfd_instance"
	ip := func(f func(*BFD) *Value[netip.Addr]) setter {
		return func(d *decoder, s *syntax.Stmt) {
			if w, ok := d.arg(s, 1, "IP address"); ok && d.wordValue(schema.Spec{Name: "ip"}, s.Keyword(), w) {
				put(d, s, f(lastOf(d.cfg.BFDs)), netip.MustParseAddr(w.Text), w.Pos)
			}
		}
	}
	ms := func(lo string, f func(*BFD) *Value[time.Duration]) setter {
		return func(d *decoder, s *syntax.Stmt) {
			if w, ok := d.arg(s, 1, "time in milliseconds"); ok &&
				d.wordValue(schema.Spec{Name: "ms/3", Params: []string{lo, "4294967"}}, s.Keyword(), w) {
				dur, _ := lex.ParseSeconds(w.Text, 3, 0, maxTimer)
				put(d, s, f(lastOf(d.cfg.BFDs)), dur/1000, w.Pos)
			}
		}
	}
	on := func(f func(*BFD) *bool) setter {
		return func(d *decoder, _ *syntax.Stmt) { *f(lastOf(d.cfg.BFDs)) = true }
	}
	neighbor := ip(func(b *BFD) *Value[netip.Addr] { return &b.Neighbor })
	return []rule{
		{block: "", keyword: B, args: 1, open: func(d *decoder, s *syntax.Stmt) bool {
			w, ok := d.newName(s)
			if !ok {
				return false
			}
			if len(w.Text) > 31 {
				d.unusable(w, B, "shorten it to 31 bytes", fmt.Errorf("name %q has %d bytes, which is %w 1..31",
					lex.Shorten(w.Text), len(w.Text), lex.ErrRange))
			}
			d.cfg.BFDs = append(d.cfg.BFDs, &BFD{Name: w.Text, Pos: s.Pos})
			return true
		}, close: closeBFD},
		{block: B, keyword: "neighbor_ip", args: 1, set: neighbor},
		{block: B, keyword: "neighbour_ip", args: 1, set: neighbor},
		{block: B, keyword: "source_ip", args: 1, set: ip(func(b *BFD) *Value[netip.Addr] { return &b.Source })},
		{block: B, keyword: "min_rx", args: 1, set: ms("1", func(b *BFD) *Value[time.Duration] { return &b.MinRX })},
		{block: B, keyword: "min_tx", args: 1, set: ms("1", func(b *BFD) *Value[time.Duration] { return &b.MinTX })},
		{block: B, keyword: "idle_tx", args: 1, set: ms("1000", func(b *BFD) *Value[time.Duration] { return &b.IdleTX })},
		{block: B, keyword: "multiplier", args: 1, set: integer(1, 255, func(d *decoder) *Value[int] { return &lastOf(d.cfg.BFDs).Multiplier })},
		{block: B, keyword: "ttl", args: 1, set: integer(1, 255, func(d *decoder) *Value[int] { return &lastOf(d.cfg.BFDs).TTL })},
		{block: B, keyword: "hoplimit", args: 1, set: integer(1, 255, func(d *decoder) *Value[int] { return &lastOf(d.cfg.BFDs).TTL })},
		{block: B, keyword: "max_hops", args: 1, set: integer(-1, 255, func(d *decoder) *Value[int] { return &lastOf(d.cfg.BFDs).MaxHops })},
		{block: B, keyword: "multihop", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &lastOf(d.cfg.BFDs).Multihop })},
		{block: B, keyword: "passive", set: on(func(b *BFD) *bool { return &b.Passive })},
		{block: B, keyword: "vrrp", set: on(func(b *BFD) *bool { return &b.ForVRRP })},
		{block: B, keyword: "checker", set: on(func(b *BFD) *bool { return &b.ForChecker })},
		{block: B, keyword: "weight", args: 2, set: func(d *decoder, s *syntax.Stmt) {
			b := lastOf(d.cfg.BFDs)
			d.weightOf(s, -253, 253, &b.Weight, &b.Reverse)
		}},
	}
}

func closeBFD(d *decoder, s *syntax.Stmt) {
	b := lastOf(d.cfg.BFDs)
	def(&b.MinRX, 10*time.Millisecond)
	def(&b.MinTX, 10*time.Millisecond)
	def(&b.IdleTX, time.Second)
	def(&b.Multiplier, 5)
	if !slices.ContainsFunc(s.Children, func(c *syntax.Stmt) bool { return strings.HasPrefix(c.Keyword(), "neighb") }) {
		d.Errorf(s.Pos, "missing-keyword", "neighbor_ip", "add: neighbor_ip ADDRESS",
			"bfd_instance %s has no neighbor_ip", b.Name)
	}
	if b.Source.Set && b.Neighbor.Set && b.Source.V.Is4() != b.Neighbor.V.Is4() {
		d.Errorf(b.Source.Pos, "mixed-families", "source_ip", "use an address of the same family",
			"source_ip %s and neighbor_ip %s have different address families", b.Source.V, b.Neighbor.V)
	}
	for _, old := range d.cfg.BFDs[:min(len(d.cfg.BFDs)-1, maxPeers)] {
		if b.Neighbor.Set && old.Neighbor.V == b.Neighbor.V {
			d.Errorf(b.Neighbor.Pos, "duplicate-address", "neighbor_ip",
				"use a single bfd_instance for this neighbour",
				"neighbor_ip %s is already used by bfd_instance %s at %s", b.Neighbor.V, old.Name, old.Pos)
		}
	}
}

func (d *decoder) checkTracks() {
	byName := map[string]*Script{}
	names := make([]string, 0, len(d.cfg.Scripts))
	for _, s := range d.cfg.Scripts {
		byName[s.Name] = s
		names = append(names, s.Name)
	}
	used := map[string]bool{}
	resolve := func(owner string, list []Track) []Track {
		mine := map[string]bool{}
		kept := list[:0]
		for _, t := range list {
			s, ok := byName[t.Name]
			if !ok {
				hint := didYouMean(t.Name, names, "define it above: vrrp_script "+t.Name+" { script \"...\" }")
				d.Add(Diagnostic{Severity: Warning, Code: "unknown-script", Pos: t.Pos, Keyword: "track_script", Hint: hint,
					Name: t.Name, Keepalived: diag.Skips,
					Message: fmt.Sprintf("there is no vrrp_script %q, so this entry will never trigger a "+
						"failover of %s (keepalived also ignores the entry)", lex.Shorten(t.Name), owner)})
				continue
			}
			if mine[t.Name] {
				d.WarnSkipf(t.Pos, "duplicate-name", "track_script", "delete this line",
					"%s tracks %q twice; this line is ignored", owner, t.Name)
				continue
			}
			mine[t.Name], used[t.Name] = true, true
			if s.Pos.File == t.Pos.File && s.Pos.Line > t.Pos.Line {
				d.WarnSkipf(t.Pos, "defined-later", "track_script", "move the vrrp_script above its first use",
					"vrrp_script %q is defined below, at %s; quorate accepts this order, but keepalived would "+
						"not find the script", t.Name, s.Pos)
			}
			kept = append(kept, t)
		}
		return kept
	}
	for _, i := range d.cfg.Instances {
		i.TrackScripts = resolve("vrrp_instance "+i.Name, i.TrackScripts)
	}
	for _, g := range d.cfg.SyncGroups {
		g.TrackScripts = resolve("vrrp_sync_group "+g.Name, g.TrackScripts)
	}
	for _, t := range d.cfg.Cluster.RouteTracks() {
		used[t.Name] = true
	}
	for _, s := range d.cfg.Scripts {
		if !used[s.Name] && len(d.cfg.Instances) > 0 {
			d.Infof(s.Pos, "unused-script", "vrrp_script",
				"add it to the track_script block of the vrrp_instance that depends on it",
				"vrrp_script %q is not tracked by any instance and does not run", s.Name)
		}
	}
}

// checkTrackers finds lines that track what nobody defines. An instance or a group goes on without
// the line, as in keepalived; a real server would be in service without being checked.
func (d *decoder) checkTrackers() {
	files, processes, bfds := map[string]Pos{}, map[string]Pos{}, map[string]Pos{}
	for _, f := range d.cfg.TrackFiles {
		files[f.Name] = f.Pos
	}
	for _, p := range d.cfg.TrackProcesses {
		processes[p.Name] = p.Pos
	}
	for _, b := range d.cfg.BFDs {
		bfds[b.Name] = b.Pos
	}
	look := func(owner string, list []Track, defined map[string]Pos, kw, block string) []Track {
		return slices.DeleteFunc(list, func(t Track) bool {
			at, ok := defined[t.Name]
			switch {
			case !ok:
				hint := didYouMean(t.Name, slices.Sorted(maps.Keys(defined)),
					"define it above: "+block+" "+t.Name+" { ... }")
				if owner == "" {
					d.Errorf(t.Pos, "unknown-tracker", kw, hint, "there is no %s %q", block, lex.Shorten(t.Name))
				} else {
					d.WarnSkipf(t.Pos, "unknown-tracker", kw, hint,
						"there is no %s %q, so this entry will never trigger a failover of %s (keepalived "+
							"also ignores the entry)", block, lex.Shorten(t.Name), owner)
				}
			case at.File == t.Pos.File && at.Line > t.Pos.Line:
				d.WarnSkipf(t.Pos, "defined-later", kw, "move the "+block+" above this line",
					"%s %s is defined below, at %s; keepalived would not find it", block, t.Name, at)
			}
			return !ok
		})
	}
	for _, i := range d.cfg.Instances {
		owner := "vrrp_instance " + i.Name
		i.TrackFiles = look(owner, i.TrackFiles, files, "track_file", "track_file")
		i.TrackProcesses = look(owner, i.TrackProcesses, processes, "track_process", "vrrp_track_process")
		i.TrackBFDs = look(owner, i.TrackBFDs, bfds, "track_bfd", "bfd_instance")
		d.checkTrackedServices(i)
	}
	for _, g := range d.cfg.SyncGroups {
		owner := "vrrp_sync_group " + g.Name
		g.TrackFiles = look(owner, g.TrackFiles, files, "track_file", "track_file")
		g.TrackProcesses = look(owner, g.TrackProcesses, processes, "track_process", "vrrp_track_process")
		g.TrackBFDs = look(owner, g.TrackBFDs, bfds, "track_bfd", "bfd_instance")
	}
	look("", d.facts.fileChecks, files, "track_file", "track_file")
	look("", d.facts.bfdChecks, bfds, "name", "bfd_instance")
}

// checkTrackedServices: a weight of 0 would mean FAULT, on all directors at once when the real
// servers are dead.
func (d *decoder) checkTrackedServices(i *Instance) {
	const kw = "track_service"
	for k := range i.TrackServices {
		t := &i.TrackServices[k]
		def(&t.Weight, ServiceWeight)
		switch {
		case t.Weight.V == 0:
			d.Errorf(t.Weight.Pos, "out-of-range", kw, fmt.Sprintf("use: %s weight %d", t.Name,
				ServiceWeight),
				`weight 0 means "enter FAULT on failure", which track_service does not allow. If the real `+
					`servers of %s went down, every director would enter FAULT and give `+
					`up the VIPs`, lex.Shorten(t.Name))
		case d.skipped: // it may be one of those that an outline does not have
		case slices.Contains(d.facts.suspended, t.Name):
			d.Errorf(t.Pos, "conflict", kw, "remove either track_service or ha_suspend",
				"track_service cannot track virtual_server %s, which has ha_suspend. That option stops "+
					"the health checks on a backup, so the backup would never see the real servers recover",
				lex.Shorten(t.Name))
		case t.Name == TrackBGP && (d.cfg.Cluster.BGP != nil || !slices.Contains(d.shorts(), t.Name)):
			d.checkTrackedBGP(t)
		case !slices.Contains(d.shorts(), t.Name):
			hint := didYouMean(t.Name, d.shorts(), "use ADDRESS:PORT of a virtual_server, the name of its "+
				"virtual_server_group, or fwmark-N")
			d.Errorf(t.Pos, "unknown-tracker", kw, hint, "there is no virtual_server %q", lex.Shorten(t.Name))
		}
	}
}

// commandUser reads USER [GROUP].
func commandUser(field func(*decoder) *Command) setter {
	return func(d *decoder, s *syntax.Stmt) {
		if w, ok := d.arg(s, 1, "user"); ok {
			field(d).User = w.Text
			if g, ok := d.groupName(s, 2); ok {
				field(d).Group = g.Text
			}
		}
	}
}
