package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/sim/internal/invariant"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/router"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// gateway is the world's BGP router. It stands for the first neighbor in each director's bgp block.
type gateway struct {
	*Host
	directors []*daemon
	sessions  []*router.Session // one for each director
	vips      []netip.Addr      // all that were ever announced
	groups    map[netip.Addr][]int
	history   invariant.History // of the groups
}

// bgpFault is a period in which the router refuses a session, or does so every other flap.
type bgpFault struct {
	on          bool
	since, flap time.Duration
}

func (f bgpFault) refuses(now time.Duration) bool {
	return f.on && (f.flap == 0 || (now-f.since)/f.flap%2 == 0)
}

func (w *World) addGateway(at *Host) {
	g := &gateway{Host: at, groups: map[netip.Addr][]int{}}
	for _, h := range w.hosts {
		if h.d.ours {
			g.directors, g.sessions = append(g.directors, h.d), append(g.sessions, &h.d.bgp.session)
		} else if h != at && !h.director && !h.server {
			h.k.SetGateway(at.k.NICs()[0].Base.Addr())
		}
	}
	at.k.SetForwarding(g.lookup)
	w.gateway = g
	g.tick()
}

func (g *gateway) lookup(src, dst netip.Addr, ports []byte) *kernel.Kernel {
	group := g.groups[dst]
	if len(group) == 0 {
		return nil
	}
	return g.directors[group[router.Pick(src, dst, ports, len(group))]].k
}

func (g *gateway) tick() {
	now, changed := g.w.Now(), false
	for _, d := range g.directors {
		l, s := d.bgpLink(), &d.bgp.session
		l.ToRouter, l.ToDirector = passesTCP(d.k, g.k), passesTCP(g.k, d.k)
		l.Refused = !g.k.On() || g.d.bgp.fault.refuses(now) || d.bgp.fault.refuses(now)
		d.bgp.cutOff = !l.ToRouter
		before := s.Routes
		if change := s.Step(now, l); change != "" && g.k.On() {
			g.w.note(g.Name, EventKernel, fmt.Sprintf("BGP session with %s %s", d.Name, change))
		}
		changed = changed || !slices.Equal(before, s.Routes)
		d.tellSessions()
	}
	if changed {
		g.selectRoutes()
	}
	g.w.check.Routed(g.history)
	g.w.after(router.Interval, g.tick)
}

func passesTCP(from, to *kernel.Kernel) bool {
	return !from.Frozen() && !to.Frozen() && !to.DropsInput() && from.Reaches(to.View, 0, wire.ClassTCP)
}

func (g *gateway) selectRoutes() {
	for _, s := range g.sessions {
		for _, r := range s.Routes {
			if !slices.Contains(g.vips, r.VIP) {
				g.vips = append(g.vips, r.VIP)
			}
		}
	}
	for _, vip := range g.vips {
		group := router.Best(g.sessions, vip)
		if slices.Equal(group, g.groups[vip]) {
			continue
		}
		var names []string
		for _, i := range group {
			names = append(names, g.directors[i].Name)
		}
		g.groups[vip] = group
		g.history.Record(vip, g.w.Now(), names)
		g.w.note(g.Name, EventKernel, fmt.Sprintf("routes %v via %s", vip, scenario.Owners(names)))
	}
}
