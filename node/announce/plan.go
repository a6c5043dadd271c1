package announce

import (
	"net/netip"
	"time"

	"quorate/config"
)

// Plan is everything that the bgp worker needs. A plan without neighbors makes it exit.
type Plan struct {
	Director        string        `json:"director"`
	LocalAS         uint32        `json:"local_as"`
	RouterID        netip.Addr    `json:"router_id,omitzero"`
	HoldTime        time.Duration `json:"hold_time"`
	GracefulRestart time.Duration `json:"graceful_restart"`
	Communities     []string      `json:"communities,omitempty"`
	NextHops        []netip.Addr  `json:"next_hops,omitempty"`
	Neighbors       []Neighbor    `json:"neighbors,omitempty"`
	Routes          []Route       `json:"routes,omitempty"`
	// PrependDemoted is how often the AS path of a demoted route repeats LocalAS, over eBGP.
	PrependDemoted int `json:"prepend_demoted,omitempty"`
}

// Neighbor is a router. See config.BGPNeighbor.
type Neighbor struct {
	Addr        netip.AddrPort `json:"addr"`
	RemoteAS    uint32         `json:"remote_as"`
	Source      netip.Addr     `json:"source,omitzero"`
	Password    []byte         `json:"password,omitempty"`
	Multihop    int            `json:"multihop,omitempty"`
	TTLSecurity bool           `json:"ttl_security,omitempty"`
	// Local is the address to connect from, and OtherFamily has the possible next hops for the other address
	// family, best first. The checker worker chooses them, because a plan has no room for all configured VIPs.
	// Without Local, the bgp worker chooses.
	Local       netip.Addr   `json:"local,omitzero"`
	OtherFamily []netip.Addr `json:"other_family,omitempty"`
}

// NewPlan combines a bgp block, which may be nil, with the routes of an Apply.
func NewPlan(director string, b *config.BGP, routes []Route) Plan {
	if b == nil {
		return Plan{}
	}
	p := Plan{Director: director, LocalAS: uint32(b.LocalAS.V), RouterID: b.RouterID.V, HoldTime: b.HoldTime.V,
		GracefulRestart: b.GracefulRestart.V, Routes: routes}
	if b.ASPrepend.V != config.PrependOff {
		p.PrependDemoted = 2 // more than Route.Settled
	}
	for _, c := range b.Communities {
		p.Communities = append(p.Communities, c.V)
	}
	for _, a := range b.NextHops {
		p.NextHops = append(p.NextHops, a.V)
	}
	for _, n := range b.Neighbors {
		p.Neighbors = append(p.Neighbors, Neighbor{Addr: netip.AddrPortFrom(n.Addr, uint16(n.Port.V)),
			RemoteAS: uint32(n.RemoteAS.V), Source: n.Source.V, Password: []byte(n.Password.V),
			Multihop: n.Multihop.V, TTLSecurity: n.TTLSecurity.V})
	}
	return p
}
