package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/config/internal/lex"
)

// mixed refuses an instance with unicast adverts on some directors and multicast on others: each
// kind discards the other (as in keepalived). The hint has all lines that unicast for all needs.
func (x *crossCheck) mixed(name string, all []placed) {
	var uni, multi, lines, lacking []string
	var first Peer
	all = slices.DeleteFunc(slices.Clone(all), func(p placed) bool { return p.LacksPeers() }) // it sends nothing
	for _, p := range all {
		if len(p.UnicastPeers) == 0 {
			multi = append(multi, p.node)
			if p.emptyPeers.Line == 0 {
				lacking = append(lacking, p.node)
			}
		} else if uni = append(uni, p.node); len(uni) == 1 {
			first = p.UnicastPeers[0]
		}
	}
	if len(uni) == 0 || len(multi) == 0 {
		return
	}
	for _, to := range all {
		own := slices.DeleteFunc(slices.Clone(x.hosts[to.node][to.Interface.V]),
			func(a netip.Addr) bool { return a.Is4() != first.Addr.Is4() })
		if to.UnicastSrcIP.Set {
			own = []netip.Addr{to.UnicastSrcIP.V}
		}
		addr := "ADDRESS-OF-" + to.node
		if len(own) > 0 {
			addr = own[0].String()
		}
		var without []string // directors that do not send to it
		for _, from := range all {
			k := slices.IndexFunc(from.UnicastPeers,
				func(u Peer) bool { return slices.Contains(own, u.Addr) })
			switch {
			case from.node == to.node:
			case k >= 0:
				addr = from.UnicastPeers[k].Addr.String()
			case len(own) > 0 || len(from.UnicastPeers) == 0 || len(to.UnicastPeers) == 0:
				without = append(without, from.node)
			}
		}
		if len(without) > 1 && len(without) == len(all)-1 {
			without = []string{"^" + to.node}
		}
		for _, w := range without {
			lines = append(lines, "@"+w+" "+addr)
		}
	}
	hint := "add to unicast_peer: " + strings.Join(lines, " and ")
	if len(lacking) > 0 {
		hint = "the unicast_peer block is missing on " + strings.Join(lacking, ", ") + ". Remove the @ " +
			"prefix from its opening and closing lines, so that all directors read the block. Then " + hint
	}
	x.List = slices.DeleteFunc(x.List, func(d Diagnostic) bool { // the hint of this one would be another
		return d.Code == "no-unicast-peer" &&
			slices.ContainsFunc(all, func(p placed) bool { return d.Pos == p.emptyPeers })
	})
	x.Errorf(first.Pos, "nodes-differ", "unicast_peer", hint,
		"vrrp_instance %s uses unicast on %s but multicast on %s; the two sides do not receive each other's "+
			"adverts, so both would own the VIPs",
		name, strings.Join(uni, ", "), strings.Join(multi, ", "))
}

// multicastGroups reports the directors that send to another multicast group than the first one.
func (x *crossCheck) multicastGroups(name string, all []placed) {
	all = slices.DeleteFunc(slices.Clone(all), func(p placed) bool { return len(p.UnicastPeers) > 0 }) // see mixed
	for _, p := range all {
		if first := all[0]; p.McastDstIP.V != first.McastDstIP.V {
			x.Errorf(cmp.Or(p.McastDstIP.Pos, p.Pos), "nodes-differ", "mcast_dst_ip",
				"use the same setting on all directors, without an @ prefix",
				"vrrp_instance %s: %s and %s send adverts to different multicast groups, so both would own the VIPs",
				name, p.node, first.node)
		}
	}
}

// peers reports each director whose unicast_src_ip is missing from the unicast_peer lists of others.
func (x *crossCheck) peers(name string, all []placed) {
	all = slices.DeleteFunc(slices.Clone(all), func(p placed) bool { return len(p.UnicastPeers) == 0 }) // see mixed
	if x.sharedSource(all) {
		return // the lists cannot be compared with wrong addresses
	}
	for _, to := range all {
		src := to.UnicastSrcIP
		silent := slices.DeleteFunc(slices.Clone(all), func(from placed) bool {
			return from.node == to.node || slices.ContainsFunc(from.UnicastPeers, func(u Peer) bool { return u.Addr == src.V })
		})
		if src.Set && len(silent) > 0 {
			x.Warnf(silent[0].UnicastPeers[0].Pos, "peer-missing", "unicast_peer",
				"add "+src.V.String()+" to unicast_peer. If NAT translates that address, ignore this warning",
				"vrrp_instance %s: %s gets no adverts from %s, and would become a second owner of the VIPs. The "+
					"unicast_peer list lacks %[2]s's address %[4]s (set at %[5]s)",
				name, to.node, nodeNames(silent), src.V, src.Pos)
		}
	}
}

// sharedSource reports directors with the same unicast_src_ip, as in a file that was copied from one of them. The
// message names no instance, so the sink lists it once.
func (x *crossCheck) sharedSource(all []placed) (found bool) {
	for _, p := range all {
		same := slices.DeleteFunc(slices.Clone(all), func(q placed) bool { return q.UnicastSrcIP.V != p.UnicastSrcIP.V })
		if p.UnicastSrcIP.Set && len(same) > 1 && same[0].node == p.node {
			found = true
			x.Warnf(p.UnicastSrcIP.Pos, "same-source", "unicast_src_ip",
				`replace the unicast_src_ip line with one "@NAME unicast_src_ip ADDRESS" per director. `+
					`Replace the unicast_peer entries with one "@^NAME ADDRESS" per director (@^NAME means all `+
					`directors except NAME). Then run clusterctl check`,
				"%s have the same unicast_src_ip, but each director must send from its own address", nodeNames(same))
		}
	}
	return found
}

// nodeNames returns "a", "a and b" or "a, b and c".
func nodeNames(list []placed) string {
	names := list[0].node
	for k, p := range list[1:] {
		if k == len(list)-2 {
			names += " and " + p.node
		} else {
			names += ", " + p.node
		}
	}
	return names
}

// groups finds sync groups with other members on another director: what changes state together here
// does not there.
func (x *crossCheck) groups() {
	type first struct {
		node string
		g    *SyncGroup
	}
	seen := map[string]first{}
	for _, node := range x.nodes {
		for _, g := range x.configs[node].SyncGroups {
			old, ok := seen[g.Name]
			if !ok {
				seen[g.Name] = first{node, g}
				continue
			}
			if va, vb := members(old.g), members(g); !slices.Equal(va, vb) {
				x.Warnf(g.Pos, "nodes-differ", "group", "use the same setting on all directors, without an @ prefix",
					"vrrp_sync_group %s contains %v on %s, but %v on %s (see %s). After a takeover, these "+
						"instances may have different owners", g.Name, vb, node, va, old.node, old.g.Pos)
			}
		}
	}
}

// crossed finds sync groups of which two directors each have the higher priority for another
// member. A group goes as a whole.
func (x *crossCheck) crossed() {
	own := func(node, name string) *Instance {
		list := x.configs[node].Instances
		if k := slices.IndexFunc(list, func(i *Instance) bool { return i.Name == name }); k >= 0 {
			return list[k]
		}
		return nil
	}
	told := map[string]bool{}
	for k, a := range x.nodes {
		for _, b := range x.nodes[k+1:] {
			for _, g := range x.configs[a].SyncGroups {
				var here, there *Instance // for which a, and b, has the higher priority
				for _, m := range g.Members {
					switch p, q := own(a, m.V), own(b, m.V); {
					case p == nil || q == nil || p.Priority.V == q.Priority.V:
					case p.Priority.V > q.Priority.V:
						here = cmp.Or(here, p)
					default:
						there = cmp.Or(there, q)
					}
				}
				if here == nil || there == nil || told[g.Name] {
					continue
				}
				told[g.Name] = true
				x.Warnf(cmp.Or(there.Priority.Pos, there.Pos), "crossed-priorities", "priority",
					"give one director the higher priority in all instances of the group",
					"vrrp_sync_group %s: %s has the higher priority in %s (%d vs. %d), but %s has it in "+
						"%s (%d vs. %d). The instances move together, so neither director can "+
						"preempt the other", g.Name,
					a, here.Name, here.Priority.V, own(b, here.Name).Priority.V, b, there.Name,
					there.Priority.V, own(a, there.Name).Priority.V)
			}
		}
	}
}

func members(g *SyncGroup) (names []string) {
	for _, m := range g.Members {
		names = append(names, m.V)
	}
	slices.Sort(names)
	return names
}

// preemption finds nopreempt where it does not do what it was written for, and a state MASTER that
// loses at once.
func (x *crossCheck) preemption(name string, all []placed) {
	top := all[0]
	var masters []placed
	for _, p := range all {
		if p.Priority.V > top.Priority.V {
			top = p
		}
		if p.State.V == "MASTER" {
			masters = append(masters, p)
		}
	}
	if len(masters) == 1 && masters[0].Priority.V < top.Priority.V {
		m := masters[0]
		hint := "give " + m.node + ` the highest priority, or use "state BACKUP" for all directors`
		if top.NoPreempt.V {
			x.Warnf(cmp.Or(m.State.Pos, m.Pos), "master-not-first", "state", hint,
				"vrrp_instance %s: %s has state MASTER, so it claims the VIPs at startup, although %s has "+
					"the higher priority (%d vs. %d)",
				name, m.node, top.node, top.Priority.V, m.Priority.V)
		} else {
			x.Warnf(cmp.Or(m.State.Pos, m.Pos), "master-not-first", "state", hint,
				`vrrp_instance %s: %s has "state MASTER", but %s has the higher priority (%d vs. %d) and `+
					`will take over the VIPs`,
				name, m.node, top.node, top.Priority.V, m.Priority.V)
		}
	}
	if top.NoPreempt.Set {
		return // or it is ignored there, which is said
	}
	for _, p := range all {
		if p.NoPreempt.V && p.Priority.V < top.Priority.V {
			x.Warnf(p.NoPreempt.Pos, "nopreempt-misplaced", "nopreempt", "use nopreempt for all directors",
				"vrrp_instance %s: nopreempt is set on %s but not on %s, which has the higher priority "+
					"(%d vs. %d) and will preempt",
				name, p.node, top.node, top.Priority.V, p.Priority.V)
			return
		}
	}
}

// timers finds advert intervals that are too short for the number of directors: with n
// directors that notice at once, skew times (RFC 9568 6.1) must keep them apart.
func (x *crossCheck) timers(name string, all []placed) {
	if len(all) < 2 {
		return
	}
	first := all[0]
	if first.AdvertInt.V < 100*time.Millisecond {
		x.Warnf(cmp.Or(first.AdvertInt.Pos, first.Pos), "short-advert-int", "advert_int",
			"use at least 0.1",
			"vrrp_instance %s: advert_int %s is very short. If the owner stalls for just %s s, a backup "+
				"takes over and both "+
				"own the VIPs", name, lex.FormatSeconds(first.AdvertInt.V), lex.FormatSeconds(3*first.AdvertInt.V))
	}
	if x.priorityRefused(all) {
		return
	}
	skew := func(p placed) time.Duration {
		unit := time.Second // RFC 3768 6.1
		if p.Version.V == 3 {
			unit = p.AdvertInt.V // RFC 9568 6.1
		}
		return time.Duration(256-p.Priority.V) * unit / 256
	}
	for k, p := range all {
		for _, q := range all[:k] {
			gap := (skew(p) - skew(q)).Abs()
			if p.Priority.V != q.Priority.V && gap < 2*time.Millisecond {
				x.Warnf(cmp.Or(p.Priority.Pos, p.Pos), "close-priorities", "priority",
					"use priorities that differ by 20 or more, or a longer advert_int",
					"vrrp_instance %s: with advert_int %s, the backups %s (priority %d) and %s (priority "+
						"%d) would both take over briefly, because their timers expire only %.2f ms apart",
					name, lex.FormatSeconds(p.AdvertInt.V), p.node, p.Priority.V, q.node, q.Priority.V,
					gap.Seconds()*1000)
				return
			}
		}
	}
}

// reach finds weights that can never move the addresses: all of them together are less
// than what lies between the two highest priorities.
func (x *crossCheck) reach(name string, all []placed) {
	if len(all) < 2 || x.priorityRefused(all) {
		return
	}
	order := slices.Clone(all)
	slices.SortStableFunc(order, func(a, b placed) int { return b.Priority.V - a.Priority.V })
	top, gap := order[0], order[0].Priority.V-order[1].Priority.V
	sum, at, what, needed := 0, Pos{}, "", "above "
	for _, t := range slices.Concat(top.TrackScripts, top.WeightedIfaces, top.TrackServices) {
		w := t.Weight.V
		if w == 0 && !t.Weight.Set {
			w = x.weights[top.node]["track_script "+t.Name]
		}
		if w == 0 {
			return // a fault moves them
		}
		if w < 0 {
			w, needed = -w, "below -"
		}
		if sum += w; what == "" {
			at, what = t.Pos, t.Name
		}
	}
	if sum > 0 && sum < gap && len(top.TrackFiles)+len(top.TrackProcesses)+len(top.TrackBFDs) == 0 {
		x.Warnf(at, "weight-too-small", "weight",
			fmt.Sprintf("use a weight %s%d, or bring the priorities closer together", needed, gap),
			"vrrp_instance %s: the VIPs will not move when %s fails. %s leads %s by %d priority points, "+
				"and failures can reduce that lead by at most %d",
			name, what, top.node, order[1].node, gap, sum)
	}
}

// releases warns of a release_clients line that only some directors read. The feature needs both owners.
func (x *crossCheck) releases(name string, all []placed) {
	for _, p := range all {
		line := lineFor(x.configs[p.node].Cluster.ReleaseClients, name)
		at := slices.IndexFunc(all, func(q placed) bool {
			return line != nil && valueFor(x.configs[q.node].Cluster.ReleaseClients, name, "") != line.Value
		})
		if at >= 0 {
			x.Warnf(line.Pos, "nodes-differ", "release_clients", "give all directors the same line, without an @ prefix",
				`vrrp_instance %s: %s reads "release_clients %s", but %s does not; a move releases clients only if `+
					"both directors have it on", name, p.node, line.Value, all[at].node)
			return
		}
	}
}

// orFault is the beginning of a hint for a tracker whose weight is of no use. Only a link can do without one:
// any other check may fail on all directors at once, which would leave the VIPs without an owner.
func orFault(kw string) string {
	if kw != "track_interface" && kw != "track_bfd" {
		return ""
	}
	return `use "weight 0" so that a failure puts the instance in FAULT, or `
}

// services finds virtual servers that directors forward in different ways: after a takeover clients
// meet another method, scheduler or server, and what is remembered of them does not fit.
func (x *crossCheck) services() {
	if !slices.ContainsFunc(x.nodes, func(node string) bool {
		return !slices.Equal(x.configs[node].VirtualServers, x.configs[x.nodes[0]].VirtualServers)
	}) {
		return // the very same objects, see Renderer
	}
	type first struct {
		node string
		v    *VirtualServer
	}
	seen := map[string]first{}
	var order []string
	has := map[string][]string{} // service -> directors
	for _, node := range x.nodes {
		for _, v := range x.configs[node].VirtualServers {
			name := v.Name()
			has[name] = append(has[name], node)
			old, ok := seen[name]
			if !ok {
				seen[name] = first{node, v}
				order = append(order, name)
				continue
			}
			if old.node == node {
				continue
			}
			for _, f := range []struct {
				kw        string
				was, is   any
				pos, pos2 Pos
			}{
				{"lb_kind", cmp.Or(old.v.LBKind.V, "none"), cmp.Or(v.LBKind.V, "none"), old.v.LBKind.Pos, v.LBKind.Pos},
				{"lb_algo", cmp.Or(old.v.LBAlgo.V, "none"), cmp.Or(v.LBAlgo.V, "none"), old.v.LBAlgo.Pos, v.LBAlgo.Pos},
				{"persistence_timeout", old.v.Persistence.V, v.Persistence.V, old.v.Persistence.Pos, v.Persistence.Pos},
			} {
				if f.was != f.is {
					x.Warnf(cmp.Or(f.pos2, v.Pos), "nodes-differ", f.kw,
						"use the same setting on all directors, without an @ prefix",
						"%s: %s is %v on %s and %v on %s (%s); the service would behave differently after a "+
							"failover", name,
						f.kw, f.is, node, f.was, old.node, cmp.Or(f.pos, old.v.Pos))
				}
			}
			for _, d := range []struct {
				here, there *VirtualServer
				on, not     string
			}{{v, old.v, node, old.node}, {old.v, v, old.node, node}} {
				if r := onlyIn(d.here, d.there); r != nil {
					x.Warnf(r.Pos, "nodes-differ", "real_server",
						"use the same real_server block on all directors, without an @ prefix",
						"%s: real_server %s is configured on %s but not on %s; a failover changes the set "+
							"of real servers", name, r,
						d.on, d.not)
				}
			}
		}
	}
	for _, node := range x.nodes {
		vips := owned(x.configs[node])
		for _, name := range order {
			f := seen[name]
			if vips[f.v.Addr.V] && !slices.Contains(has[name], node) {
				x.Warnf(f.v.Pos, "nodes-differ", "virtual_server",
					"use the same virtual_server block on all directors, without an @ prefix",
					"%s is configured on %s but not on %s, so the service would be down after a "+
						"failover to %[3]s", name, f.node, node)
			}
		}
	}
}

// onlyIn returns the first real server that a has and b lacks.
func onlyIn(a, b *VirtualServer) *RealServer {
	have := make(map[netip.AddrPort]bool, len(b.RealServers))
	for _, r := range b.RealServers {
		have[netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V))] = true
	}
	for _, r := range a.RealServers {
		if !have[netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V))] {
			return r
		}
	}
	return nil
}

// owned returns the addresses that a director may own.
func owned(cfg *Config) map[netip.Addr]bool {
	out := map[netip.Addr]bool{}
	for _, i := range cfg.Instances {
		for _, v := range i.Addresses() {
			out[v.Prefix.Addr()] = true
		}
	}
	return out
}

// scripts finds a weight that some directors have and others not, such as one that has joined since:
// a failure takes the addresses from those, and a little priority from the others.
func (x *crossCheck) scripts() {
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
			x.Warnf(first[name].Weight.Pos, "nodes-differ", "weight",
				fmt.Sprintf("add: @%s weight %d", without[0], first[name].Weight.V),
				"vrrp_script %[1]s has a weight on %[2]s but none on %[3]s. A script failure only changes "+
					"the priority on %[2]s, but puts the instance in FAULT on %[3]s", name,
				strings.Join(have[name], ", "), strings.Join(without, ", "))
		}
	}
}
