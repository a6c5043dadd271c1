package speaker

import (
	"cmp"
	"crypto/sha256"
	"net/netip"
	"slices"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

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

func isVIP(plan announce.Plan, addr netip.Addr) bool {
	return slices.ContainsFunc(plan.Routes, func(r announce.Route) bool { return r.VIP == addr })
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
func nextHop(plan announce.Plan, f bgp.Family, local, current netip.Addr) netip.Addr {
	for _, hop := range plan.NextHops {
		if familyOf(hop) == f {
			return hop
		}
	}
	if familyOf(local) == f && local.Zone() == "" {
		return local
	}
	switch own, err := ownAddresses(local, f, plan); {
	case err != nil, slices.Contains(own, current): // the next plan tries again
		return current
	case len(own) > 0:
		return own[0]
	}
	return netip.Addr{}
}

// ownAddresses returns one family's global addresses on the interface that has local, best first, without
// the plan's VIPs.
func ownAddresses(local netip.Addr, f bgp.Family, plan announce.Plan) (own []netip.Addr, err error) {
	var all []netlink.Addr
	for range 5 { // an address change interrupts the dump
		if all, err = netlink.AddrList(nil, netlink.FAMILY_ALL); err == nil {
			break
		}
	}
	slices.SortStableFunc(all, func(a, b netlink.Addr) int { return cmp.Compare(vipTraits(a), vipTraits(b)) })
	i := slices.IndexFunc(all, func(a netlink.Addr) bool { return a.IP.Equal(local.AsSlice()) })
	if err != nil || i < 0 {
		return nil, err
	}
	for _, a := range all {
		addr, _ := netip.AddrFromSlice(a.IP)
		if addr = addr.Unmap(); a.LinkIndex == all[i].LinkIndex && familyOf(addr) == f && addr.IsGlobalUnicast() &&
			a.Flags&unix.IFA_F_TENTATIVE == 0 && !isVIP(plan, addr) {
			own = append(own, addr)
		}
	}
	return own, nil
}

// vipTraits counts the signs that an address is temporary, or a VIP that is not announced.
func vipTraits(a netlink.Addr) (n int) {
	if ones, bits := a.Mask.Size(); ones == bits {
		n++
	}
	for _, flag := range []int{unix.IFA_F_SECONDARY, unix.IFA_F_DEPRECATED, unix.IFA_F_NODAD} {
		if a.Flags&flag != 0 {
			n++
		}
	}
	return n
}
