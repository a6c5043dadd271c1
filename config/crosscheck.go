package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// finishRouter applies defaults to what routerRules read and judges what does not go together.
func (c *ctx) finishRouter(i *Instance) {
	g := &c.cfg.Global
	inherit(&i.Strict, false, g.VRRPStrict)
	inherit(&i.SkipCheckAdvAddr, false, g.SkipCheckAdvAddr)
	inherit(&i.CheckUnicastSrc, false, g.CheckUnicastSrc)
	inherit(&i.V3ChecksumAsV2, false, g.V3ChecksumAsV2)
	group := &SyncGroup{}
	for _, s := range c.cfg.SyncGroups {
		if s.NotifyPriority.Set && slices.ContainsFunc(s.Members, func(m Value[string]) bool { return m.V == i.Name }) {
			group = s
		}
	}
	inherit(&i.NotifyPriority, false, group.NotifyPriority, g.NotifyPriority)
	inherit(&i.OwnerIgnoreAdverts, false, g.OwnerIgnore)
	if len(i.UnicastPeers) > 0 {
		def(&i.UnicastTTL, 255)
	}
	def(&i.Accept, !i.Strict.V || i.Priority.V == 255)

	if at := i.emptyPeers; at.Line > 0 && len(i.UnicastPeers) == 0 {
		c.warnf(at, "no-unicast-peer", "unicast_peer",
			"list the address of each other director; delete the block only if all of them use multicast",
			"unicast_peer is empty: vrrp_instance %s uses multicast, as in keepalived, and receives no unicast adverts", i.Name)
	} else if len(i.UnicastPeers) == 0 {
		// keepalived, measured: it goes on with multicast and reports it.
		for _, v := range []struct {
			kw  string
			set bool
			pos Pos
		}{{"unicast_src_ip", i.UnicastSrcIP.Set, i.UnicastSrcIP.Pos},
			{"unicast_ttl", i.UnicastTTL.Set, i.UnicastTTL.Pos}, {"check_unicast_src", i.CheckUnicastSrc.Set, i.CheckUnicastSrc.Pos}} {
			if v.set {
				c.warnf(v.pos, "no-unicast-peer", v.kw,
					"add: unicast_peer { ADDRESS of each other director }",
					"%s without unicast_peer: vrrp_instance %s uses multicast, as in keepalived", v.kw,
					i.Name)
			}
		}
	}
	for _, src := range []struct {
		kw string
		v  Value[netip.Addr]
	}{{"unicast_src_ip", i.UnicastSrcIP}, {"mcast_src_ip", i.McastSrcIP}, {"mcast_dst_ip", i.McastDstIP}} {
		if src.v.Set && len(i.VIPs) > 0 && src.v.V.Is4() != (i.Family.V == 4) {
			c.errorf(src.v.Pos, "mixed-families", src.kw,
				"use the same address family as virtual_ipaddress",
				"%s %s does not match the address family of the VIPs (IPv%d)", src.kw, src.v.V, i.Family.V)
		}
	}
	for _, p := range i.UnicastPeers {
		if p.Addr == i.UnicastSrcIP.V && i.UnicastSrcIP.Set {
			c.warnf(p.Pos, "own-address", "unicast_peer", "write @^"+cmp.Or(c.id, "NAME")+
				" at the start of the line, so that only the other directors use it",
				"%s is this director's own address (unicast_src_ip)", p.Addr)
		}
	}
	if i.UseVMAC != nil && !i.Interface.Set && len(i.UnicastPeers) > 0 {
		c.warnf(i.UseVMAC.Pos, "ignored", "use_vmac", "add: interface NAME",
			"vrrp_instance %s has no base interface for its virtual interface", i.Name)
		i.UseVMAC = nil
	}
	if v := i.UseVMAC; v != nil && v.IPVLAN != "" {
		c.finishIPVLAN(i, v)
	}
	if len(i.UnicastPeers) > 0 && i.UseVMAC != nil && i.UseVMAC.IPVLAN == "" && !i.VMACXmitBase.Set {
		c.warnf(i.UseVMAC.Pos, "adjusted", "use_vmac", "write: vmac_xmit_base",
			"with unicast_peer, adverts are sent from the base interface, as with vmac_xmit_base")
		i.VMACXmitBase.V = true
	}
	if i.VMACXmitBase.Set && i.UseVMAC == nil {
		c.warnf(i.VMACXmitBase.Pos, "ignored", "vmac_xmit_base", "add: use_vmac",
			"vmac_xmit_base has no effect without use_vmac")
	}
	if i.AuthType.V == "AH" {
		c.ah(i)
	}
	if i.TrackSrcIP.V && !i.McastSrcIP.Set && !i.UnicastSrcIP.Set {
		c.infof(i.TrackSrcIP.Pos, "ignored", "track_src_ip",
			"add: mcast_src_ip ADDRESS or unicast_src_ip ADDRESS",
			"track_src_ip needs an explicitly configured source address")
	}
	c.weights(i)
}

// ah names the traps of the authentication header (RFC 2338 5.3.6.3, dropped in RFC 3768).
func (c *ctx) ah(i *Instance) {
	at := i.AuthType.Pos
	if i.Version.V == 3 {
		return // there is none in version 3, which is said elsewhere
	}
	c.need("auth-ah", at, "auth_type AH", "")
	switch {
	case i.State.V == "MASTER" && i.State.Set:
		c.warnf(i.State.Pos, "ah-master", "state",
			"write \"state BACKUP\"; the priority decides who becomes owner",
			"state MASTER is ignored with auth_type AH, as in keepalived: every director starts as BACKUP to learn the current sequence number")
	case len(i.UnicastPeers) > 0:
		c.warnf(at, "ah-trap", "auth_type", "use auth_type PASS on all routers",
			"AH authenticates the packet's IP addresses, so it fails through NAT; many clouds also drop it")
	default:
		c.warnf(at, "ah-trap", "auth_type", "use auth_type PASS on all routers, or none",
			"AH was removed from VRRP (RFC 3768): it only protects against misconfiguration, and other "+
				"routers do not support it")
	}
}

// weights: with nopreempt the priority decides nothing any more once somebody is owner, so
// a weight that lowers the priority of the owner moves the address only if somebody else
// preempts - and nobody may.
func (c *ctx) weights(i *Instance) {
	if c.facts.weights == nil {
		c.facts.weights = trackerWeights(c.cfg)
	}
	weight := func(kw string, t Track) int {
		if t.Weight.Set {
			return t.Weight.V
		}
		return c.facts.weights[kw+" "+t.Name]
	}
	for _, l := range []struct {
		kw   string
		list []Track
	}{{"track_script", i.TrackScripts}, {"track_interface", i.WeightedIfaces}, {"track_file", i.TrackFiles},
		{"track_process", i.TrackProcesses}, {"track_service", i.TrackServices}, {"track_bfd", i.TrackBFDs}} {
		for _, t := range l.list {
			w := weight(l.kw, t)
			switch {
			case w == 0:
			case i.Priority.V == 255:
				c.warnf(t.Pos, "ignored", l.kw, "use a priority below 255",
					"the weight of %s has no effect: priority 255 is fixed", t.Name)
			case i.NoPreempt.V:
				c.warnf(t.Pos, "nopreempt-weight", l.kw, orFault(l.kw)+"remove nopreempt",
					"with nopreempt, the VIP does not move when the weight of %s changes the priority: "+
						"backups do not take over while the owner still sends adverts", t.Name)
			}
		}
	}
}

// trackerWeights returns the weight that each script, file and process has by itself, by track
// keyword and name.
func trackerWeights(cfg *Config) map[string]int {
	out := make(map[string]int, len(cfg.Scripts))
	for _, s := range cfg.Scripts {
		out["track_script "+s.Name] = s.Weight.V
	}
	for _, f := range cfg.TrackFiles {
		out["track_file "+f.Name] = f.Weight.V
	}
	for _, p := range cfg.TrackProcesses {
		out["track_process "+p.Name] = p.Weight.V
	}
	for _, b := range cfg.BFDs {
		out["track_bfd "+b.Name] = b.Weight.V
	}
	for _, i := range cfg.Instances {
		for _, t := range i.TrackServices {
			out["track_service "+t.Name] = ServiceWeight
		}
	}
	return out
}

// checkGroups: members must exist, belong to one group, and be more than names.
func (c *ctx) checkGroups() {
	byName := map[string]*Instance{}
	var names []string
	for _, i := range c.cfg.Instances {
		byName[i.Name] = i
		names = append(names, i.Name)
	}
	owner := map[string]*SyncGroup{}
	for _, g := range c.cfg.SyncGroups {
		kept := g.Members[:0]
		for _, m := range g.Members {
			if byName[m.V] == nil {
				hint := "define vrrp_instance " + m.V
				if n, ok := nearest(m.V, names); ok {
					hint = "did you mean " + n + "?"
				}
				c.errorf(m.Pos, "unknown-instance", "group", hint,
					"there is no vrrp_instance %q; keepalived omits it from vrrp_sync_group %s",
					shorten(m.V), g.Name)
				continue
			}
			if old := owner[m.V]; old != nil {
				c.errorf(m.Pos, "duplicate-member", "group", "list each instance in one group only",
					"vrrp_instance %s is already a member of vrrp_sync_group %s at %s", m.V, old.Name,
					old.Pos)
				continue
			}
			owner[m.V] = g
			kept = append(kept, m)
		}
		g.Members = kept
		c.groupWeights(g, byName)
	}
	c.checkCluster()
	if d := c.cfg.Global.LVSSyncDaemon; d != nil && d.Inst != "" && byName[d.Inst] == nil {
		hint := "define vrrp_instance " + d.Inst
		if n, ok := nearest(d.Inst, names); ok {
			hint = "did you mean " + n + "?"
		}
		c.errorf(d.Pos, "unknown-instance", "lvs_sync_daemon", hint,
			"there is no vrrp_instance %q; keepalived only detects this at startup, and then runs no sync daemon",
			shorten(d.Inst))
	}
}

// groupWeights: a weight would let members want different states, so keepalived takes it
// away from members of a group unless told otherwise.
func (c *ctx) groupWeights(g *SyncGroup, byName map[string]*Instance) {
	if g.TrackingWeights.V {
		return
	}
	weights := trackerWeights(c.cfg)
	for _, m := range g.Members {
		i := byName[m.V]
		lists := []struct {
			kw   string
			list []Track
		}{{"track_script", i.TrackScripts}, {"track_interface", i.WeightedIfaces},
			{"track_file", i.TrackFiles}, {"track_process", i.TrackProcesses}, {"track_service", i.TrackServices},
			{"track_bfd", i.TrackBFDs}}
		for _, l := range lists {
			for _, t := range l.list {
				at := t.Weight.Pos
				if !t.Weight.Set { // the tracker's own
					t.Weight.V, at = weights[l.kw+" "+t.Name], t.Pos
				}
				if t.Weight.V != 0 {
					c.warnf(at, "group-weight", "weight", orFault(l.kw)+
						"write sync_group_tracking_weight in the group",
						"the weight of %s has no effect in keepalived: the instance is in vrrp_sync_group "+
							"%s, whose members must all be in the same state", t.Name, g.Name)
				}
			}
		}
	}
}

// ServiceWeight is the weight of a track_service line that has none.
const ServiceWeight = -100

// finishIPVLAN judges use_ipvlan.
func (c *ctx) finishIPVLAN(i *Instance, v *VMAC) {
	const kw = "use_ipvlan"
	switch six := i.Family.V == 6; {
	case !v.Addr.IsValid() && !six:
		c.errorf(v.Pos, "missing-value", kw,
			"write: use_ipvlan ADDRESS/LENGTH, with an address unique to this director",
			"an IPv4 ipvlan needs a source address for adverts; keepalived puts vrrp_instance %s in FAULT", i.Name)
	case v.Addr.IsValid() && v.Addr.Addr().Is6() != six:
		c.errorf(v.Pos, "mixed-families", kw, "use the same address family as virtual_ipaddress",
			"%s does not match the address family of the VIPs (IPv%d)", v.Addr, i.Family.V)
	}
	for _, o := range c.cfg.Instances {
		if w := o.UseVMAC; o != i && w != nil && w.IPVLAN != "" && o.Interface.V == i.Interface.V &&
			w.IPVLAN != v.IPVLAN && i.Name > o.Name {
			c.errorf(v.Pos, "bad-value", kw, "write the same mode for both",
				"all ipvlans on %s must use the same mode, and vrrp_instance %s uses %s", i.Interface.V, o.Name,
				w.IPVLAN)
		}
	}
}

// checkSyncDaemon: the kernel hands over the connections of services, so that a sync daemon without
// them does nothing.
func (c *ctx) checkSyncDaemon() {
	judge := func(at Pos, kw string) {
		if len(c.facts.seen)+len(c.facts.named) > 0 {
			c.need("lvs-sync", at, kw, "delete it")
			if m := c.facts.mixed; m.Line > 0 {
				c.errorf(m, "mixed-families", "real_server", "use an address of the same family, or delete "+kw,
					"the kernel cannot sync connections (%s at %s) while an IPv4 service has an IPv6 real "+
						"server, or the reverse", kw, at)
			}
			return
		}
		c.warnf(at, "ignored", kw, "delete it",
			"%s syncs the connections of virtual servers, but the file has no virtual_server", kw)
	}
	if d := c.cfg.Global.LVSSyncDaemon; d != nil {
		judge(d.Pos, "lvs_sync_daemon")
	}
	for _, i := range c.cfg.Instances {
		if f := i.LVSSyncInterface; f.Set {
			judge(f.Pos, "lvs_sync_daemon_interface")
		}
	}
}

// checkServices judges virtual and real servers against each other and against the
// addresses of the instances.
func (c *ctx) checkServices() {
	f := &c.facts
	for _, g := range f.groups {
		if !c.hasServerGroup(g.V) {
			c.errorf(g.Pos, "unknown-group", "virtual_server", "define virtual_server_group "+g.V,
				"there is no virtual_server_group %q; keepalived only detects this at startup, and then "+
					"ignores the service", shorten(g.V))
		}
	}
	if len(c.cfg.Instances) == 0 {
		return // health checks alone: somebody else owns the addresses
	}
	vips := map[netip.Addr]Pos{}
	for _, i := range c.cfg.Instances {
		for _, a := range i.Addresses() {
			vips[a.Prefix.Addr()] = a.Pos
		}
	}
	for _, k := range f.kept {
		if _, owned := vips[k.Addr.V]; !owned || k.servers == nil || slices.ContainsFunc(k.servers,
			func(a netip.Addr) bool { _, ok := vips[a]; return ok }) {
			f.addresses(k.VirtualServer, k.shift)
		}
	}
	for _, v := range f.services {
		if _, ok := vips[v.addr]; !ok {
			c.warnf(v.pos, "address-not-owned", "virtual_server", "add it to virtual_ipaddress",
				"%s is not in any virtual_ipaddress block, so no director answers for it", v.addr)
		}
	}
	for _, piece := range f.backends {
		for _, b := range piece {
			if at, ok := vips[b.addr]; ok {
				c.warnf(b.pos, "server-is-vip", "real_server", "use the real server's own address",
					"real_server %s is a VIP (%s), so it moves to another host on failover",
					b.addr, at)
			}
		}
	}
}

// timers finds advert intervals that are too short for the number of directors: with n
// directors that notice at once, skew times (RFC 9568 6.1) must keep them apart.
func (x *across) timers(name string, all []placed) {
	if len(all) < 2 {
		return
	}
	first := all[0]
	if first.AdvertInt.V < 100*time.Millisecond {
		x.warnf(positionOr(first.AdvertInt.Pos, first.Pos), "short-advert-int", "advert_int",
			"write at least 0.1",
			"vrrp_instance %s: with %s s between adverts, a backup takes over after %s s; an owner that stalls for that long causes split brain", name, secs(first.AdvertInt.V), secs(3*first.AdvertInt.V))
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
				x.warnf(positionOr(p.Priority.Pos, p.Pos), "close-priorities", "priority",
					"use priorities that differ by 20 or more, or a longer advert_int",
					"vrrp_instance %s: with advert_int %s, the directors with priorities %d (%s) and %d "+
						"(%s) take over within %s of each other, so both briefly own the VIPs",
					name, secs(p.AdvertInt.V), p.Priority.V, p.node, q.Priority.V, q.node, gap)
				return
			}
		}
	}
}

// reach finds weights that can never move the addresses: all of them together are less
// than what lies between the two highest priorities.
func (x *across) reach(name string, all []placed) {
	if len(all) < 2 || x.priorityRefused(all) {
		return
	}
	order := slices.Clone(all)
	slices.SortStableFunc(order, func(a, b placed) int { return b.Priority.V - a.Priority.V })
	top, gap := order[0], order[0].Priority.V-order[1].Priority.V
	sum, at, what := 0, Pos{}, ""
	for _, t := range slices.Concat(top.TrackScripts, top.WeightedIfaces, top.TrackServices) {
		w := t.Weight.V
		if w == 0 && !t.Weight.Set {
			w = x.weights[top.node]["track_script "+t.Name]
		}
		if w == 0 {
			return // a fault moves them
		}
		if w < 0 {
			w = -w
		}
		if sum += w; what == "" {
			at, what = t.Pos, t.Name
		}
	}
	kw := "track_script"
	if len(top.TrackServices) > 0 {
		kw = "track_service"
	}
	if sum > 0 && sum < gap && len(top.TrackFiles)+len(top.TrackProcesses)+len(top.TrackBFDs) == 0 {
		x.warnf(at, "weight-too-small", "weight",
			fmt.Sprintf("%suse weights of more than %d, or bring the priorities closer together", orFault(kw), gap),
			"vrrp_instance %s: tracking %s can never move the VIPs away from %s: that director's "+
				"priority is %d higher than the next highest (%s), but the weights add up to only %d",
			name, what, top.node, gap, order[1].node, sum)
	}
}

// orFault is the beginning of a hint for a tracker whose weight is of no use. A track_service
// cannot do without.
func orFault(kw string) string {
	if kw == "track_service" {
		return ""
	}
	return "write weight 0 (FAULT instead of a lower priority), or "
}

func positionOr(a, b Pos) Pos {
	if a.Line == 0 {
		return b
	}
	return a
}
