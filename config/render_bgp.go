package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"quorate/config/internal/diag"
)

// bgpDirector is one director's side of a comparison.
type bgpDirector struct {
	node   string
	cfg    *Config
	bgp    *BGP // may be nil
	active []netip.Addr
}

const hintOnce = "use the same setting on all directors, without an @ prefix"

// bgp compares the bgp blocks and the active-active services of all directors.
func (x *crossCheck) bgp() {
	var all []bgpDirector
	for _, node := range x.nodes {
		c := x.configs[node]
		all = append(all, bgpDirector{node, c, c.Cluster.BGP, c.Cluster.ActiveVIPs()})
	}
	c := bgpComparison{x.Sink, map[bgpFinding]bool{}}
	for i, a := range all {
		for j, b := range all {
			if a.bgp == nil || i == j {
				continue
			}
			c.routes(a, b)
			c.pools(a, b)
			if b.bgp != nil && j < i {
				c.identities(a, b)
				c.attributes(a, b)
			}
		}
	}
}

// bgpComparison reports each finding for the first pair of directors that shows it.
type bgpComparison struct {
	sink *diag.Sink
	seen map[bgpFinding]bool
}

type bgpFinding struct {
	severity      Severity
	code          string
	pos           Pos
	keyword, hint string
}

func (c bgpComparison) report(f bgpFinding, format string, args ...any) {
	if !c.seen[f] {
		c.seen[f] = true
		c.sink.Add(Diagnostic{Severity: f.severity, Code: f.code, Pos: f.pos, Keyword: f.keyword, Hint: f.hint,
			Message: fmt.Sprintf(format, args...)})
	}
}

// identities refuses equal values where each director needs its own.
func (c bgpComparison) identities(a, b bgpDirector) {
	if len(a.bgp.Neighbors) == 0 || len(b.bgp.Neighbors) == 0 {
		return
	}
	unique := func(keyword string, v, other Value[netip.Addr]) {
		if v.Set && v.V == other.V && (keyword == "router_id" || !v.V.IsLinkLocalUnicast()) { // else on two links
			c.report(bgpFinding{Error, "address-conflict", v.Pos, keyword,
				"delete the line, or add one for each director: @NAME " + keyword + " ADDRESS"},
				"%s is %s on both %s and %s, so routers cannot tell "+
					"these directors apart", keyword, v.V, b.node, a.node)
		}
	}
	unique("router_id", a.bgp.RouterID, b.bgp.RouterID)
	for _, v := range a.bgp.NextHops {
		for _, other := range b.bgp.NextHops {
			unique("next_hop", v, other)
		}
	}
	for _, n := range a.bgp.Neighbors {
		for _, other := range b.bgp.Neighbors {
			if !n.Addr.IsLoopback() {
				unique("source_ip", n.Source, other.Source)
			}
		}
	}
}

// attributes compares what routers use to choose between two routes to one VIP.
func (c bgpComparison) attributes(a, b bgpDirector) {
	severity, effect := Error, "routers would not balance active-active traffic across these directors"
	if len(a.sharedVIPs(b)) == 0 {
		if !slices.ContainsFunc(a.bgp.Announce, func(n Value[string]) bool { return b.cfg.Cluster.Announces(n.V) }) {
			return
		}
		severity, effect = Warning, "after a failover, routers may prefer the previous owner until its route expires"
	}
	if v, other := a.bgp.MED, b.bgp.MED; v.V != other.V {
		c.report(bgpFinding{severity, "nodes-differ", cmp.Or(v.Pos, other.Pos), "med", hintOnce},
			"med is %d on %s but %d on %s: %s", v.V, a.node, other.V, b.node, effect)
	}
	if v, other := a.bgp.LocalAS, b.bgp.LocalAS; v.Set && other.Set && v.V != other.V {
		c.report(bgpFinding{Warning, "nodes-differ", v.Pos, "local_as", `on the routers, set "bgp bestpath as-path ` +
			`multipath-relax" and "bgp always-compare-med" (FRR), or "med metric on" (BIRD)`},
			"local_as is %d on %s but %d on %s: by default, routers neither balance across different AS numbers nor "+
				"compare their MEDs", v.V, a.node, other.V, b.node)
	}
	if v, other := a.bgp.LastResort, b.bgp.LastResort; v.V != other.V && len(a.sharedVIPs(b)) > 0 {
		c.report(bgpFinding{Warning, "nodes-differ", cmp.Or(v.Pos, other.Pos), "last_resort", hintOnce},
			"last_resort differs between %s and %s: one of them keeps attracting traffic when both have failed",
			a.node, b.node)
	}
	if v, other := a.bgp.ASPrepend, b.bgp.ASPrepend; v.V != other.V {
		c.report(bgpFinding{Warning, "nodes-differ", cmp.Or(v.Pos, other.Pos), "as_prepend", hintOnce},
			"as_prepend is %s on %s but %s on %s: routers may prefer the worse director", v.V, a.node, other.V, b.node)
	}
}

func (a bgpDirector) sharedVIPs(b bgpDirector) map[netip.Addr]bool {
	shared := map[netip.Addr]bool{}
	for _, vip := range a.active {
		if slices.Contains(b.active, vip) {
			shared[vip] = true
		}
	}
	return shared
}

// routes reports what a announces and b does not.
func (c bgpComparison) routes(a, b bgpDirector) {
	vips, instances := owned(b.cfg), instanceNames(b.cfg)
	for _, v := range a.bgp.ActiveActive {
		switch {
		case slices.Contains(b.active, v.V):
		case vips[v.V]:
			c.report(bgpFinding{Error, "nodes-differ", v.Pos, "active_active", hintOnce},
				"%s is active-active on %s but belongs to a vrrp_instance on %s", v.V, a.node, b.node)
		default:
			c.report(bgpFinding{Warning, "nodes-differ", v.Pos, "active_active", hintOnce},
				"%s is active-active on %s but not on %s, which will never serve it", v.V, a.node, b.node)
		}
	}
	for _, n := range a.bgp.Announce {
		if slices.Contains(instances, n.V) && !b.cfg.Cluster.Announces(n.V) {
			c.report(bgpFinding{Warning, "nodes-differ", n.Pos, "announce", hintOnce},
				"vrrp_instance %s is announced by BGP on %s but not on %s, so the VIPs have no route when "+
					"%[3]s is the owner",
				n.V, a.node, b.node)
		}
	}
}

// pools refuses the parts of a's active-active services that b lacks.
func (c bgpComparison) pools(a, b bgpDirector) {
	shared := a.sharedVIPs(b)
	if len(shared) == 0 || slices.Equal(a.cfg.VirtualServers, b.cfg.VirtualServers) &&
		sameSettings(a.cfg.ServerGroups, b.cfg.ServerGroups) {
		return
	}
	theirs := make(map[string]*VirtualServer, len(b.cfg.VirtualServers))
	for _, v := range b.cfg.VirtualServers {
		theirs[v.Name()] = v
	}
	services := newActiveServices(a.cfg)
	for _, v := range a.cfg.VirtualServers {
		other := theirs[v.Name()]
		if v == other && !v.Group.Set ||
			!slices.ContainsFunc(services.vipsOf(v), func(vip netip.Addr) bool { return shared[vip] }) {
			continue
		}
		has := map[string]bool{}
		for _, s := range poolSettings(b.cfg, other) {
			has[s.V] = true
		}
		ours := poolSettings(a.cfg, v)
		if k := slices.IndexFunc(ours, func(s Value[string]) bool { return !has[s.V] }); k >= 0 {
			c.report(bgpFinding{Error, "nodes-differ", ours[k].Pos, "virtual_server", hintOnce},
				"%s %s on %s but not on %s. Active-active directors need identical settings, so that they "+
					"choose the same real servers",
				v.Name(), ours[k].V, a.node, b.node)
		}
	}
}

// poolSettings describes what decides a connection's real server. v may be nil.
func poolSettings(c *Config, v *VirtualServer) (list []Value[string]) {
	if v == nil {
		return nil
	}
	add := func(at Pos, format string, args ...any) {
		list = append(list, Value[string]{V: fmt.Sprintf(format, args...), Pos: cmp.Or(at, v.Pos)})
	}
	add(v.Pos, "exists")
	add(v.LBAlgo.Pos, "has lb_algo %s", v.LBAlgo.V)
	add(v.Persistence.Pos, "has persistence_timeout %d", v.Persistence.V)
	add(v.Quorum.Pos, "has quorum %d", v.Quorum.V)
	for _, name := range v.SchedFlags {
		add(v.Pos, "has %s", name)
	}
	for _, r := range v.RealServers {
		add(r.Pos, "has real_server %s", r)
		add(cmp.Or(r.Weight.Pos, r.Pos), "has real_server %s with weight %d", r, r.Weight.V)
		if r.Backup {
			add(r.Pos, "has real_server %s as a backup", r)
		}
	}
	for k, r := range v.RealServers { // the order affects the hash table
		add(r.Pos, "has real_server %s at position %d", r, k+1)
	}
	if s := v.SorryServer; s != nil {
		add(s.Addr.Pos, "has sorry_server %s", s.Addr.V)
	}
	if k := slices.IndexFunc(c.ServerGroups, func(g *ServerGroup) bool { return g.Name == v.Group.V }); k >= 0 {
		for _, vip := range c.Cluster.ActiveVIPs() {
			for _, e := range c.ServerGroups[k].Entries {
				if e.contains(vip) {
					add(e.Pos, "serves %s %d", vip, e.Port)
				}
			}
		}
	}
	return list
}
