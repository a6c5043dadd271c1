package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// Render reads one file for every director of a cluster and checks what only shows when
// their configurations stand side by side. nodes are config-ids. A finding that holds for
// some of them only says for which (Diagnostic.Nodes). The map has an entry for each node,
// also when there are errors.
func Render(main string, src Source, nodes []string) (map[string]*Config, Diagnostics) {
	return RenderOn(main, src, nodes, nil)
}

// RenderOn is Render for directors whose addresses are known, by director and interface: hints name
// them.
func RenderOn(main string, src Source, nodes []string,
	hosts map[string]map[string][]netip.Addr) (map[string]*Config, Diagnostics) {
	return new(Renderer).RenderOn(main, src, nodes, hosts)
}

// Renderer reads files for several directors. What is the same for all of them is read once, and
// not again while the files that follow have it too. So it keeps the last configurations in memory,
// and nobody may change them. The zero value is ready; one caller at a time uses it.
type Renderer struct {
	// ShareChecks is Options.ShareChecks for all readings. It must not change after the first one.
	ShareChecks bool

	memo Memo
	last []reading // newest first
}

// reading is what a director makes of files.
type reading struct {
	main, node string
	files      Files
	cfg        *Config
	found      Diagnostics
	ids        []syntax.Word
	services   []movedService // parallel to cfg.VirtualServers, if there are no errors
}

// lastTexts is how many files a Renderer knows by heart: those that run, and those that are pushed.
const lastTexts = 2

// Parse is [Parse] for one of the directors. See Memo for the positions in services.
func (r *Renderer) Parse(main string, src Source, node string) (*Config, Diagnostics) {
	cfg, ds, _ := r.read(main, src, node)
	return cfg, ds
}

func (r *Renderer) read(main string, src Source, node string) (*Config, Diagnostics, []syntax.Word) {
	one := r.reading(main, src, node)
	return one.cfg, slices.Clone(one.found), one.ids
}

func (r *Renderer) reading(main string, src Source, node string) reading {
	files, inMemory := src.(Files)
	for _, old := range r.last {
		if inMemory && old.node == node && old.main == main && maps.Equal(old.files, files) {
			return old
		}
	}
	r.memo.shared = true
	cfg, ds, ids := r.memo.parse(main, src, Options{ConfigID: node, ShareChecks: r.ShareChecks})
	one := reading{main, node, files, cfg, ds, ids, r.memo.services}
	r.keep(one)
	return one
}

// keep forgets the oldest files for a reading of others.
func (r *Renderer) keep(one reading) {
	texts, last := 1, one
	r.last = slices.DeleteFunc(r.last, func(old reading) bool {
		if old.main != last.main || !maps.Equal(old.files, last.files) {
			texts++
		}
		last = old
		return texts > lastTexts
	})
	r.last = slices.Insert(r.last, 0, one)
}

// RenderOn is [RenderOn].
func (r *Renderer) RenderOn(main string, src Source, nodes []string,
	hosts map[string]map[string][]netip.Addr) (map[string]*Config, Diagnostics) {
	old := r.last != nil
	out, ds, compared := r.render(main, src, nodes, hosts)
	if old && compared {
		// What compares directors names lines, which are those of the files before.
		*r = Renderer{ShareChecks: r.ShareChecks}
		out, ds, _ = r.render(main, src, nodes, hosts)
	}
	return out, ds
}

// render also says whether it has found something by comparing the services of directors.
func (r *Renderer) render(main string, src Source, nodes []string,
	hosts map[string]map[string][]netip.Addr) (out map[string]*Config, ds Diagnostics, compared bool) {
	nodes = slices.Clone(nodes)
	slices.Sort(nodes)
	nodes = slices.Compact(nodes)
	out = make(map[string]*Config, len(nodes))
	m := merger{index: map[string]int{}}
	var ids []syntax.Word
	seen := map[string]bool{}
	for _, node := range nodes {
		cfg, ds, found := r.read(main, src, node)
		out[node] = cfg
		for _, d := range ds {
			m.add(node, d)
		}
		for _, w := range found {
			if !seen[w.Text] {
				seen[w.Text] = true
				ids = append(ids, w)
			}
		}
	}
	s := &diag.Sink{List: slices.DeleteFunc(m.finish(len(nodes)), diag.NamesUnknownInstance)}       // see names
	s.List = slices.DeleteFunc(s.List, func(d Diagnostic) bool { return d.Code == diag.CodeEmpty }) // see renders-empty
	if len(nodes) == 0 {
		s.Errorf(At(main, 0, 0), "no-nodes", "", "pass the name of at least one director",
			"cannot check %s: no director names were given", main)
	}
	if slices.ContainsFunc(s.List, func(d Diagnostic) bool {
		return d.Severity == Error && (d.Code == diag.CodeInvisible || d.Code == diag.CodeLookalike)
	}) {
		return out, s.Close(), false // comparing the fragments that could be read would mislead
	}
	readable := !s.List.HasErrors()
	for _, w := range ids {
		if slices.Contains(nodes, w.Text) {
			continue
		}
		hint := "the directors are " + strings.Join(nodes, ", ")
		// d3 is no slip for d1, but a director that has left, or is still to come.
		if n, ok := schema.Nearest(w.Text, nodes); ok && withoutDigits(n) != withoutDigits(w.Text) {
			hint = "did you mean " + n + "? " + hint
		} else {
			hint = "if " + w.Text + " has left the cluster, delete the lines that apply only to it; " + hint
		}
		s.Warnf(w.Pos, "unknown-config-id", "@"+w.Text, hint, "no director is called %q", w.Text)
	}
	empty := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		return len(out[node].Instances)+len(out[node].VirtualServers)+len(out[node].Cluster.ActiveVIPs()) > 0
	})
	if readable && len(empty) > 0 {
		hint := "check the @ prefixes: every director needs at least one vrrp_instance or virtual_server"
		absent := func(id syntax.Word) bool { return !slices.Contains(nodes, id.Text) }
		if len(empty) == len(nodes) && !slices.ContainsFunc(ids, absent) { // no prefix hides a block
			hint = "add one, or use the main file if this is an included one; " +
				"static addresses, routes and other settings are not enough"
		}
		s.Add(Diagnostic{Severity: Error, Code: "renders-empty", Pos: At(main, 0, 0), Nodes: empty,
			Message: "the file has neither a vrrp_instance nor a virtual_server",
			Hint:    hint})
	}
	x := crossCheck{Sink: s, nodes: nodes, hosts: hosts, configs: out, weights: map[string]map[string]int{}}
	for _, node := range nodes {
		x.weights[node] = trackerWeights(out[node])
	}
	x.names(main, src, ids)
	x.instances()
	x.addresses()
	x.numbers()
	x.scripts()
	before := s.Marks()
	x.services()
	x.bgp()
	compared = s.Marks() > before
	x.groups()
	x.crossed()
	return out, s.Close(), compared
}

func withoutDigits(name string) string {
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return '0' <= r && r <= '9' }), "")
}

// merger joins findings that several directors share.
type merger struct {
	list  Diagnostics
	index map[string]int
}

func (m *merger) add(node string, d Diagnostic) {
	key := fmt.Sprintf("%d|%s|%s|%s|%s", d.Severity, d.Code, d.Pos, d.Message, d.Hint)
	i, ok := m.index[key]
	if !ok {
		i = len(m.list)
		m.index[key] = i
		m.list = append(m.list, d)
	}
	if l := m.list[i].Nodes; len(l) == 0 || l[len(l)-1] != node {
		m.list[i].Nodes = append(l, node)
	}
}

func (m *merger) finish(nodes int) Diagnostics {
	for i := range m.list {
		if len(m.list[i].Nodes) == nodes {
			m.list[i].Nodes = nil
		}
	}
	return m.list
}

// crossCheck compares the configurations of different directors.
type crossCheck struct {
	*diag.Sink
	nodes   []string
	configs map[string]*Config
	hosts   map[string]map[string][]netip.Addr // see RenderOn
	weights map[string]map[string]int          // weights of each director's trackers, see trackerWeights
}

// placed is an instance as one director has it.
type placed struct {
	node string
	*Instance
}

func (p placed) at(pos Pos) string {
	return cmp.Or(pos, p.Pos).String()
}

func (x *crossCheck) instances() {
	byName := map[string][]placed{}
	var names []string
	for _, node := range x.nodes {
		for _, i := range x.configs[node].Instances {
			if byName[i.Name] == nil {
				names = append(names, i.Name)
			}
			byName[i.Name] = append(byName[i.Name], placed{node, i})
		}
	}
	for _, name := range names {
		all := byName[name]
		if len(all) == 1 && len(x.nodes) > 1 {
			x.Warnf(all[0].Pos, "no-backup", "vrrp_instance", "configure it on another director as well",
				"vrrp_instance %s exists on director %s only, so it cannot fail over", name, all[0].node)
		}
		x.same(all)
		x.mixed(name, all)
		x.multicastGroups(name, all)
		x.peers(name, all)
		x.priorities(name, all)
		x.preemption(name, all)
		x.timers(name, all)
		x.releases(name, all)
		x.drains(name, all)
		x.reach(name, all)
	}
}

// mismatch is what some directors have otherwise than the first.
type mismatch struct {
	keyword, text string // the text has a place for who has it
	pos           Pos
	nodes         []string
}

// same reports what the routers of one virtual router must agree on. A difference makes
// each discard the other's adverts, so that both own the addresses (RFC 9568 7.1).
func (x *crossCheck) same(all []placed) {
	a := all[0]
	var found []mismatch
	for _, b := range all[1:] {
		add := func(kw, text string, pos Pos) {
			pos = cmp.Or(pos, b.Pos)
			for i := range found {
				if d := &found[i]; d.text == text && d.pos == pos {
					d.nodes = append(d.nodes, b.node)
					return
				}
			}
			found = append(found, mismatch{kw, text, pos, []string{b.node}})
		}
		differ := func(kw string, pa, pb Pos, va, vb any) {
			add(kw, fmt.Sprintf("%s is %v on WHO but %v on %s (%s)", kw, vb, va, a.node, a.at(pa)), pb)
		}
		if a.VRID.V != b.VRID.V && a.VRID.Set && b.VRID.Set {
			differ("virtual_router_id", a.VRID.Pos, b.VRID.Pos, a.VRID.V, b.VRID.V)
		}
		if a.Version.V != b.Version.V {
			differ("version", a.Version.Pos, b.Version.Pos, a.Version.V, b.Version.V)
		}
		if a.AdvertInt.V != b.AdvertInt.V {
			differ("advert_int", a.AdvertInt.Pos, b.AdvertInt.Pos, lex.FormatSeconds(a.AdvertInt.V), lex.FormatSeconds(b.AdvertInt.V))
		}
		if a.AuthType.V != b.AuthType.V {
			differ("auth_type", a.AuthType.Pos, b.AuthType.Pos, cmp.Or(a.AuthType.V, "none"), cmp.Or(b.AuthType.V, "none"))
		} else if a.AuthType.V != "" && a.AuthPass.V != b.AuthPass.V {
			// Passwords are not printed: findings end up in logs.
			add("auth_pass", fmt.Sprintf("auth_pass on WHO differs from the one on %s (%s)", a.node,
				a.at(a.AuthPass.Pos)),
				b.AuthPass.Pos)
		}
		if why := a.AuthHMAC.refusesHMAC(b.AuthHMAC); why != "" {
			add("auth_hmac", fmt.Sprintf("%s %s WHO", a.node, why), b.AuthHMAC.at())
		} else if why = b.AuthHMAC.refusesHMAC(a.AuthHMAC); why != "" {
			add("auth_hmac", fmt.Sprintf("WHO %s %s", why, a.node), b.AuthHMAC.at())
		}
		if va, vb := addrs(a.VIPs), addrs(b.VIPs); !slices.Equal(va, vb) {
			differ("virtual_ipaddress", lacking(a.VIPs, b.VIPs), lacking(b.VIPs, a.VIPs), va, vb)
		}
	}
	for _, d := range found {
		x.Errorf(d.pos, "nodes-differ", d.keyword,
			"use the same setting on all directors, without an @ prefix",
			"vrrp_instance %s: %s, so these directors would own the VIPs at the same time", a.Name,
			strings.Replace(d.text, "WHO", strings.Join(d.nodes, ", "), 1))
	}
}

func addrs(list []Address) []netip.Addr {
	out := make([]netip.Addr, 0, len(list))
	for _, a := range list {
		out = append(out, a.Prefix.Addr())
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return out
}

// lacking returns where list has an address that other lacks, else where list starts.
func lacking(list, other []Address) Pos {
	theirs := addrs(other)
	for _, a := range list {
		if !slices.Contains(theirs, a.Prefix.Addr()) {
			return a.Pos
		}
	}
	if len(list) == 0 {
		return Pos{}
	}
	return list[0].Pos
}

// refused reports whether a director has an error about a keyword: what it has instead is not what
// is meant.
func (x *crossCheck) refused(kw, node string) bool {
	return slices.ContainsFunc(x.List, func(d Diagnostic) bool {
		return d.Severity == Error && d.Keyword == kw && (len(d.Nodes) == 0 || slices.Contains(d.Nodes, node))
	})
}

// priorityRefused says whether one of them has a priority that nobody can compare.
func (x *crossCheck) priorityRefused(all []placed) bool {
	return slices.ContainsFunc(all, func(p placed) bool { return x.refused("priority", p.node) })
}

// priorities warns about elections that are not decided by the file.
func (x *crossCheck) priorities(name string, all []placed) {
	var masters []placed
	for _, p := range all {
		if p.State.V == "MASTER" {
			masters = append(masters, p)
		}
	}
	x.samePriority(name, slices.DeleteFunc(slices.Clone(all),
		func(p placed) bool { return x.refused("priority", p.node) }))
	if len(masters) > 1 {
		pos := cmp.Or(masters[1].State.Pos, masters[1].Pos)
		var who []string
		for _, p := range masters {
			who = append(who, p.node+" ("+p.at(p.State.Pos)+")")
		}
		x.Warnf(pos, "several-masters", "state", `use "state BACKUP" for all directors; the priority `+
			`decides which one becomes owner`,
			"vrrp_instance %s has state MASTER on several directors: %s", name, strings.Join(who, ", "))
	}
}

// weighs reports whether a tracker can change an instance's priority.
func (c *Config) weighs(i *Instance) bool {
	weighted := func(t Track) bool { return t.Weight.V != 0 }
	byScript := func(t Track) bool {
		return !t.Weight.Set && slices.ContainsFunc(c.Scripts, func(s *Script) bool { return s.Name == t.Name && s.Weight.V != 0 })
	}
	return len(i.TrackFiles)+len(i.WeightedIfaces) > 0 || slices.ContainsFunc(i.TrackScripts, byScript) ||
		slices.ContainsFunc(slices.Concat(i.TrackScripts, i.TrackServices, i.TrackProcesses, i.TrackBFDs), weighted)
}

// samePriority finds directors between which nothing in the file decides.
func (x *crossCheck) samePriority(name string, all []placed) {
	for k, p := range all {
		equal := func(q placed) bool { return q.Priority.V == p.Priority.V }
		if slices.ContainsFunc(all[:k], equal) {
			continue // said of the first
		}
		var others []string
		var pos Pos
		for _, q := range all[k+1:] {
			if equal(q) {
				others, pos = append(others, q.node), cmp.Or(pos, q.Priority.Pos, q.Pos)
			}
		}
		if len(others) == 0 {
			continue
		}
		hint := fmt.Sprintf("give each director a different priority: @%s priority NUMBER", p.node)
		text := fmt.Sprintf("vrrp_instance %s has the same priority (%d) on %s and %s (%s)", name,
			p.Priority.V, strings.Join(others, ", "), p.node, p.at(p.Priority.Pos))
		if p.Priority.V == 255 {
			x.Errorf(pos, "same-priority", "priority", hint,
				"%s: each of these directors would own the VIPs at startup", text)
			continue
		}
		// With a tracker to decide, equal priorities are the usual way to prevent a failback.
		own := x.configs[p.node]
		byRole := slices.ContainsFunc(p.TrackScripts, func(t Track) bool { return own.MarksPrimary(t.Name) })
		if !byRole && !own.weighs(p.Instance) {
			x.Warnf(pos, "same-priority", "priority", hint, "%s; the highest IP address would win the election", text)
		}
	}
}

// names finds what the block cluster says of instances that no director has: neither a member, nor
// who is only named in the file, nor one that is not.
func (x *crossCheck) names(main string, src Source, ids []syntax.Word) {
	const most = 16 // readings
	var have []string
	look := func(s *diag.Sink) (found bool) {
		for _, node := range x.nodes {
			checkNames(s, Error, &x.configs[node].Cluster, have)
		}
		return len(s.List) > 0
	}
	for _, node := range x.nodes {
		have = append(have, instanceNames(x.configs[node])...)
	}
	if len(ids) > most || !look(&diag.Sink{}) {
		return
	}
	for _, id := range append(slices.Clone(ids), syntax.Word{}) {
		if !slices.Contains(x.nodes, id.Text) {
			cfg, _, _ := read(main, src, Options{ConfigID: id.Text, NoServices: true}, mode{})
			have = append(have, instanceNames(cfg)...)
		}
	}
	look(x.Sink)
}

// numbers finds one virtual_router_id on one network under two names: the directors would
// take each other's adverts for their own virtual router's.
func (x *crossCheck) numbers() {
	type key struct {
		iface string
		vrid  int
		six   bool
	}
	seen := map[key]placed{}
	for _, node := range x.nodes {
		for _, i := range x.configs[node].Instances {
			if !i.VRID.Set || !i.Interface.Set || len(i.UnicastPeers) > 0 {
				continue
			}
			k := key{i.Interface.V, i.VRID.V, i.Family.V == 6}
			old, ok := seen[k]
			if !ok {
				seen[k] = placed{node, i}
				continue
			}
			if old.node != node && old.Name != i.Name {
				x.Errorf(i.VRID.Pos, "duplicate-vrid", "virtual_router_id",
					"if these are meant to be one instance, give them the same name; otherwise use different VRIDs",
					"virtual_router_id %d on %s is used by both vrrp_instance %s (director %s) and "+
						"vrrp_instance %s (director %s, %s). The two instances would compete in one election",
					i.VRID.V, i.Interface.V, i.Name, node, old.Name, old.node, old.VRID.Pos)
			}
		}
	}
}

// addresses finds a virtual IP that two directors hold under different VRIDs: the two
// would never hear of each other.
func (x *crossCheck) addresses() {
	seen := map[ScopedAddr]placed{}
	for _, node := range x.nodes {
		for _, i := range x.configs[node].Instances {
			for _, a := range i.Addresses() {
				old, ok := seen[i.Scoped(a)]
				if !ok {
					seen[i.Scoped(a)] = placed{node, i}
					continue
				}
				// One name may mean different links on two directors. It does if this one has the
				// other instance too, with the address on another interface.
				if i.Scoped(a).Link != "" && slices.ContainsFunc(x.configs[node].Instances,
					func(o *Instance) bool { return o.Name == old.Name && o.Has(a.Prefix.Addr()) }) {
					continue
				}
				if old.node != node && old.Name != i.Name && old.VRID.V != i.VRID.V {
					x.Errorf(a.Pos, "address-conflict", "virtual_ipaddress",
						"list the VIP in the same vrrp_instance on all directors",
						"%s would have two owners: it belongs to vrrp_instance %s (VRID %d) on %s, but to "+
							"%s (VRID %d) on %s (%s)",
						a.Prefix.Addr(), i.Name, i.VRID.V, node, old.Name, old.VRID.V, old.node, old.Pos)
				}
			}
		}
	}
}
