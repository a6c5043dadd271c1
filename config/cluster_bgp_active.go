package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

// codeConnections marks settings that can break a connection when a router moves it to another director.
const codeConnections = "bgp-connections"

// activeServices maps services to the active-active VIPs that they serve.
type activeServices struct {
	served map[netip.Addr]bool     // has an entry for each VIP
	groups map[string][]netip.Addr // the VIPs in each virtual_server_group
}

// newActiveServices returns nil if there is no active-active VIP.
func newActiveServices(c *Config) *activeServices {
	vips := c.Cluster.ActiveVIPs()
	if len(vips) == 0 {
		return nil
	}
	a := &activeServices{served: map[netip.Addr]bool{}, groups: map[string][]netip.Addr{}}
	for _, vip := range vips {
		a.served[vip] = false
		for _, g := range c.ServerGroups {
			if slices.ContainsFunc(g.Entries, func(e GroupEntry) bool { return e.contains(vip) }) {
				a.groups[g.Name] = append(a.groups[g.Name], vip)
			}
		}
	}
	return a
}

func (e GroupEntry) contains(a netip.Addr) bool {
	return e.First.Compare(a) <= 0 && a.Compare(e.Last) <= 0
}

func (a *activeServices) vipsOf(v *VirtualServer) []netip.Addr {
	if _, ok := a.served[v.Addr.V]; ok {
		return []netip.Addr{v.Addr.V}
	}
	return a.groups[v.Group.V]
}

func (d *decoder) checkActiveActive(b *BGP) {
	if len(b.ActiveActive) == 0 {
		return
	}
	first := b.ActiveActive[0]
	if ns := d.cfg.Global.NetNamespaceIPVS; ns.Set {
		d.Errorf(first.Pos, "conflict", "active_active", "delete net_namespace_ipvs, or use net_namespace instead",
			"active_active %s cannot be combined with net_namespace_ipvs (%s): the VIP and its services would be "+
				"in different namespaces", first.V, ns.Pos)
	}
	if d.outline {
		return
	}
	if d.active == nil {
		d.active = newActiveServices(d.cfg)
	}
	for _, v := range d.facts.kept {
		d.checkActiveService(v)
	}
	if slices.ContainsFunc(b.ActiveActive, func(a Value[netip.Addr]) bool { return d.active.served[a.V] }) {
		d.checkActiveSync()
	}
	for _, a := range b.ActiveActive {
		if d.active.served[a.V] || d.rejected("track_script") || len(d.cfg.RouteScripts(a.V)) > 0 {
			continue
		}
		hint := fmt.Sprintf("add: virtual_server %s PORT { ... }", a.V)
		if d.uses.fwmark {
			hint += "; it must use the VIP's address, not a fwmark"
		}
		hint += ". For a service on the director itself, add to the bgp block: track_script { NAME }"
		d.Errorf(a.Pos, "no-virtual-server", "active_active", hint,
			"active_active %s has no virtual_server and no tracked script, so it would never be announced", a.V)
	}
}

func (d *decoder) checkActiveSync() {
	warn := func(at Pos, keyword, what, hint string) {
		d.Warnf(at, codeConnections, keyword, hint, "%s turns off quorate's own connection sync. Without "+
			"it, active-active connections can break when they move to another director", what)
	}
	switch daemon := d.cfg.SyncDaemon(); {
	case !d.cfg.Cluster.Shares():
		warn(d.cfg.Cluster.Flows.Pos, "flows", `"flows off"`, "delete the line")
	case daemon != nil:
		warn(daemon.Pos, "lvs_sync_daemon", "lvs_sync_daemon", "delete the line")
	case d.facts.mixed != Pos{}:
		warn(d.facts.mixed, "real_server", "a service that mixes IPv4 and IPv6", "use an address of the same family")
	}
}

// checkActiveService validates a service if it has an active-active VIP. The findings depend on other
// blocks, so a Memo must not cache them with the service.
func (d *decoder) checkActiveService(v movedService) {
	vips := d.active.vipsOf(v.VirtualServer)
	if len(vips) == 0 {
		return
	}
	for _, vip := range vips {
		d.active.served[vip] = true
	}
	needsOwner := func(set bool, keyword string) {
		if set {
			d.Errorf(v.of(v.Pos), "conflict", keyword, "delete "+keyword,
				"virtual_server %s cannot use %s: that option needs a VIP with one owner, but "+
					"%s is active-active", v, keyword, vips[0])
		}
	}
	needsOwner(v.HASuspend, "ha_suspend")
	needsOwner(v.OwnerOnly, "owner_only")
	d.checkActiveNAT(v, vips[0])
	d.checkActiveHashing(v, vips[0])
}

func (d *decoder) checkActiveNAT(v movedService, vip netip.Addr) {
	refuse := func(at Pos, keyword string, name fmt.Stringer) {
		d.Errorf(v.of(at), "conflict", keyword,
			`use DR or TUN. If you need NAT, move the VIP to a vrrp_instance and add "announce INSTANCE"`,
			"%s %s uses NAT, which cannot work with active_active %s: replies must return through the director "+
				"that forwarded the request", keyword, name, vip)
	}
	inherited := len(v.RealServers) == 0
	for _, r := range v.RealServers {
		if inherited = inherited || !r.LBKind.Set; r.LBKind.Set && r.LBKind.V == "NAT" {
			refuse(r.LBKind.Pos, "real_server", r)
		}
	}
	if s := v.SorryServer; s != nil {
		if inherited = inherited || !s.LBKind.Set; s.LBKind.Set && s.LBKind.V == "NAT" {
			refuse(s.LBKind.Pos, "sorry_server", s.Addr.V)
		}
	}
	if inherited && v.LBKind.V == "NAT" {
		refuse(cmp.Or(v.LBKind.Pos, v.Pos), "virtual_server", v)
	}
}

// checkActiveHashing warns about settings that make directors choose different real servers.
func (d *decoder) checkActiveHashing(v movedService, vip netip.Addr) {
	warn := func(at Pos, keyword, what, hint string) {
		d.Warnf(v.of(at), codeConnections, keyword, hint, "with %s, directors can choose different real "+
			"servers for the same connection, so unsynced connections can break when they "+
			"move between directors", what)
	}
	if v.OPS {
		return // every packet is scheduled separately
	}
	if v.LBAlgo.V != "mh" {
		warn(cmp.Or(v.LBAlgo.Pos, v.Pos), "lb_algo", "lb_algo "+v.LBAlgo.V, "use: lb_algo mh")
		return
	}
	if v.SlowStart.Set {
		warn(v.SlowStart.Pos, "slow_start", "slow_start", "delete the line")
	}
	if v.Persistence.V > 0 && (slices.Contains(v.SchedFlags, "mh-port") || slices.Contains(v.SchedFlags, "flag-2")) {
		warn(cmp.Or(v.Persistence.Pos, v.Pos), "persistence_timeout", "persistence and mh-port",
			"delete mh-port, so that only the client's address selects the server")
	}
	if v.Persistence.V > 0 && v.PersistenceBits > 0 && v.PersistenceBits < vip.BitLen() {
		warn(cmp.Or(v.PersistenceGranularity.Pos, v.Pos), "persistence_granularity", "persistence_granularity",
			"delete persistence_granularity")
	}
	for _, r := range v.RealServers {
		if r.UThreshold.V > 0 {
			warn(r.UThreshold.Pos, "uthreshold", "uthreshold", "delete the line")
		}
		for _, k := range r.Checks {
			if k.Kind == "AGENT_CHECK" || k.Misc != nil && k.Misc.Dynamic {
				warn(r.Pos, k.Kind, "weights from "+k.Kind, "use a check that does not change the weight")
			}
		}
	}
}
