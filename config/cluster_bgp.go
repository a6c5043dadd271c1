package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config/internal/lex"
	"quorate/config/internal/schema"
	"quorate/config/internal/syntax"
)

// Limits of a bgp block. The settings and the routes must fit into one message between workers.
const (
	MaxBGPNeighbors   = 16
	MaxBGPRoutes      = 500
	MaxBGPCommunities = 32
)

// TrackBGP is the name in track_service that stands for this director's BGP sessions.
const TrackBGP = "bgp"

// The values of as_prepend, which say which routes get a longer AS path.
const (
	PrependOff     = "off"
	PrependDemoted = "demoted"
	PrependOwner   = "owner" // also an owner's route, except while it outbids a predecessor
)

// BGP is the bgp block inside the cluster block. Defaults are filled in.
type BGP struct {
	Pos       Pos
	LocalAS   Value[int]
	RouterID  Value[netip.Addr] // unset: derived from the host's address
	Neighbors []*BGPNeighbor
	// KernelTable selects the mode without neighbors: routes go into this table, for FRR or BIRD.
	KernelTable Value[int]

	Announce     []Value[string]     // vrrp_instances whose owner announces their VIPs
	ActiveActive []Value[netip.Addr] // VIPs that every director announces
	TrackScripts []RouteTrack        // the scripts that must pass for an active-active route
	// LastResort keeps a demoted active-active route while no other director has a better one; on.
	LastResort Value[bool]

	MED         Value[int]          // 2 to 9999; 100
	Communities []Value[string]     // ASN:N, ASN:N:N, no-export or no-advertise
	NextHops    []Value[netip.Addr] // at most one for each address family
	ASPrepend   Value[string]       // PrependOff, PrependDemoted or PrependOwner; PrependDemoted

	HoldTime        Value[time.Duration] // 9 s
	GracefulRestart Value[time.Duration] // 10 s; 0 is off
	DrainWait       Value[time.Duration] // 10 s
}

// BGPNeighbor is a router that receives the routes.
type BGPNeighbor struct {
	Pos      Pos
	Addr     netip.Addr
	RemoteAS Value[int]
	Port     Value[int] // 179
	Source   Value[netip.Addr]
	Password Value[string] // for TCP MD5
	Multihop Value[int]    // the TTL of an eBGP session; unset: directly connected
	// TTLSecurity sends TTL 255, and accepts only packets from at most Multihop hops away (RFC 5082).
	TTLSecurity Value[bool]

	BFD           Value[bool]
	BFDInterval   Value[time.Duration] // 100 ms
	BFDMultiplier Value[int]           // 3
}

// ActiveVIPs returns the VIPs that all directors serve at once.
func (c *Cluster) ActiveVIPs() (list []netip.Addr) {
	if c.BGP != nil {
		for _, a := range c.BGP.ActiveActive {
			list = append(list, a.V)
		}
	}
	return list
}

// Announces reports whether the owner of a vrrp_instance announces its VIPs by BGP.
func (c *Cluster) Announces(instance string) bool {
	return c.BGP != nil && slices.ContainsFunc(c.BGP.Announce, func(n Value[string]) bool { return n.V == instance })
}

// BGPRoute is a VIP that the bgp block announces.
type BGPRoute struct {
	VIP      netip.Addr
	Instance string // empty for an active-active VIP
	Pos      Pos
}

// BGPRoutes returns the active-active VIPs, and then the routable VIPs of the announced instances.
func (c *Config) BGPRoutes() (list []BGPRoute) {
	if c.Cluster.BGP == nil {
		return nil
	}
	seen := map[netip.Addr]bool{}
	add := func(r BGPRoute) {
		if r.VIP.IsGlobalUnicast() && !seen[r.VIP] {
			list, seen[r.VIP] = append(list, r), true
		}
	}
	for _, a := range c.Cluster.BGP.ActiveActive {
		add(BGPRoute{VIP: a.V, Pos: a.Pos})
	}
	for _, i := range c.Instances {
		if c.Cluster.Announces(i.Name) {
			for _, a := range i.Addresses() {
				add(BGPRoute{a.Prefix.Addr(), i.Name, a.Pos})
			}
		}
	}
	return list
}

func (c *Cluster) bgpNeighbors() []*BGPNeighbor {
	if c.BGP == nil {
		return nil
	}
	return c.BGP.Neighbors
}

// newFeature is Config.NewFeature for the bgp block. b may be nil.
func (b *BGP) newFeature() string {
	if b == nil {
		return ""
	}
	linkLocal := slices.ContainsFunc(b.NextHops, func(a Value[netip.Addr]) bool { return a.V.IsLinkLocalUnicast() })
	for _, n := range b.Neighbors {
		if n.TTLSecurity.Set {
			return "ttl_security"
		}
		linkLocal = linkLocal || n.Addr.IsLinkLocalUnicast() || n.Source.V.IsLinkLocalUnicast()
	}
	switch {
	case linkLocal:
		return "link-local addresses in the bgp block"
	case b.ASPrepend.Set:
		return "as_prepend"
	case len(b.TrackScripts) > 0:
		return "track_script in the bgp block"
	case b.LastResort.Set:
		return "last_resort"
	}
	return ""
}

func bgpRules() []rule {
	const B = schema.BGPBlock
	b := func(d *decoder) *BGP { return d.cfg.Cluster.BGP }
	return append([]rule{
		{block: "cluster", keyword: "bgp", open: openBGP},
		{block: B, keyword: "local_as", args: 1, set: asNumber(func(d *decoder) *Value[int] { return &b(d).LocalAS })},
		{block: B, keyword: "router_id", args: 1, set: setRouterID},
		{block: B, keyword: "kernel_table", args: 1,
			set: integer(1, maxInt, func(d *decoder) *Value[int] { return &b(d).KernelTable })},
		{block: B, keyword: "announce", args: anyWords, set: valueList("name", MaxBGPRoutes,
			func(_ *decoder, w syntax.Word, _ string) (string, bool) { return w.Text, true },
			func(d *decoder) *[]Value[string] { return &b(d).Announce })},
		{block: B, keyword: "active_active", args: anyWords, set: valueList("IP address", MaxBGPRoutes,
			(*decoder).activeVIP, func(d *decoder) *[]Value[netip.Addr] { return &b(d).ActiveActive })},
		{block: B, keyword: "track_script", each: routeTrack},
		{block: B, keyword: "last_resort", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &b(d).LastResort })},
		{block: B, keyword: "med", args: 1, set: integer(2, 9999, func(d *decoder) *Value[int] { return &b(d).MED })},
		{block: B, keyword: "community", args: anyWords, set: valueList("community", MaxBGPCommunities,
			(*decoder).community, func(d *decoder) *[]Value[string] { return &b(d).Communities })},
		{block: B, keyword: "next_hop", args: anyWords, set: valueList("IP address", 2,
			(*decoder).onLinkIP, func(d *decoder) *[]Value[netip.Addr] { return &b(d).NextHops })},
		{block: B, keyword: "as_prepend", args: 1, set: choice(
			func(d *decoder) *Value[string] { return &b(d).ASPrepend }, PrependOff, PrependDemoted, PrependOwner)},
		{block: B, keyword: "hold_time", args: 1, set: duration(0, 3*time.Second, time.Hour,
			func(d *decoder) *Value[time.Duration] { return &b(d).HoldTime })},
		{block: B, keyword: "graceful_restart", args: 1, set: duration(0, 0, time.Hour,
			func(d *decoder) *Value[time.Duration] { return &b(d).GracefulRestart })},
		{block: B, keyword: "drain_wait", args: 1, set: duration(0, 3*time.Second, time.Hour,
			func(d *decoder) *Value[time.Duration] { return &b(d).DrainWait })},
		{block: B, keyword: "neighbor", args: 1, open: openNeighbor, close: closeNeighbor},
	}, neighborRules()...)
}

func neighborRules() []rule {
	const N = schema.BGPNeighborBlock
	n := (*decoder).neighbor
	return []rule{
		{block: N, keyword: "remote_as", args: 1,
			set: asNumber(func(d *decoder) *Value[int] { return &n(d).RemoteAS })},
		{block: N, keyword: "port", args: 1,
			set: integer(1, 65535, func(d *decoder) *Value[int] { return &n(d).Port })},
		{block: N, keyword: "source_ip", args: 1, set: func(d *decoder, s *syntax.Stmt) {
			if a, ok := d.sessionIP(s); ok {
				put(d, s, &n(d).Source, a, s.Words[1].Pos)
			}
		}},
		{block: N, keyword: "password", args: 1,
			set: password(func(d *decoder) *Value[string] { return &n(d).Password })},
		{block: N, keyword: "multihop", args: 1,
			set: integer(2, 255, func(d *decoder) *Value[int] { return &n(d).Multihop })},
		{block: N, keyword: "ttl_security", args: 1,
			set: boolean(func(d *decoder) *Value[bool] { return &n(d).TTLSecurity })},
		{block: N, keyword: "bfd", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &n(d).BFD })},
		{block: N, keyword: "bfd_interval", args: 1, set: duration(3, 10*time.Millisecond, 10*time.Second,
			func(d *decoder) *Value[time.Duration] { return &n(d).BFDInterval })},
		{block: N, keyword: "bfd_multiplier", args: 1,
			set: integer(2, 50, func(d *decoder) *Value[int] { return &n(d).BFDMultiplier })},
	}
}

func openBGP(d *decoder, s *syntax.Stmt) bool {
	if d.cfg.Cluster.BGP == nil {
		b := &BGP{Pos: s.Pos}
		b.MED.V, b.HoldTime.V, b.GracefulRestart.V, b.DrainWait.V = 100, 9*time.Second, 10*time.Second, 10*time.Second
		b.ASPrepend.V, b.LastResort.V = PrependDemoted, true
		d.cfg.Cluster.BGP = b
	}
	return true
}

// neighbor returns the open neighbor block.
func (d *decoder) neighbor() *BGPNeighbor {
	list := d.cfg.Cluster.BGP.Neighbors
	return list[len(list)-1]
}

func openNeighbor(d *decoder, s *syntax.Stmt) bool {
	addr, ok := d.sessionIP(s)
	if !ok {
		return false
	}
	b, n := d.cfg.Cluster.BGP, &BGPNeighbor{Pos: s.Words[1].Pos, Addr: addr}
	n.Port.V, n.BFDInterval.V, n.BFDMultiplier.V = 179, 100*time.Millisecond, 3
	if k := slices.IndexFunc(b.Neighbors, func(old *BGPNeighbor) bool { return old.Addr == addr }); k >= 0 {
		d.Errorf(n.Pos, "duplicate-name", "neighbor", "put the settings into one block",
			"neighbor %s is already defined at %s", addr, b.Neighbors[k].Pos)
		return false
	}
	if len(b.Neighbors) == MaxBGPNeighbors {
		d.Errorf(n.Pos, "out-of-range", "neighbor", "remove neighbors, or use a route reflector",
			"cannot add neighbor %s: the limit is %d neighbors", addr, MaxBGPNeighbors)
		return false
	}
	b.Neighbors = append(b.Neighbors, n)
	return true
}

func closeNeighbor(d *decoder, s *syntax.Stmt) {
	if !slices.ContainsFunc(s.Children, func(c *syntax.Stmt) bool {
		return cmp.Or(d.meant(c), c.Keyword()) == "remote_as"
	}) {
		d.Errorf(s.Pos, "missing-keyword", "remote_as", "add the router's AS number: remote_as NUMBER",
			"neighbor %s has no remote_as", d.neighbor().Addr)
	}
}

// valueList appends the values of a line to a list of at most limit different values.
func valueList[T comparable](what string, limit int, parse func(*decoder, syntax.Word, string) (T, bool),
	field func(*decoder) *[]Value[T]) setter {
	return func(d *decoder, s *syntax.Stmt) {
		d.arg(s, 1, what)
		list, kw := field(d), s.Keyword()
		for _, w := range s.Words[1:] {
			v, ok := parse(d, w, kw)
			switch k := slices.IndexFunc(*list, func(old Value[T]) bool { return old.V == v }); {
			case !ok:
			case k >= 0:
				d.Errorf(w.Pos, "duplicate-name", kw, "list it only once", "%s %s is already listed at %s", kw,
					lex.Shorten(w.Text), (*list)[k].Pos)
			case len(*list) == limit:
				d.Errorf(w.Pos, "out-of-range", kw, "list fewer values", "cannot add %s %s: the limit "+
					"is %d values", kw,
					lex.Shorten(w.Text), limit)
				return
			default:
				*list = append(*list, Value[T]{V: v, Set: true, Pos: w.Pos})
			}
		}
	}
}

func asNumber(field intOf) setter {
	const asTrans = 23456
	read := integer(1, maxUint32-1, field)
	return func(d *decoder, s *syntax.Stmt) {
		if read(d, s); field(d).V == asTrans {
			d.Errorf(field(d).Pos, "bad-value", s.Keyword(), "use the real AS number; 32-bit numbers are supported",
				"%s %d is reserved as a placeholder for 32-bit AS numbers", s.Keyword(), asTrans)
		}
	}
}

func setRouterID(d *decoder, s *syntax.Stmt) {
	w, ok := d.arg(s, 1, "IPv4 address")
	if !ok {
		return
	}
	a, err := netip.ParseAddr(w.Text)
	if err != nil || !a.Is4() || !a.IsGlobalUnicast() && !a.IsLoopback() && !a.IsLinkLocalUnicast() {
		d.unusable(w, s.Keyword(), "use an IPv4 address that is unique to this director, even if the BGP "+
			"sessions use IPv6",
			fmt.Errorf("%q is not a unicast IPv4 address", lex.Shorten(w.Text)))
		return
	}
	put(d, s, &d.cfg.Cluster.BGP.RouterID, a, w.Pos)
}

// sessionIP reads one end of a session. A loopback address is valid, for a router on the same host.
func (d *decoder) sessionIP(s *syntax.Stmt) (netip.Addr, bool) {
	w, ok := d.arg(s, 1, "IP address")
	if !ok {
		return netip.Addr{}, false
	}
	if a, err := netip.ParseAddr(w.Text); err == nil && a.IsLoopback() {
		return d.ip(w, s.Keyword())
	}
	return d.onLinkIP(w, s.Keyword())
}

// onLinkIP is routableIP for an address that only routers use. IPv4 link-local addresses need no zone.
func (d *decoder) onLinkIP(w syntax.Word, kw string) (netip.Addr, bool) {
	switch a, err := netip.ParseAddr(w.Text); {
	case err != nil || !a.IsLinkLocalUnicast():
		return d.routableIP(w, kw)
	case a.Unmap().Is4():
		return d.ip(w, kw)
	}
	d.unusable(w, kw, "use a global or private address. For unnumbered BGP, let FRR or BIRD on the director run the "+
		"session, and use kernel_table", fmt.Errorf("%s is a link-local IPv6 address, which is not supported",
		lex.Shorten(w.Text)))
	return netip.Addr{}, false
}

// routableIP reads a single unicast address that is valid beyond its link.
func (d *decoder) routableIP(w syntax.Word, kw string) (netip.Addr, bool) {
	const hint = "use a global or private unicast address"
	if p, err := netip.ParsePrefix(w.Text); err == nil && !p.IsSingleIP() {
		d.unusable(w, kw, "list each address separately, without a prefix length",
			fmt.Errorf("%s is a prefix, but only single addresses are supported", p))
		return netip.Addr{}, false
	}
	if a, err := netip.ParseAddr(w.Text); err == nil && a.IsLinkLocalUnicast() {
		d.unusable(w, kw, hint, fmt.Errorf("%s is a link-local address, which is not supported", lex.Shorten(w.Text)))
		return netip.Addr{}, false
	}
	a, ok := d.ip(w, kw)
	if ok && !a.IsGlobalUnicast() {
		d.unusable(w, kw, hint, fmt.Errorf("%s is not a routable unicast address", a))
		return netip.Addr{}, false
	}
	return a, ok
}

// community reads a standard (RFC 1997) or large (RFC 8092) community, and removes leading zeros.
func (d *decoder) community(w syntax.Word, kw string) (string, bool) {
	if w.Text == "no-export" || w.Text == "no-advertise" {
		return w.Text, true
	}
	parts, bits := strings.SplitN(w.Text, ":", 3), 16
	if len(parts) == 3 {
		bits = 32
	}
	for k, part := range parts {
		n, err := strconv.ParseUint(part, 10, bits)
		if err != nil || len(parts) == 1 {
			d.unusable(w, kw,
				"use ASN:N (each up to 65535), ASN:N:N (each up to 4294967295), no-export or no-advertise",
				fmt.Errorf("%q is not a BGP community", lex.Shorten(w.Text)))
			return "", false
		}
		parts[k] = strconv.FormatUint(n, 10)
	}
	value := strings.Join(parts, ":")
	if value == "65535:0" {
		d.unusable(w, kw, "delete it; clusterctl drain sends this community when it is needed",
			fmt.Errorf("%s is the graceful shutdown community, so routers would always avoid these routes", value))
		return "", false
	}
	return value, true
}

func (d *decoder) activeVIP(w syntax.Word, kw string) (netip.Addr, bool) {
	if !strings.ContainsAny(w.Text, ".:") {
		d.unusable(w, kw, `use the VIP's address; to announce the VIPs of a vrrp_instance, use "announce INSTANCE"`,
			fmt.Errorf("%q is not an IP address", lex.Shorten(w.Text)))
		return netip.Addr{}, false
	}
	return d.routableIP(w, kw)
}
