package releaser

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/rtnetlink"
)

// linksOf returns an interface for each of some addresses that this host has. It prefers one on a network.
func linksOf(vips []netip.Addr) map[netip.Addr]netlink.Link {
	links := map[netip.Addr]netlink.Link{}
	addrs, _ := netlink.AddrList(nil, netlink.FAMILY_ALL) // an interrupted dump has most entries
	for _, entry := range addrs {
		a, _ := netip.AddrFromSlice(entry.IP)
		a = a.Unmap()
		hasBetter := links[a] != nil && macOf(links[a]) != (stranded.MAC{})
		if !slices.Contains(vips, a) || hasBetter || keptaddr.Is(entry) {
			continue
		}
		if link, err := netlink.LinkByIndex(entry.LinkIndex); err == nil {
			links[a] = link
		}
	}
	return links
}

func macOf(l netlink.Link) (mac stranded.MAC) {
	if l != nil {
		copy(mac[:], l.Attrs().HardwareAddr)
	}
	return mac
}

// hasNewMAC reports whether the MAC address of one of some links has changed, as a bond's can.
func hasNewMAC(links map[netip.Addr]netlink.Link) bool {
	asked := map[int]bool{}
	for _, was := range links {
		if index := was.Attrs().Index; !asked[index] {
			asked[index] = true
			if now, err := netlink.LinkByIndex(index); err == nil && macOf(now) != macOf(was) {
				return true
			}
		}
	}
	return false
}

// isAway reports whether this host certainly lacks an address.
func isAway(vip netip.Addr) bool {
	all, err := rtnetlink.Networks()
	for _, prefixes := range all {
		if slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr() == vip }) {
			return false
		}
	}
	return err == nil
}

func presentOf(vips []netip.Addr) stranded.Present {
	present, links := stranded.Present{}, linksOf(vips)
	for _, a := range vips {
		present[a] = macOf(links[a])
	}
	return present
}
