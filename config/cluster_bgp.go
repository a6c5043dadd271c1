package config

import (
	"net/netip"
	"time"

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

	MED         Value[int]          // 2 to 9999; 100
	Communities []Value[string]     // ASN:N, ASN:N:N, no-export or no-advertise
	NextHops    []Value[netip.Addr] // at most one for each address family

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

func bgpRules() []rule {
	const B, N = "cluster.bgp", "cluster.bgp.neighbor"
	const maxAS = 1<<32 - 2
	type seconds = Value[time.Duration]
	b := func(d *decoder) *BGP { return d.cfg.Cluster.BGP }
	n := func(d *decoder) *BGPNeighbor { return b(d).Neighbors[len(b(d).Neighbors)-1] }
	return []rule{
		{block: "cluster", keyword: "bgp", open: openBGP},
		{block: B, keyword: "local_as", args: 1, set: integer(1, maxAS, func(d *decoder) *Value[int] { return &b(d).LocalAS })},
		{block: B, keyword: "router_id", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &b(d).RouterID })},
		{block: B, keyword: "kernel_table", args: 1, set: integer(1, 1<<31-1, func(d *decoder) *Value[int] { return &b(d).KernelTable })},
		{block: B, keyword: "announce", args: anyWords, set: moreWords("name", func(d *decoder) *[]Value[string] { return &b(d).Announce })},
		{block: B, keyword: "active_active", args: anyWords, set: moreAddresses(func(d *decoder) *[]Value[netip.Addr] { return &b(d).ActiveActive })},
		{block: B, keyword: "med", args: 1, set: integer(2, 9999, func(d *decoder) *Value[int] { return &b(d).MED })},
		{block: B, keyword: "community", args: anyWords, set: moreWords("community", func(d *decoder) *[]Value[string] { return &b(d).Communities })},
		{block: B, keyword: "next_hop", args: anyWords, set: moreAddresses(func(d *decoder) *[]Value[netip.Addr] { return &b(d).NextHops })},
		{block: B, keyword: "hold_time", args: 1, set: duration(0, 3*time.Second, time.Hour, func(d *decoder) *seconds { return &b(d).HoldTime })},
		{block: B, keyword: "graceful_restart", args: 1, set: duration(0, 0, time.Hour, func(d *decoder) *seconds { return &b(d).GracefulRestart })},
		{block: B, keyword: "drain_wait", args: 1, set: duration(0, 3*time.Second, time.Hour, func(d *decoder) *seconds { return &b(d).DrainWait })},
		{block: B, keyword: "neighbor", args: 1, open: openNeighbor},
		{block: N, keyword: "remote_as", args: 1, set: integer(1, maxAS, func(d *decoder) *Value[int] { return &n(d).RemoteAS })},
		{block: N, keyword: "port", args: 1, set: integer(1, 65535, func(d *decoder) *Value[int] { return &n(d).Port })},
		{block: N, keyword: "source_ip", args: 1, set: address(func(d *decoder) *Value[netip.Addr] { return &n(d).Source })},
		{block: N, keyword: "password", args: 1, set: password(func(d *decoder) *Value[string] { return &n(d).Password })},
		{block: N, keyword: "multihop", args: 1, set: integer(2, 255, func(d *decoder) *Value[int] { return &n(d).Multihop })},
		{block: N, keyword: "bfd", args: 1, set: boolean(func(d *decoder) *Value[bool] { return &n(d).BFD })},
		{block: N, keyword: "bfd_interval", args: 1, set: duration(3, 10*time.Millisecond, 10*time.Second, func(d *decoder) *seconds { return &n(d).BFDInterval })},
		{block: N, keyword: "bfd_multiplier", args: 1, set: integer(2, 50, func(d *decoder) *Value[int] { return &n(d).BFDMultiplier })},
	}
}

func openBGP(d *decoder, s *syntax.Stmt) bool {
	if d.cfg.Cluster.BGP == nil {
		b := &BGP{Pos: s.Pos}
		b.MED.V, b.HoldTime.V, b.GracefulRestart.V, b.DrainWait.V = 100, 9*time.Second, 10*time.Second, 10*time.Second
		d.cfg.Cluster.BGP = b
	}
	return true
}

func openNeighbor(d *decoder, s *syntax.Stmt) bool {
	w, ok := d.arg(s, 1, "IP address")
	if !ok {
		return false
	}
	n := &BGPNeighbor{Pos: w.Pos}
	n.Port.V, n.BFDInterval.V, n.BFDMultiplier.V = 179, 100*time.Millisecond, 3
	if n.Addr, ok = d.ip(w, s.Keyword()); ok {
		d.cfg.Cluster.BGP.Neighbors = append(d.cfg.Cluster.BGP.Neighbors, n)
	}
	return ok
}

// moreWords appends the values of a line to a list.
func moreWords(what string, list wordsOf) setter {
	return func(d *decoder, s *syntax.Stmt) {
		d.arg(s, 1, what)
		for _, w := range s.Words[1:] {
			*list(d) = append(*list(d), Value[string]{V: w.Text, Set: true, Pos: w.Pos})
		}
	}
}

// moreAddresses is moreWords for IP addresses.
func moreAddresses(list func(*decoder) *[]Value[netip.Addr]) setter {
	return func(d *decoder, s *syntax.Stmt) {
		d.arg(s, 1, "IP address")
		for _, w := range s.Words[1:] {
			if a, ok := d.ip(w, s.Keyword()); ok {
				*list(d) = append(*list(d), Value[netip.Addr]{V: a, Set: true, Pos: w.Pos})
			}
		}
	}
}
