package keptaddr

import (
	"cmp"
	"errors"
	"hash/crc32"
	"net"
	"net/netip"
	"reflect"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
)

// virtual_routes, virtual_rules and the VIP's connected route leave with the VIP. So an owner first notes the routes
// that packets from the VIP take. If those differ after the move, it copies them into a table that only such
// packets use.

const (
	// keptProtocol marks the rules for kept routes. iproute2 has no name for it.
	keptProtocol = 113
	// maxLandmarks bounds the lookups for one VIP.
	maxLandmarks = 200
)

// Nowhere has an address of each family that no network uses (RFC 5737, RFC 6666).
var Nowhere = []netip.Addr{netip.MustParseAddr("198.51.100.254"), netip.MustParseAddr("100::1")}

// Routes has the route from a VIP to each of some addresses.
type Routes map[netip.Addr]netlink.Route

// Landmarks returns addresses behind the routes that can leave with a VIP. It takes several for each, because
// some may be local.
func Landmarks(c *config.Config) []netip.Addr {
	list := slices.Clone(Nowhere)
	add := func(p netip.Prefix) {
		for a, k := p.Masked().Addr(), 0; k < 4 && p.Bits() > 0 && p.Contains(a); a, k = a.Next(), k+1 {
			if len(list) < maxLandmarks && !slices.Contains(list, a) {
				list = append(list, a)
			}
		}
	}
	for _, in := range c.Instances {
		for _, a := range in.Addresses() {
			if !a.Prefix.IsSingleIP() {
				add(a.Prefix)
			}
		}
		for _, r := range in.VirtualRoutes {
			add(r.Dest)
		}
		for _, r := range in.VirtualRules {
			add(r.To)
		}
	}
	return list
}

// routeFrom returns the route that the kernel chooses, in a form that works without the VIP's subnet. It has no Dst
// if there is none.
func routeFrom(vip, to netip.Addr) netlink.Route {
	options := &netlink.RouteGetOptions{SrcAddr: vip.AsSlice(), FIBMatch: true}
	found, _ := netlink.RouteGetWithOptions(to.AsSlice(), options) // it fails without a route
	if len(found) == 0 || found[0].Type != unix.RTN_UNICAST {
		return netlink.Route{}
	}
	r := found[0]
	kept := netlink.Route{Dst: r.Dst, Table: r.Table, Scope: r.Scope, LinkIndex: r.LinkIndex, Gw: r.Gw, Via: r.Via,
		MultiPath: r.MultiPath, Encap: r.Encap, MTU: r.MTU}
	if r.Gw != nil {
		kept.Flags = unix.RTNH_F_ONLINK
	}
	return kept
}

// onPort makes a route work without the VIP's virtual interface.
func onPort(r netlink.Route) netlink.Route {
	if link := Port(r.LinkIndex); link != nil {
		r.LinkIndex = link.Attrs().Index
	}
	return r
}

// Port returns the interface with an index, or the parent of one with a virtual MAC address. It is nil if there is none.
func Port(index int) netlink.Link {
	link, err := netlink.LinkByIndex(index)
	if err != nil {
		return nil
	}
	if a := link.Attrs(); link.Type() == "macvlan" && a.NetNsID < 0 {
		if parent, err := netlink.LinkByIndex(a.ParentIndex); err == nil {
			return parent
		}
	}
	return link
}

// RoutesOf looks up the routes from a VIP that this host still has. The VIP's removal waits for it, so it makes no
// request that needs the kernel's rtnl lock.
func RoutesOf(vip netip.Addr, landmarks []netip.Addr) Routes {
	routes := Routes{}
	for _, to := range landmarks {
		if to.Is4() != vip.Is4() {
			continue
		}
		if route := routeFrom(vip, to); route.Dst != nil {
			routes[to] = route
		}
	}
	return routes
}

// Keep changes nothing while the host's own routes lead the same way. Each kept route has two rules. The first
// one lets the more specific routes of its original table win, as they did before the move.
func (routes Routes) Keep(vip netip.Addr) (err error) {
	var list []netlink.Route
	hasChanged := false
	for to, was := range routes {
		was, now := onPort(was), onPort(routeFrom(vip, to))
		now.Dst, now.Table = was.Dst, was.Table
		list, hasChanged = append(list, was), hasChanged || !reflect.DeepEqual(now, was)
	}
	if !hasChanged {
		return nil
	}
	bits := func(r netlink.Route) int { n, _ := r.Dst.Mask.Size(); return n }
	slices.SortFunc(list, func(a, b netlink.Route) int { return bits(b) - bits(a) })
	for _, route := range list {
		specific := netlink.NewRule()
		specific.Priority, specific.Protocol, specific.Src = 1, keptProtocol, netlink.NewIPNet(vip.AsSlice())
		specific.Dst = route.Dst
		if bits(route) == 0 {
			specific.Priority++ // the kernel takes a rule without a destination for a duplicate of one with it
		}
		copied := *specific
		specific.Table, specific.SuppressPrefixlen = route.Table, bits(route)
		copied.Table, route.Table = keptTable(vip), keptTable(vip)
		for _, failure := range []error{netlink.RuleAdd(specific), netlink.RuleAdd(&copied),
			netlink.RouteReplace(&route)} {
			if !errors.Is(failure, unix.EEXIST) {
				err = errors.Join(err, failure)
			}
		}
	}
	return err
}

// keptTable is far above the numbers that administrators choose.
func keptTable(vip netip.Addr) int {
	return keptProtocol<<24 | int(crc32.ChecksumIEEE(vip.AsSlice())>>8)
}

// RemoveIdleRoutes removes the kept routes of each VIP that is not kept any more, also those of a dead clusterd.
// After an error, the next call tries again.
func RemoveIdleRoutes() {
	rules, _ := netlink.RuleList(netlink.FAMILY_ALL)
	for _, rule := range rules {
		if rule.Protocol != keptProtocol || rule.Src == nil {
			continue
		}
		vip, _ := netip.AddrFromSlice(rule.Src.IP)
		if _, isKept := List()[vip]; !isKept {
			everywhere := &net.IPNet{IP: make(net.IP, len(rule.Src.IP)), Mask: net.CIDRMask(0, vip.BitLen())}
			_ = netlink.RouteDel(&netlink.Route{Dst: cmp.Or(rule.Dst, everywhere), Table: keptTable(vip),
				Scope: unix.RT_SCOPE_NOWHERE})
			_ = netlink.RuleDel(&rule)
		}
	}
}
