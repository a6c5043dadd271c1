package router

import (
	"net/netip"

	"quorate/sim/wire"
)

// Best returns the indexes of the sessions whose routes for a VIP have the lowest MED. Like BIRD without a
// filter, the router ignores the graceful shutdown community.
func Best(sessions []*Session, vip netip.Addr) (group []int) {
	var lowest uint32
	for i, s := range sessions {
		for _, r := range s.Routes {
			switch {
			case r.VIP != vip:
			case group == nil || r.MED < lowest:
				group, lowest = append(group[:0], i), r.MED
			case r.MED == lowest:
				group = append(group, i)
			}
		}
	}
	return group
}

// Pick chooses one of n next hops for a flow by hash-threshold, as Linux does. That is not resilient: when n
// changes, flows also move between the next hops that stay.
func Pick(src, dst netip.Addr, ports []byte, n int) int {
	h := wire.NewHash()
	h.Bytes(src.AsSlice())
	h.Bytes(dst.AsSlice())
	h.Bytes(ports)
	return int(wire.NewStream(uint64(h), "ecmp").Uint64() >> 32 * uint64(n) >> 32)
}
