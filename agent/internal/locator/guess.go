package locator

import (
	"net"
	"net/netip"
	"slices"
)

// Guess returns the address that has replaced the host's cluster address, or "" if that is not clear.
func (s *Service) Guess() string {
	old, err := netip.ParseAddrPort(s.Self.ID().Address)
	if err != nil {
		return ""
	}
	all, _ := net.InterfaceAddrs() // without them there is no guess
	var own []netip.Prefix
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && !s.Self.IsVIP(p.Addr()) {
			own = append(own, p)
		}
	}
	if next := successor(old.Addr().Unmap(), own); next.IsValid() {
		return netip.AddrPortFrom(next, old.Port()).String()
	}
	return ""
}

// successor returns the host's only address in the subnet of old, or else its only address of that family.
func successor(old netip.Addr, own []netip.Prefix) netip.Addr {
	usable := slices.DeleteFunc(slices.Clone(own), func(p netip.Prefix) bool {
		return !p.Addr().IsGlobalUnicast() || p.Addr().Is4() != old.Is4()
	})
	near := slices.DeleteFunc(slices.Clone(usable), func(p netip.Prefix) bool { return !p.Contains(old) })
	for _, list := range [][]netip.Prefix{near, usable} {
		if len(list) == 1 {
			return list[0].Addr()
		}
	}
	return netip.Addr{}
}
