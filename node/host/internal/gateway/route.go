package gateway

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"quorate/node/host/rtnetlink"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// standIn returns an address that normally only a default route leads to. One lookup is cheaper than a dump of a
// large table. Nothing is sent there. A reserved address would not do, because hosts have blackhole routes for those.
func standIn(six bool) netip.Addr {
	if six {
		return netip.MustParseAddr("2c0f:ffff:ffff::1")
	}
	return netip.AddrFrom4([4]byte{223, 255, 253, 254})
}

// replyRoute returns the route of a packet from a VIP to a client, or nil if there is none.
func replyRoute(vip, client netip.Addr) (*netlink.Route, error) {
	routes, err := netlink.RouteGetWithOptions(client.AsSlice(), &netlink.RouteGetOptions{SrcAddr: vip.AsSlice()})
	if isUnrouted(err) && vip.Is4() && !rtnetlink.IsLocal(vip) { // IPv4 accepts only a local source
		return backupRoute(vip, client)
	}
	return firstRoute(routes, err)
}

// isRouted asks the kernel whether it would route a packet from an address that this host lacks. It does not say how.
func isRouted(vip, client netip.Addr) bool {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return true
	}
	defer func() { _ = unix.Close(fd) }()
	const discard = 9
	err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_TRANSPARENT, 1),
		unix.Bind(fd, &unix.SockaddrInet4{Addr: vip.As4()}))
	return err != nil || !isUnrouted(unix.Connect(fd, &unix.SockaddrInet4{Addr: client.As4(), Port: discard}))
}

func firstRoute(routes []netlink.Route, err error) (*netlink.Route, error) {
	switch {
	case isUnrouted(err):
		return nil, nil
	case err != nil || len(routes) == 0:
		return nil, errors.Join(errors.New("cannot look up the route to the clients"), err)
	}
	return &routes[0], nil
}

// backupRoute does what the kernel would do if this host had the VIP. It follows the rules that select by the
// addresses alone, up to the main table.
func backupRoute(vip, client netip.Addr) (*netlink.Route, error) {
	if !isRouted(vip, client) {
		return nil, nil
	}
	rules, err := netlink.RuleList(unix.AF_INET)
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) { // a kernel without policy routing
		return nil, err
	}
	for _, r := range rules {
		byAddress := r.Mark == 0 && r.IifName == "" && r.OifName == ""
		plain := byAddress && !r.Invert && r.SuppressPrefixlen < 0
		if !plain || r.Dst != nil && !r.Dst.Contains(client.AsSlice()) {
			continue
		}
		if r.Src == nil && r.Table == unix.RT_TABLE_MAIN {
			break
		}
		if r.Src == nil || !r.Src.Contains(vip.AsSlice()) {
			continue
		}
		table, err := netlink.RouteListFiltered(unix.AF_INET, &netlink.Route{Table: r.Table}, netlink.RT_FILTER_TABLE)
		if err != nil {
			return nil, err
		}
		if best := longestMatch(table, client.AsSlice()); best != nil && best.Type != unix.RTN_THROW {
			return usable(best), nil
		}
	}
	return firstRoute(netlink.RouteGet(client.AsSlice()))
}

func longestMatch(table []netlink.Route, to net.IP) *netlink.Route {
	table = slices.DeleteFunc(table, func(r netlink.Route) bool { return r.Dst != nil && !r.Dst.Contains(to) })
	length := func(r netlink.Route) (ones int) {
		if r.Dst != nil {
			ones, _ = r.Dst.Mask.Size()
		}
		return ones
	}
	if len(table) == 0 {
		return nil
	}
	return new(slices.MaxFunc(table, func(a, b netlink.Route) int { return length(a) - length(b) })) // the lowest metric is first
}

// usable returns a unicast route with one next hop, or nil.
func usable(r *netlink.Route) *netlink.Route {
	if r.Type != unix.RTN_UNICAST {
		return nil
	}
	if len(r.MultiPath) > 0 {
		r.LinkIndex, r.Gw = r.MultiPath[0].LinkIndex, r.MultiPath[0].Gw
	}
	return r
}

// isUnrouted reports whether a lookup has found no route, or one of the types unreachable, prohibit and blackhole.
func isUnrouted(err error) bool {
	var errno unix.Errno
	return errors.As(err, &errno) &&
		slices.Contains([]unix.Errno{unix.ENETUNREACH, unix.EHOSTUNREACH, unix.EACCES, unix.EINVAL}, errno)
}
