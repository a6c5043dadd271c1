package replyroute

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Exists reports whether packets from vip may use a default route, in the main table or through a routing
// rule. A rule that depends on a mark, a port or a user is taken to apply. Asking the kernel for the route
// to a sample address would miss such rules.
func Exists(vip netip.Addr) (found bool, err error) {
	family := unix.AF_INET
	if vip.Is6() {
		family = unix.AF_INET6
	}
	rules, err := netlink.RuleList(family)
	unsupported := errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT)
	if err != nil && !unsupported { // a kernel without policy routing has only the main table
		return false, fmt.Errorf("listing routing rules: %w", err)
	}
	tables := map[int]bool{unix.RT_TABLE_MAIN: true}
	for _, r := range rules {
		if mayApply(r, vip) {
			tables[r.Table] = true
		}
	}
	all := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
	err = netlink.RouteListFilteredIter(family, all, netlink.RT_FILTER_TABLE, func(r netlink.Route) bool {
		found = found || tables[r.Table] && r.Type == unix.RTN_UNICAST && isDefault(r.Dst)
		return !found
	})
	if err != nil && !found {
		return false, fmt.Errorf("listing routes: %w", err)
	}
	return found, nil
}

// mayApply reports whether a rule can select a packet that this host sends from vip to an arbitrary client.
func mayApply(r netlink.Rule, vip netip.Addr) bool {
	if r.Invert {
		return true
	}
	fromVIP := r.Src == nil || r.Src.Contains(vip.AsSlice())
	sentHere := r.IifName == "" || r.IifName == "lo"
	return fromVIP && sentHere && isDefault(r.Dst)
}

// isDefault reports whether a destination is the default, or one of its usual substitutes: the two halves
// that VPNs install, and 2000::/3.
func isDefault(dst *net.IPNet) bool {
	if dst == nil {
		return true
	}
	length, bits := dst.Mask.Size()
	return length <= 1 || bits == 128 && length <= 3
}
