package gateway

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	probing "github.com/prometheus-community/pro-bing"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/pathcheck"
	"quorate/node/host/internal/synprobe"
)

const (
	pingTimeout, pingInterval = 800 * time.Millisecond, 50 * time.Millisecond
	smallSize, maxSize        = 84, 65000
)

// remote returns an address that only a default route leads to. One lookup is cheaper than a dump of a large table.
// The addresses are reserved for benchmarks (RFC 2544, RFC 5180), and nothing is sent to them.
func remote(six bool) net.IP {
	if six {
		return net.ParseIP("2001:2::1")
	}
	return net.IPv4(198, 19, 255, 254)
}

// Look is one observation to make.
type Look struct {
	Six   bool
	Known pathcheck.Route
	pathcheck.Plan
	// Related reports whether clients of a VIP may depend on a route.
	Related func(pathcheck.Route) bool
	// Holds reports whether this host has a VIP.
	Holds func(netip.Addr) bool
}

// Observe makes the observation. With an error, nothing is known.
func (l Look) Observe(ctx context.Context) (o pathcheck.Observation, err error) {
	if l.Known.Dev != "" {
		link, err := net.InterfaceByName(l.Known.Dev)
		o.Dark = err != nil || link.Flags&net.FlagRunning == 0
	}
	routes, err := netlink.RouteGet(remote(l.Six))
	if isUnrouted(err) {
		return o, nil
	} else if err != nil || len(routes) == 0 {
		return o, errors.Join(errors.New("cannot look up the default route"), err)
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return o, err
	}
	via, _ := netip.AddrFromSlice(routes[0].Gw)
	o.Route = pathcheck.Route{Dev: link.Attrs().Name, Gateway: via.Unmap()}
	if o.Unrelated = !via.IsValid() || !l.Related(o.Route); o.Unrelated || o.Dark {
		return o, nil
	}
	var beside sync.WaitGroup
	if l.Large {
		beside.Go(func() { // without a result, it counts as not sent
			size := min(cmp.Or(routes[0].MTU, link.Attrs().MTU), maxSize)
			if n, err := ping(ctx, o.Route, 1, size); err == nil {
				o.Size, o.LargePassed = size, n > 0
			}
		})
	}
	if l.Listen {
		beside.Go(func() { // without a result, the pings decide
			o.Served, _ = synprobe.Watch{Six: l.Six, For: pingTimeout, Serves: l.Holds,
				Counts: func(client netip.Addr) bool { return isBeyond(o.Route.Gateway, client) }}.Connects()
		})
	}
	replies, err := ping(ctx, o.Route, l.Pings, smallSize)
	beside.Wait()
	o.Pings, o.Replies = l.Pings, replies
	o.Unresolved = replies == 0 && isUnresolved(routes[0].LinkIndex, o.Route.Gateway)
	return o, err
}

func isBeyond(gateway, client netip.Addr) bool {
	routes, err := netlink.RouteGet(client.AsSlice())
	return err == nil && len(routes) > 0 && routes[0].Gw.Equal(gateway.AsSlice())
}

func isUnresolved(link int, neighbour netip.Addr) bool {
	list, _ := netlink.NeighList(link, map[bool]int{false: unix.AF_INET, true: unix.AF_INET6}[neighbour.Is6()]) // else it is not known
	return slices.ContainsFunc(list, func(n netlink.Neigh) bool {
		return n.IP.Equal(neighbour.AsSlice()) && n.State&(netlink.NUD_INCOMPLETE|netlink.NUD_FAILED) != 0
	})
}

// Reaches reports whether a neighbour on an interface answers every one of a few pings.
func Reaches(ctx context.Context, dev string, neighbour netip.Addr) bool {
	n, err := ping(ctx, pathcheck.Route{Dev: dev, Gateway: neighbour}, pathcheck.TestPlan.Pings, smallSize)
	return err == nil && n == pathcheck.TestPlan.Pings
}

// isUnrouted reports whether a lookup has found no route, or one of the types unreachable, prohibit and blackhole.
func isUnrouted(err error) bool {
	var errno unix.Errno
	return errors.As(err, &errno) &&
		(errno == unix.ENETUNREACH || errno == unix.EHOSTUNREACH || errno == unix.EACCES || errno == unix.EINVAL)
}

// ping sends packets of a size, which includes the headers.
func ping(ctx context.Context, r pathcheck.Route, count, size int) (replies int, err error) {
	to, headers := r.Gateway, 28
	if to.Is6() {
		headers = 48
	}
	if to.Is6() && to.IsLinkLocalUnicast() {
		to = to.WithZone(r.Dev)
	}
	// pro-bing repeats a send for ever if a prohibit route refuses it. Connecting looks up the route, and sends nothing.
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
	if err != nil {
		return 0, err
	}
	_ = conn.Close()
	p := probing.New(to.String())
	p.Count, p.Interval, p.Timeout, p.RecordRtts = count, pingInterval, pingTimeout, false
	p.SetLogger(probing.NoopLogger{})
	p.SetPrivileged(true)
	p.Size = size - headers
	p.SetDoNotFragment(true)
	began := time.Now()
	err = p.RunWithContext(ctx)
	if errors.Is(err, unix.ENOBUFS) { // the interface has dropped the first packet, which IPv6 can report
		if count == 1 {
			return 0, nil
		}
		return ping(ctx, r, count-1, size)
	}
	stats := p.Statistics()
	if stalled := time.Since(began) > pingTimeout*5/4 || stats.PacketsSent < count; stalled && err == nil && stats.PacketsRecv < count {
		err = errors.New("this process has stalled, so it may have missed a reply")
	}
	return stats.PacketsRecv, err
}
