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

	"github.com/vishvananda/netlink"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/pathcheck"
	"quorate/node/host/internal/echo"
	"quorate/node/host/internal/neighbour"
)

const (
	pingTimeout, pingInterval = 800 * time.Millisecond, 50 * time.Millisecond
	askTimeout                = 250 * time.Millisecond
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
	route, link, err := lookUp(l.VIP, cmp.Or(l.Client, standIn(l.VIP.Is6())), &o.Route)
	if err != nil {
		return o, err
	}
	for _, c := range l.Others {
		var named pathcheck.Route
		if l.Carries(o.Route) {
			break
		} else if r, k, err := lookUp(c.Service.Addr(), c.Addr, &named); err == nil && l.Carries(named) {
			route, link, o.Route, o.Other = r, k, named, c
		}
	}
	if !l.Carries(o.Route) {
		own, _ := firstRoute(netlink.RouteGet(standIn(l.VIP.Is6()).AsSlice())) // it only refines the message
		_, _ = resolve(own, &o.Default)
		return o, nil
	}
	if l.Large {
		o.Size = min(cmp.Or(route.MTU, link.Attrs().MTU), maxSize)
	}
	err = test(ctx, &o, link, ownAddress(link, o.Route.Gateway, l.VIP), l.Asks)
	return o, err
}

// lookUp returns the route of the replies to a client, and names it.
func lookUp(vip, client netip.Addr, named *pathcheck.Route) (route *netlink.Route, link netlink.Link, err error) {
	route, err = replyRoute(vip, client)
	if route == nil && err == nil { // the client alone may be banned
		route, err = replyRoute(vip, clients.Beside(client))
	}
	if err == nil {
		link, err = resolve(route, named)
	}
	return route, link, err
}

// test sends the pings and requests of an observation.
func test(ctx context.Context, o *pathcheck.Observation, link netlink.Link, own netip.Prefix, asks int) error {
	var (
		beside           sync.WaitGroup
		large, small     int
		largeErr, askErr error
	)
	if o.Size > 0 {
		beside.Go(func() { large, largeErr = ping(ctx, own.Addr(), o.Route, 1, o.Size) })
		time.Sleep(pingInterval)
	}
	if asks > 0 && len(link.Attrs().HardwareAddr) == 6 {
		beside.Go(func() { askErr = ask(o, link, own, asks) })
	}
	small, err := ping(ctx, own.Addr(), o.Route, 1, smallSize)
	beside.Wait()
	o.Pinged, o.LargePinged = small > 0, large > 0
	if largeErr != nil && !o.LargeAnswered { // it counts as not sent
		o.Size = 0
	}
	return errors.Join(err, askErr)
}

// asking has a lock for each family. A reply does not name its request, so two series must not overlap.
var asking [2]sync.Mutex

// ask sends requests to the MAC address that the host's own packets go to.
func ask(o *pathcheck.Observation, link netlink.Link, own netip.Prefix, count int) error {
	attrs, via := link.Attrs(), o.Route.Gateway
	turn := &asking[via.BitLen()/128]
	turn.Lock()
	defer turn.Unlock()
	entry := neighbour.Cached(attrs.Index, via)
	q := neighbour.Question{Link: &net.Interface{Index: attrs.Index, HardwareAddr: attrs.HardwareAddr}, To: via,
		From: own.Addr(), MACs: [][6]byte{entry.MAC, entry.MAC}, Size: o.Size, Every: pingInterval, Timeout: askTimeout}
	if via.Is6() && !q.From.IsValid() {
		return nil
	}
	// An onlink router may ignore requests from another subnet, and answer probes. With proxy ARP it is the reverse.
	solicit := func(q neighbour.Question) ([]net.HardwareAddr, error) {
		senders, err := neighbour.Solicit(q)
		if len(senders) == 0 && own.Addr().Is4() && !own.Contains(via) {
			q.From = netip.Addr{}
			return neighbour.Solicit(q)
		}
		return senders, err
	}
	if o.Size > 0 {
		senders, _ := solicit(q)                      // the small requests meet the same errors, except for the size
		o.LargeAnswered = len(senders) == len(q.MACs) // one reply may be to a request of the kernel
	}
	q.Size, q.MACs = 0, slices.Repeat(q.MACs[:1], count)
	if count > 1 && !entry.Static { // the gateway may have a new MAC address, which the kernel learns from the reply
		q.MACs[0] = [6]byte{}
	}
	senders, err := solicit(q)
	o.Asked, o.Answered, o.Static = count, len(senders), entry.Static
	return err
}

// ownAddress returns an address of a link for asking a gateway, preferably in its subnet, or the zero value. It takes
// the oldest, because a request from a VIP would draw the clients away from a second owner.
func ownAddress(link netlink.Link, via, vip netip.Addr) (own netip.Prefix) {
	addrs, _ := netlink.AddrList(link, netlink.FAMILY_ALL) // an interrupted dump has most entries
	if via.Is6() {
		slices.Reverse(addrs)
	}
	for _, entry := range addrs {
		switch p, _ := netip.ParsePrefix(entry.IPNet.String()); {
		case p.Addr().Is6() != via.Is6() || p.Addr() == vip && vip.Is6():
		case p.Contains(via):
			return p
		default:
			own = cmp.Or(own, p)
		}
	}
	return own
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
	replies, err := ping(ctx, netip.Addr{}, peer, count, smallSize)
	return err == nil && replies == count
}

// ping sends from an IPv6 address if it gets one. The kernel would choose the newest, which is a VIP.
func ping(ctx context.Context, from netip.Addr, r pathcheck.Route, count, size int) (replies int, err error) {
	zoned := func(a netip.Addr) netip.Addr {
		if a.IsLinkLocalUnicast() {
			return a.WithZone(r.Dev)
		}
		return a
	}
	series := echo.Series{Count: count, Size: size, Every: pingInterval, Timeout: pingTimeout}
	if from.Is6() {
		series.From = zoned(from)
	}
	return echo.Send(ctx, zoned(r.Gateway), series)
}
