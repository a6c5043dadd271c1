package config

import (
	"cmp"
	"slices"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/syntax"
)

func groupRules() []rule {
	const G = "vrrp_sync_group"
	return []rule{
		{block: "", keyword: G, args: 1, open: openGroup, close: closeGroup},
		{block: G, keyword: "group", open: openMembers,
			each: wordList(func(d *decoder) *[]Value[string] { return &d.group.Members })},
		{block: G, keyword: "track_interface", each: trackList("track_interface", -253, 253,
			func(d *decoder) *[]Track { return &d.group.TrackIfaces })},
		{block: G, keyword: "track_script", each: trackList("track_script", -253, 253, func(d *decoder) *[]Track { return &d.group.TrackScripts })},
		{block: G, keyword: "track_file", each: trackList("track_file", -254, 254, func(d *decoder) *[]Track { return &d.group.TrackFiles })},
		{block: G, keyword: "track_process", each: trackList("track_process", -254, 254, func(d *decoder) *[]Track { return &d.group.TrackProcesses })},
		{block: G, keyword: "track_bfd", each: trackList("track_bfd", -253, 253, func(d *decoder) *[]Track { return &d.group.TrackBFDs })},
		{block: G, keyword: "notify_master", args: anyWords, set: command(func(d *decoder) **Command { return &d.group.NotifyMaster })},
		{block: G, keyword: "notify_backup", args: anyWords, set: command(func(d *decoder) **Command { return &d.group.NotifyBackup })},
		{block: G, keyword: "notify_fault", args: anyWords, set: command(func(d *decoder) **Command { return &d.group.NotifyFault })},
		{block: G, keyword: "notify_stop", args: anyWords, set: command(func(d *decoder) **Command { return &d.group.NotifyStop })},
		{block: G, keyword: "notify", args: anyWords, set: command(func(d *decoder) **Command { return &d.group.Notify })},
		{block: G, keyword: "smtp_alert", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.group.SMTPAlert })},
		{block: G, keyword: "global_tracking", set: flag(func(d *decoder) *Value[bool] { return &d.group.TrackingWeights })},
		{block: G, keyword: "sync_group_tracking_weight", set: flag(func(d *decoder) *Value[bool] { return &d.group.TrackingWeights })},
		{block: G, keyword: "notify_priority_changes", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &d.group.NotifyPriority })},
	}
}

func openGroup(d *decoder, s *syntax.Stmt) bool {
	w, ok := d.newName(s)
	if !ok {
		return false
	}
	d.group = &SyncGroup{Name: w.Text, Pos: s.Pos}
	d.cfg.SyncGroups = append(d.cfg.SyncGroups, d.group)
	return true
}

func openMembers(d *decoder, s *syntax.Stmt) bool {
	if len(d.group.Members) > 0 {
		d.WarnSkipf(s.Pos, "duplicate-keyword", "group", "list all members in one group block",
			"vrrp_sync_group %s has members already; keepalived ignores this block and the lines after it",
			d.group.Name)
	}
	return true
}

func closeGroup(d *decoder, s *syntax.Stmt) {
	g := d.group
	d.group = nil
	switch len(g.Members) {
	case 0:
		d.Skipf(s.Pos, "missing-keyword", "group", "add: group { INSTANCE INSTANCE }",
			"vrrp_sync_group %s has no members; keepalived removes it", g.Name)
	case 1:
		if len(s.Children) == 1 { // otherwise its scripts and trackers are what it is for
			d.Warnf(g.Members[0].Pos, "single-member", "group",
				"add the other instances that should change state together",
				"vrrp_sync_group %s has only one member, so there is nothing to synchronize", g.Name)
		}
	}
}

// trackGroupRules are those of track_group.
func trackGroupRules() []rule {
	const G = "track_group"
	return []rule{
		{block: "", keyword: G, args: 1, open: func(d *decoder, s *syntax.Stmt) bool {
			w, ok := d.newName(s)
			if !ok {
				return false
			}
			d.cfg.TrackGroups = append(d.cfg.TrackGroups, &TrackGroup{Name: w.Text, Pos: s.Pos})
			return true
		}, close: func(d *decoder, s *syntax.Stmt) {
			if g := lastOf(d.cfg.TrackGroups); len(g.Members) == 0 {
				d.Warnf(s.Pos, "missing-keyword", G, "add: group { INSTANCE INSTANCE }",
					"track_group %s has no members", g.Name)
			}
		}},
		{block: G, keyword: "group", each: wordList(func(d *decoder) *[]Value[string] { return &lastOf(d.cfg.TrackGroups).Members })},
	}
}

// garpGroupRules are those of garp_group: how fast announcements may be sent.
func garpGroupRules() []rule {
	const G = "garp_group"
	return []rule{
		{block: "", keyword: G, open: func(d *decoder, s *syntax.Stmt) bool {
			d.garp = &GARPGroup{Pos: s.Pos}
			d.cfg.GARPGroups = append(d.cfg.GARPGroups, d.garp)
			return true
		}, close: closeGARPGroup},
		{block: G, keyword: "garp_interval", args: 1,
			set: duration(6, 0, microMax, func(d *decoder) *Value[time.Duration] { return &d.garp.GARPInterval })},
		{block: G, keyword: "gna_interval", args: 1,
			set: duration(6, 0, microMax, func(d *decoder) *Value[time.Duration] { return &d.garp.GNAInterval })},
		{block: G, keyword: "interface", args: 1, set: interfaceName(func(d *decoder) *Value[string] { return &d.garp.Interface })},
		{block: G, keyword: "interfaces", each: wordList(func(d *decoder) *[]Value[string] { return &d.garp.Interfaces })},
	}
}

func closeGARPGroup(d *decoder, s *syntax.Stmt) {
	g := d.garp
	d.garp = nil
	if !g.Interface.Set && len(g.Interfaces) == 0 {
		d.Warnf(s.Pos, "missing-keyword", "garp_group", "add: interfaces { IF IF }",
			"garp_group has no interface and has no effect")
	}
	again := func(name Value[string], before []Value[string]) bool {
		listed := func(v Value[string]) bool { return v.V == name.V }
		found := slices.ContainsFunc(before, listed)
		for _, o := range d.cfg.GARPGroups[:len(d.cfg.GARPGroups)-1] {
			found = found || listed(o.Interface) || slices.ContainsFunc(o.Interfaces, listed)
		}
		if found {
			d.WarnSkipf(name.Pos, "duplicate-name", "garp_group", "list it once",
				"%s is already in a garp_group; this entry is ignored, as in keepalived", name.V)
		}
		return found
	}
	before := []Value[string]{}
	if g.Interface.Set && again(g.Interface, nil) {
		g.Interface = Value[string]{}
	} else if g.Interface.Set {
		before = append(before, g.Interface)
	}
	g.Interfaces = slices.DeleteFunc(g.Interfaces, func(name Value[string]) bool {
		found := again(name, before)
		before = append(before, name)
		return found
	})
	if !g.GARPInterval.Set && !g.GNAInterval.Set {
		d.Warnf(s.Pos, "missing-keyword", "garp_group", "add: garp_interval SECONDS",
			"garp_group has no interval and has no effect")
	}
}

// checkGroups: members must exist, belong to one group, and be more than names.
func (d *decoder) checkGroups() {
	byName := map[string]*Instance{}
	var names []string
	for _, i := range d.cfg.Instances {
		byName[i.Name] = i
		names = append(names, i.Name)
	}
	owner := map[string]*SyncGroup{}
	for _, g := range d.cfg.SyncGroups {
		kept := g.Members[:0]
		for _, m := range g.Members {
			if byName[m.V] == nil {
				hint := "define vrrp_instance " + m.V
				if !d.Full() { // the search is slow, and the error would be dropped
					hint = didYouMean(m.V, names, hint)
				}
				d.Skipf(m.Pos, "unknown-instance", "group", hint,
					"there is no vrrp_instance %q; keepalived would omit it from vrrp_sync_group %s",
					lex.Shorten(m.V), g.Name)
				continue
			}
			if old := owner[m.V]; old != nil {
				d.Skipf(m.Pos, "duplicate-member", "group", "list each instance in one group only",
					"vrrp_instance %s is already a member of vrrp_sync_group %s at %s", m.V, old.Name,
					old.Pos)
				continue
			}
			owner[m.V] = g
			kept = append(kept, m)
		}
		g.Members = kept
		d.groupWeights(g, byName)
	}
	d.checkCluster()
	if daemon := d.cfg.Global.LVSSyncDaemon; daemon != nil && daemon.Inst != "" && byName[daemon.Inst] == nil {
		hint := didYouMean(daemon.Inst, names, "define vrrp_instance "+daemon.Inst)
		d.Errorf(daemon.Pos, "unknown-instance", "lvs_sync_daemon", hint,
			"there is no vrrp_instance %q; keepalived would run no sync daemon",
			lex.Shorten(daemon.Inst))
	}
}

// groupWeights: a weight would let members want different states, so keepalived takes it
// away from members of a group unless told otherwise.
func (d *decoder) groupWeights(g *SyncGroup, byName map[string]*Instance) {
	if g.TrackingWeights.V {
		return
	}
	for _, m := range g.Members {
		d.eachWeighted(byName[m.V], func(kw string, t Track) {
			d.Warnf(cmp.Or(t.Weight.Pos, t.Pos), "group-weight", "weight",
				orFault(kw)+"add sync_group_tracking_weight to the group",
				"the weight of %s is ignored, as in keepalived, because the instance that tracks it is "+
					"in vrrp_sync_group %s", t.Name, g.Name)
		})
	}
}

// checkTrackGroups finds static lines that name a track_group nobody defines.
func (d *decoder) checkTrackGroups() {
	var names []string
	have := map[string]bool{}
	for _, g := range d.cfg.TrackGroups {
		names = append(names, g.Name)
		have[g.Name] = true
		for _, m := range g.Members {
			if !slices.ContainsFunc(d.cfg.Instances, func(i *Instance) bool { return i.Name == m.V }) {
				d.Warnf(m.Pos, "unknown-instance", "group", "use the name of a vrrp_instance",
					"track_group %s: there is no vrrp_instance %q", g.Name, lex.Shorten(m.V))
			}
		}
	}
	look := func(at Pos, name string) {
		if have[name] {
			return
		}
		hint := didYouMean(name, names, "define track_group "+name+" { group { INSTANCE } }")
		d.Errorf(at, "unknown-group", "track_group", hint, "there is no track_group %q", lex.Shorten(name))
	}
	for _, a := range d.cfg.StaticAddresses {
		if name, ok := a.Option("track_group"); ok {
			look(a.Pos, name)
		}
	}
	options := func(list []Option) {
		for _, o := range list {
			if o.Name == "track_group" {
				look(o.Pos, o.Value)
			}
		}
	}
	for _, r := range d.cfg.StaticRoutes {
		options(r.Options)
	}
	for _, r := range d.cfg.StaticRules {
		options(r.Options)
	}
}
