package gateway

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	probing "github.com/prometheus-community/pro-bing"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/pathcheck"
	"quorate/node/host/internal/neighbour"
)

const (
	pingTimeout, pingInterval = 800 * time.Millisecond, 50 * time.Millisecond
	resolveTimeout            = 600 * time.Millisecond
	smallSize, maxSize        = 84, 65000
)

// Observe makes an observation. With an error, nothing is known.
func Observe(ctx context.Context, l pathcheck.Observe) (o pathcheck.Observation, err error) {
	if l.Dev != "" {
		link, err := net.InterfaceByName(l.Dev)
		if err != nil || link.Flags&net.FlagRunning == 0 {
			return pathcheck.Observation{Dark: true}, nil //nolint:nilerr // the interface is gone
		}
	}
	client := cmp.Or(l.Client, standIn(l.VIP.Is6()))
	route, err := replyRoute(l.VIP, client)
	if route == nil && err == nil { // the client alone may be banned
		route, err = replyRoute(l.VIP, clients.Beside(client))
	}
	if err != nil {
		return o, err
	}
	link, err := resolve(route, &o.Route)
	if err != nil {
		return o, err
	}
	if !l.Carries(o.Route) {
		own, _ := firstRoute(netlink.RouteGet(standIn(l.VIP.Is6()).AsSlice())) // it only refines the message
		_, _ = resolve(own, &o.Default)
		return o, nil
	}
	var (
		beside     sync.WaitGroup
		entry      neighbour.Entry
		resolveErr error
	)
	if l.Large {
		beside.Go(func() { // without a result, it counts as not sent
			size := min(cmp.Or(route.MTU, link.Attrs().MTU), maxSize)
			if got, err := ping(ctx, o.Route, 1, size); err == nil {
				o.Size, o.LargePassed = size, got.replies > 0
			}
		})
		time.Sleep(pingInterval)
	}
	if l.Resolve {
		beside.Go(func() { entry, resolveErr = neighbour.Ask(route.LinkIndex, o.Route.Gateway, resolveTimeout) })
	}
	got, err := ping(ctx, o.Route, l.Pings, smallSize)
	beside.Wait()
	o.Pings, o.Replies, o.LostFirst, o.Neighbour, o.MAC = l.Pings, got.replies, !got.first, entry.State, entry.MAC
	return o, errors.Join(err, resolveErr)
}

// resolve names a route's interface and gateway. It does nothing with nil.
func resolve(route *netlink.Route, named *pathcheck.Route) (link netlink.Link, err error) {
	if route != nil {
		link, err = netlink.LinkByIndex(route.LinkIndex)
	}
	if link != nil {
		via, _ := netip.AddrFromSlice(route.Gw)
		*named = pathcheck.Route{Dev: link.Attrs().Name, Gateway: via.Unmap()}
	}
	return link, err
}

// Reaches reports whether a neighbour answers every one of a few pings.
func Reaches(ctx context.Context, peer pathcheck.Route) bool {
	const count = 5
	got, err := ping(ctx, peer, count, smallSize)
	return err == nil && got.replies == count
}

// echoes are the replies to some pings.
type echoes struct {
	replies int
	first   bool // the first ping has one
}

// ping sends packets of a size, which includes the headers.
func ping(ctx context.Context, r pathcheck.Route, count, size int) (got echoes, err error) {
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
		return got, err
	}
	_ = conn.Close()
	p := probing.New(to.String())
	p.Count, p.Interval, p.Timeout, p.RecordRtts = count, pingInterval, pingTimeout, false
	p.SetLogger(probing.NoopLogger{})
	p.SetPrivileged(true)
	p.Size = size - headers
	p.SetDoNotFragment(true)
	p.OnRecv = func(reply *probing.Packet) { got.first = got.first || reply.Seq == 0 }
	began := time.Now()
	err = p.RunWithContext(ctx)
	switch {
	case errors.Is(err, unix.EPERM): // the host's firewall drops its own pings
		return echoes{}, nil
	case errors.Is(err, unix.ENOBUFS) && count == 1: // the interface has dropped it, which IPv6 can report
		return echoes{}, nil
	case errors.Is(err, unix.ENOBUFS):
		got, err = ping(ctx, r, count-1, size)
		return echoes{replies: got.replies}, err
	}
	stats := p.Statistics()
	got.replies = stats.PacketsRecv
	stalled := time.Since(began) > pingTimeout*5/4 || stats.PacketsSent < count
	if stalled && err == nil && got.replies < count {
		err = errors.New("this process has stalled, so it may have missed a reply")
	}
	return got, err
}
