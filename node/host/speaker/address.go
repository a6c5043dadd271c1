package speaker

import (
	"cmp"
	"crypto/sha256"
	"net/netip"
	"slices"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"quorate/internal/base/ownaddr"
	"quorate/node/announce"
)

// families are offered in every session, so that the first VIP of a family resets nothing.
var families = []bgp.Family{bgp.RF_IPv4_UC, bgp.RF_IPv6_UC}

var familyNames = map[bgp.Family]string{bgp.RF_IPv4_UC: "IPv4", bgp.RF_IPv6_UC: "IPv6"}

func familyOf(addr netip.Addr) bgp.Family {
	if addr.Is4() {
		return bgp.RF_IPv4_UC
	}
	return bgp.RF_IPv6_UC
}

// chooser is for a plan that does not name this host's addresses. It can avoid only the announced VIPs.
func chooser(plan announce.Plan) *ownaddr.Chooser {
	return &ownaddr.Chooser{IsVIP: func(addr netip.Addr) bool {
		return slices.ContainsFunc(plan.Routes, func(r announce.Route) bool { return r.VIP == addr })
	}}
}

// planned returns the plan's entry for this session.
func (s settings) planned(plan announce.Plan) announce.Neighbor {
	if i := slices.IndexFunc(plan.Neighbors, func(n announce.Neighbor) bool { return n.Addr == s.addr }); i >= 0 {
		return plan.Neighbors[i]
	}
	return announce.Neighbor{}
}

// sourceAddress returns the address to connect from.
func (s settings) sourceAddress(plan announce.Plan) (netip.Addr, error) {
	if source := cmp.Or(s.source, s.planned(plan).Local); source.IsValid() {
		return source, nil
	}
	return chooser(plan).Source(s.addr.Addr())
}

// defaultRouterID is the session's IPv4 address, or a hash of the director's name and its IPv6 address.
func defaultRouterID(director string, local netip.Addr) netip.Addr {
	if local.Is4() {
		return local
	}
	sum := sha256.Sum256(append(local.AsSlice(), director...))
	sum[0] = 1 + sum[0]%126 // some routers require a unicast address
	return netip.AddrFrom4([4]byte(sum[:]))
}

// nextHop chooses the next hop for one family in the session from local. It keeps the current one while that
// is usable, and returns the zero value if there is none.
func (s settings) nextHop(plan announce.Plan, f bgp.Family, local, current netip.Addr) netip.Addr {
	for _, hop := range plan.NextHops {
		if familyOf(hop) == f {
			return hop
		}
	}
	if familyOf(local) == f {
		return local
	}
	n, err := s.planned(plan), error(nil)
	if !n.Local.IsValid() {
		n.OtherFamily, err = chooser(plan).OtherFamily(local)
	}
	switch {
	case err != nil, slices.Contains(n.OtherFamily, current): // the next plan tries again
		return current
	case len(n.OtherFamily) > 0:
		return n.OtherFamily[0]
	}
	return netip.Addr{}
}
