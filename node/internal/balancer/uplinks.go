package balancer

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
)

const (
	// uplinkGrace is how long servers may seem dead after a link returns: a switch port with spanning
	// tree forwards nothing for 30 s.
	uplinkGrace       = 35 * time.Second
	maxUplinkNetworks = 256
)

// uplinks follows the interfaces that lead to real servers, so a flapping link is reported once
// instead of every server behind it.
type uplinks struct {
	watched []netip.Addr
	links   []uplink
}

type uplink struct {
	event.Uplink
	downAt []time.Duration // the recent times that it went down
	upAt   time.Duration
}

// networkOf returns a prefix whose servers are assumed to be behind the same interface.
func networkOf(a netip.Addr) netip.Prefix {
	bits := 24
	if a.Is6() {
		bits = 64
	}
	p, _ := a.Prefix(bits) // cannot fail for a valid address
	return p
}

// watch subscribes to the uplink of each network with checked servers.
func (u *uplinks) watch(out *outbox, services []*service) {
	seen := map[netip.Prefix]bool{}
	var to []netip.Addr
	for c := range checksOf(services...) {
		if len(to) == maxUplinkNetworks {
			break
		}
		if a := c.server().cfg.Addr.V; !seen[networkOf(a)] {
			seen[networkOf(a)], to = true, append(to, a)
		}
	}
	slices.SortFunc(to, netip.Addr.Compare)
	if !slices.Equal(to, u.watched) {
		u.watched = to
		out.Emit(event.WatchUplinks{To: to})
	}
}

func (u *uplinks) update(now time.Duration, list []event.Uplink) {
	var next []uplink
	for _, ev := range list {
		l := uplink{Uplink: event.Uplink{Up: true}}
		if at := slices.IndexFunc(u.links, func(o uplink) bool { return o.Interface == ev.Interface }); at >= 0 {
			l = u.links[at]
		}
		switch {
		case l.Up && !ev.Up:
			l.downAt = append(l.recentDowns(now), now)
		case !l.Up && ev.Up:
			l.upAt = now
		}
		l.Uplink = ev
		next = append(next, l)
	}
	u.links = next
}

// suspect reports whether the link is down or has only just returned.
func (l *uplink) suspect(now time.Duration) bool {
	return !l.Up || len(l.downAt) > 0 && now-l.upAt < uplinkGrace
}

func (l *uplink) leadsTo(server netip.Addr) bool {
	return slices.ContainsFunc(l.To, networkOf(server).Contains)
}

func (l *uplink) recentDowns(now time.Duration) []time.Duration {
	at, _ := slices.BinarySearch(l.downAt, now-flapWindow)
	return l.downAt[at:]
}

// explainFailure reports whether this host's link to a server is down or has only just returned.
func (u *uplinks) explainFailure(now time.Duration, server netip.Addr) bool {
	return slices.ContainsFunc(u.links, func(l uplink) bool { return l.suspect(now) && l.leadsTo(server) })
}

// hasReturned reports whether this host's link to a server has only just returned.
func (u *uplinks) hasReturned(now time.Duration, server netip.Addr) bool {
	return slices.ContainsFunc(u.links, func(l uplink) bool { return l.Up && l.suspect(now) && l.leadsTo(server) })
}

func (u *uplinks) conditions(now time.Duration) (out []event.Condition) {
	for _, l := range u.links {
		if downs := l.recentDowns(now); len(downs) >= flapLimit {
			out = append(out, event.Condition{Kind: event.EventLinkFlapping, Subject: l.Interface, SinceAt: downs[0],
				Text: fmt.Sprintf("the link went down %d times in ten minutes; health checks may have "+
					"failed as a result", len(downs)),
				Todo: "check the cable and the switch port: ip -s link show " + shellescape.Quote(l.Interface)})
		}
	}
	return out
}
