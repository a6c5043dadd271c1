package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config/internal/diag"
	"quorate/config/internal/lex"
)

const (
	maxMD5Key  = 80  // TCP_MD5SIG_MAXKEYLEN
	localTable = 255 // RT_TABLE_LOCAL
)

// checkBGP validates the bgp block against the rest of the file.
func (d *decoder) checkBGP() {
	b := d.cfg.Cluster.BGP
	if b == nil {
		return
	}
	routes := d.cfg.BGPRoutes()
	if len(routes) > MaxBGPRoutes {
		d.Errorf(routes[MaxBGPRoutes].Pos, "out-of-range", "announce", "announce fewer VIPs",
			"the bgp block announces %d VIPs, but the limit is %d", len(routes), MaxBGPRoutes)
	}
	d.checkBGPMode(b)
	d.checkBGPUnused(b)
	d.checkBGPAddresses(b)
	d.checkNextHops(b, routes)
	for _, n := range b.Neighbors {
		d.checkNeighbor(b, n)
		d.checkNeighborBFD(n)
	}
	for _, i := range d.cfg.Instances {
		if d.cfg.Cluster.Announces(i.Name) {
			d.checkAnnounced(b, i)
		}
	}
	d.checkRouteTracks(b)
	d.checkActiveActive(b)
}

// rejected reports whether one of the keywords has an error. It is then not also reported as missing.
func (d *decoder) rejected(keywords ...string) bool {
	return slices.ContainsFunc(d.List, func(f Diagnostic) bool {
		return f.Severity == Error && slices.Contains(keywords, f.Keyword)
	})
}

func (d *decoder) checkBGPMode(b *BGP) {
	switch table, speaks := b.KernelTable, len(b.Neighbors) > 0; {
	case speaks && table.Set:
		d.Errorf(table.Pos, "conflict", "kernel_table",
			"if FRR or BIRD runs on the director, delete the neighbor blocks; otherwise, delete kernel_table",
			"kernel_table %d cannot be combined with neighbor %s (%s): with kernel_table, your routing "+
				"daemon runs the BGP sessions",
			table.V, b.Neighbors[0].Addr, b.Neighbors[0].Pos)
	case table.V == localTable:
		d.Errorf(table.Pos, "bad-value", "kernel_table", "choose an unused table, such as 100",
			"kernel_table %d is the kernel's table of local addresses", table.V)
	case !speaks && !table.Set && !d.rejected("neighbor", "kernel_table"):
		d.Errorf(b.Pos, "missing-keyword", "neighbor",
			"add neighbor ADDRESS { remote_as NUMBER }, or kernel_table NUMBER if FRR or BIRD runs on the director",
			"the bgp block has neither a neighbor nor kernel_table, so no router would get the routes")
	case speaks && !b.LocalAS.Set && !d.rejected("local_as"):
		d.Errorf(b.Pos, "missing-keyword", "local_as", "add the directors' AS number: local_as NUMBER",
			"the bgp block has a neighbor but no local_as")
	}
	if len(b.Announce)+len(b.ActiveActive) == 0 && !d.rejected("announce", "active_active") {
		d.Errorf(b.Pos, "missing-keyword", "announce", `add "announce INSTANCE" or "active_active VIP"`,
			"the bgp block has nothing to announce")
	}
}

// unused warns about a setting without effect. The zero Pos means that it was not written.
func (d *decoder) unused(at Pos, keyword, when string) {
	if at != (Pos{}) {
		d.Warnf(at, "ignored", keyword, "delete the line", "%s has no effect %s", keyword, when)
	}
}

func (d *decoder) checkBGPUnused(b *BGP) {
	if len(b.ActiveActive) == 0 {
		d.unused(b.DrainWait.Pos, "drain_wait", "without active_active")
		d.unused(b.LastResort.Pos, "last_resort", "without active_active")
	}
	if b.ASPrepend.Set && len(b.Neighbors) > 0 &&
		!slices.ContainsFunc(b.Neighbors, func(n *BGPNeighbor) bool { return n.RemoteAS.V != b.LocalAS.V }) {
		d.unused(b.ASPrepend.Pos, "as_prepend", "on iBGP sessions (remote_as equals local_as)")
	}
	if !b.KernelTable.Set || len(b.Neighbors) > 0 {
		return
	}
	const when = "with kernel_table: set it in the routing daemon"
	d.unused(b.LocalAS.Pos, "local_as", when)
	d.unused(b.RouterID.Pos, "router_id", when)
	d.unused(b.ASPrepend.Pos, "as_prepend", when)
	for _, c := range b.Communities {
		d.unused(c.Pos, "community", when)
	}
	for _, a := range b.NextHops {
		d.unused(a.Pos, "next_hop", when)
	}
	if len(b.Announce) == 0 { // otherwise they set how long a new owner has the better MED
		d.unused(b.HoldTime.Pos, "hold_time", when)
		d.unused(b.GracefulRestart.Pos, "graceful_restart", when)
	}
}

// checkBGPAddresses refuses VIPs in places that need the address of one host.
func (d *decoder) checkBGPAddresses(b *BGP) {
	vips := map[netip.Addr]string{}
	for _, i := range d.cfg.Instances {
		for _, a := range i.Addresses() {
			vips[a.Prefix.Addr()] = fmt.Sprintf("a VIP of vrrp_instance %s (%s)", i.Name, a.Pos)
		}
	}
	refuse := func(a netip.Addr, at Pos, keyword, why, hint string) {
		if vip, ok := vips[a]; ok {
			d.Errorf(at, "conflict", keyword, hint, "%s %s is also %s: %s", keyword, a, vip, why)
		}
	}
	for _, a := range b.ActiveActive {
		refuse(a.V, a.Pos, "active_active", "a VIP can be active on all directors or have one owner, but not both",
			`remove the VIP from the instance, or use "announce INSTANCE" instead`)
		vips[a.V] = fmt.Sprintf("an active-active VIP (%s)", a.Pos)
	}
	const own = "delete the line, or set each director's own address with an @NAME prefix"
	for _, n := range b.Neighbors {
		refuse(n.Addr, n.Pos, "neighbor", "the director with that VIP would "+
			"connect to itself", "use the router's own address")
		refuse(n.Source.V, n.Source.Pos, "source_ip", "the router's BGP packets would go to whichever "+
			"director has the VIP", own)
	}
	for _, a := range b.NextHops {
		refuse(a.V, a.Pos, "next_hop", "routers would be unable to tell the directors apart", own)
	}
}

func (d *decoder) checkNextHops(b *BGP, routes []BGPRoute) {
	for k, a := range b.NextHops {
		switch first := b.NextHops[0]; {
		case k > 0 && a.V.Is4() == first.V.Is4():
			d.Errorf(a.Pos, "conflict", "next_hop", "use at most one IPv4 and one IPv6 address",
				"next_hop %s has the same address family as %s (%s)", a.V, first.V, first.Pos)
		case slices.ContainsFunc(b.Neighbors, func(n *BGPNeighbor) bool { return n.Addr == a.V }):
			d.Errorf(a.Pos, "conflict", "next_hop", "delete the line, or use the director's own address",
				"next_hop %s is also a neighbor: a router rejects routes whose next hop is its own address", a.V)
		case !slices.ContainsFunc(routes, func(r BGPRoute) bool { return r.VIP.Is4() == a.V.Is4() }):
			d.Warnf(a.Pos, "ignored", "next_hop", "delete the address",
				"next_hop %s has no effect: no announced VIP is in the same address family", a.V)
		}
	}
}

func (d *decoder) checkNeighbor(b *BGP, n *BGPNeighbor) {
	switch src := n.Source; {
	case src.Set && src.V.Is4() != n.Addr.Is4():
		d.Errorf(src.Pos, "mixed-families", "source_ip", "use an address of the same family",
			"source_ip %s does not match the address family of neighbor %s", src.V, n.Addr)
	case !n.Addr.IsLoopback() && (src.V == n.Addr || src.V.IsLoopback()):
		d.Errorf(src.Pos, "conflict", "source_ip", "delete the line, or use the director's own address",
			"neighbor %s: source_ip %s cannot be used, because it is a loopback address or the "+
				"neighbor's own address", n.Addr, src.V)
	}
	if p := n.Password; p.Set && (p.V == "" || len(p.V) > maxMD5Key) {
		d.Errorf(p.Pos, "out-of-range", "password", "change the password, here and on the router",
			"the password of neighbor %s has %d bytes, but TCP MD5 needs 1 to %d", n.Addr, len(p.V), maxMD5Key)
	}
	if n.RemoteAS.Set && n.RemoteAS.V == b.LocalAS.V && !n.BFD.V && !n.TTLSecurity.V {
		d.unused(n.Multihop.Pos, "multihop", "on an iBGP session (remote_as equals local_as) unless bfd or "+
			"ttl_security is on")
	}
}

func (d *decoder) checkNeighborBFD(n *BGPNeighbor) {
	if !n.BFD.V {
		d.unused(n.BFDInterval.Pos, "bfd_interval", "without bfd")
		d.unused(n.BFDMultiplier.Pos, "bfd_multiplier", "without bfd")
		return
	}
	for _, other := range d.cfg.BFDs {
		if other.Neighbor.V == n.Addr {
			d.Errorf(n.BFD.Pos, "conflict", "bfd", "delete either this line or the bfd_instance",
				"bfd_instance %s (%s) already has a session with %s, and only one BFD session is possible "+
					"between two hosts",
				other.Name, other.Pos, n.Addr)
		}
	}
}

// checkAnnouncedNames is checkNames for the announce lines. b may be nil.
func checkAnnouncedNames(s *diag.Sink, severity Severity, b *BGP, instances []string) {
	if b == nil {
		return
	}
	for _, n := range b.Announce {
		if !slices.Contains(instances, n.V) {
			hint := didYouMean(n.V, instances, "use the name of a vrrp_instance")
			if vip, err := netip.ParseAddr(strings.Split(n.V, "/")[0]); err == nil {
				hint = fmt.Sprintf(`replace the VIP with the name of its vrrp_instance, or `+
					`use "active_active %s"`, vip.WithZone(""))
			}
			s.Add(Diagnostic{Severity: severity, Code: "unknown-instance", Pos: n.Pos, Keyword: "announce",
				Hint:    hint,
				Message: fmt.Sprintf("announce: there is no vrrp_instance %q", lex.Shorten(n.V))})
		}
	}
}

func (d *decoder) checkAnnounced(b *BGP, i *Instance) {
	if !slices.ContainsFunc(i.Addresses(), func(a Address) bool { return a.Prefix.Addr().IsGlobalUnicast() }) {
		d.Errorf(i.Pos, "conflict", "announce", "add a VIP that is not link-local, or do not announce the instance",
			"vrrp_instance %s is announced by BGP, but has no routable VIP", i.Name)
		return
	}
	if len(b.Neighbors) == 0 || slices.ContainsFunc(i.TrackServices, func(t Track) bool { return t.Name == TrackBGP }) {
		return
	}
	hint := "add to the instance: track_service { bgp }"
	if i.NoPreempt.V {
		hint = "remove nopreempt, and " + hint
	}
	d.Warnf(i.Pos, "bgp-untracked", "track_service", hint, "vrrp_instance %s does not track BGP, so its "+
		"VIPs become unreachable if the owner loses its BGP sessions", i.Name)
}

// checkTrackedBGP validates the name TrackBGP in track_service. A service with that name has precedence.
func (d *decoder) checkTrackedBGP(t *Track) {
	switch {
	case slices.Contains(d.shorts(), t.Name):
		d.Warnf(t.Pos, "bgp-untracked", "track_service", "rename the virtual_server_group",
			`a virtual_server_group is named "bgp", so this line tracks that group instead of the BGP sessions`)
	case len(d.cfg.Cluster.bgpNeighbors()) == 0 && !d.rejected("neighbor"):
		d.Errorf(t.Pos, "unknown-tracker", "track_service",
			"add a neighbor to the bgp block. If you use kernel_table, track the routing daemon with "+
				"a vrrp_script instead",
			"track_service bgp has no session to track: there is no BGP neighbor")
	}
}
