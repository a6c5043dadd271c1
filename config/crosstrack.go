package config

import (
	"fmt"
	"slices"
	"strings"
)

// checkTrackers finds lines that track what nobody defines. An instance or a group goes on without
// the line, as in keepalived; a real server would be in service without being checked.
func (c *ctx) checkTrackers() {
	files, processes, bfds := map[string]Pos{}, map[string]Pos{}, map[string]Pos{}
	for _, f := range c.cfg.TrackFiles {
		files[f.Name] = f.Pos
	}
	for _, p := range c.cfg.TrackProcesses {
		processes[p.Name] = p.Pos
	}
	for _, b := range c.cfg.BFDs {
		bfds[b.Name] = b.Pos
	}
	look := func(owner string, list []Track, defined map[string]Pos, kw, block string) []Track {
		return slices.DeleteFunc(list, func(t Track) bool {
			at, ok := defined[t.Name]
			switch {
			case !ok:
				hint := "define it above: " + block + " " + t.Name + " { ... }"
				names := make([]string, 0, len(defined))
				for n := range defined {
					names = append(names, n)
				}
				slices.Sort(names)
				if n, ok := nearest(t.Name, names); ok {
					hint = "did you mean " + n + "?"
				}
				if owner == "" {
					c.errorf(t.Pos, "unknown-tracker", kw, hint, "there is no %s %q", block, shorten(t.Name))
				} else {
					c.warnf(t.Pos, "unknown-tracker", kw, hint,
						"there is no %s %q: %s does not track it, as in keepalived, so a failure does not move the VIPs", block, shorten(t.Name), owner)
				}
			case at.File == t.Pos.File && at.Line > t.Pos.Line:
				c.warnf(t.Pos, "defined-later", kw, "move the "+block+" above this line",
					"%s %s is defined at %s; keepalived would not find it", block, t.Name, at)
			}
			return !ok
		})
	}
	for _, i := range c.cfg.Instances {
		owner := "vrrp_instance " + i.Name
		i.TrackFiles = look(owner, i.TrackFiles, files, "track_file", "track_file")
		i.TrackProcesses = look(owner, i.TrackProcesses, processes, "track_process", "vrrp_track_process")
		i.TrackBFDs = look(owner, i.TrackBFDs, bfds, "track_bfd", "bfd_instance")
		c.checkTrackedServices(i)
	}
	for _, g := range c.cfg.SyncGroups {
		owner := "vrrp_sync_group " + g.Name
		g.TrackFiles = look(owner, g.TrackFiles, files, "track_file", "track_file")
		g.TrackProcesses = look(owner, g.TrackProcesses, processes, "track_process", "vrrp_track_process")
		g.TrackBFDs = look(owner, g.TrackBFDs, bfds, "track_bfd", "bfd_instance")
	}
	look("", c.facts.fileChecks, files, "track_file", "track_file")
	look("", c.facts.bfdChecks, bfds, "name", "bfd_instance")
}

// checkTrackedServices: a weight of 0 would mean FAULT, on all directors at once when the real
// servers are dead.
func (c *ctx) checkTrackedServices(i *Instance) {
	const kw = "track_service"
	if len(i.TrackServices) == 0 {
		return
	}
	for k := range i.TrackServices {
		t := &i.TrackServices[k]
		if !t.Weight.Set {
			t.Weight.V = ServiceWeight
		}
		switch {
		case t.Weight.V == 0:
			c.errorf(t.Weight.Pos, "out-of-range", kw, fmt.Sprintf("write: %s weight %d", t.Name,
				ServiceWeight),
				"weight 0 means FAULT: if the real servers of %s are down, every director gives up the VIPs", shorten(t.Name))
		case *c.passed: // it may be one of those that an outline does not have
		case slices.Contains(c.facts.suspended, t.Name):
			c.errorf(t.Pos, "conflict", kw, "remove either track_service or ha_suspend",
				"virtual_server %s has ha_suspend: a director that has given up the VIPs stops checking "+
					"the real servers, so it never detects their recovery", shorten(t.Name))
		case !slices.Contains(c.shorts(), t.Name):
			hint := "write ADDRESS:PORT of a virtual_server, the name of its virtual_server_group, or fwmark-N"
			if n, ok := nearest(t.Name, c.shorts()); ok {
				hint = "did you mean " + n + "?"
			}
			c.errorf(t.Pos, "unknown-tracker", kw, hint, "there is no virtual_server %q", shorten(t.Name))
		}
	}
}

// checkTrackGroups finds static lines that name a track_group nobody defines.
func (c *ctx) checkTrackGroups() {
	var names []string
	have := map[string]bool{}
	for _, g := range c.cfg.TrackGroups {
		names = append(names, g.Name)
		have[g.Name] = true
		for _, m := range g.Members {
			if !slices.ContainsFunc(c.cfg.Instances, func(i *Instance) bool { return i.Name == m.V }) {
				c.warnf(m.Pos, "unknown-instance", "group", "write the name of a vrrp_instance",
					"track_group %s: there is no vrrp_instance %q", g.Name, shorten(m.V))
			}
		}
	}
	look := func(at Pos, name string) {
		if have[name] {
			return
		}
		hint := "define track_group " + name + " { group { INSTANCE } }"
		if n, ok := nearest(name, names); ok {
			hint = "did you mean " + n + "?"
		}
		c.errorf(at, "unknown-group", "track_group", hint, "there is no track_group %q", shorten(name))
	}
	for _, a := range c.cfg.StaticAddresses {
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
	for _, r := range c.cfg.StaticRoutes {
		options(r.Options)
	}
	for _, r := range c.cfg.StaticRules {
		options(r.Options)
	}
}

// scripts finds a weight that some directors have and others not, such as one that has joined since:
// a failure takes the addresses from those, and a little priority from the others.
func (x *across) scripts() {
	have, lack := map[string][]string{}, map[string][]string{}
	first := map[string]*Script{}
	var names []string
	for _, node := range x.nodes {
		for _, s := range x.configs[node].Scripts {
			if s.Weight.V == 0 {
				lack[s.Name] = append(lack[s.Name], node)
				continue
			}
			if have[s.Name] == nil {
				first[s.Name], names = s, append(names, s.Name)
			}
			have[s.Name] = append(have[s.Name], node)
		}
	}
	for _, name := range names {
		if without := lack[name]; len(without) > 0 {
			x.warnf(first[name].Weight.Pos, "nodes-differ", "weight",
				fmt.Sprintf("add: @%s weight %d", without[0], first[name].Weight.V),
				"vrrp_script %s has a weight on %s but none on %s. Without a weight, a script failure puts "+
					"the instance in FAULT", name,
				strings.Join(have[name], ", "), strings.Join(without, ", "))
		}
	}
}
