package vrrp

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// contest is what a MASTER in a sync group knows of another owner: for one member that owner may
// have the better priority and for another one the worse, and the other group sees it the other way
// round. If each yielded to whatever is better, both would, and both would take over again.
type contest struct {
	won      timer // a worse owner was heard last
	lost     timer // a better one was heard first, to which the group has not yielded
	lostLast time.Duration
}

// order are the members, as both groups number them: by what is seen of them on the wire.
func (g *SyncGroup) order() []int {
	order := make([]int, len(g.members))
	for k := range order {
		order[k] = k
	}
	slices.SortStableFunc(order, func(a, b int) int {
		x, y := &g.members[a].cfg, &g.members[b].cfg
		return cmp.Or(cmp.Compare(x.VRID, y.VRID), slices.CompareFunc(x.Addrs, y.Addrs, netip.Addr.Compare))
	})
	return order
}

// yields says whether a group gives way because a member hears a better owner. The first member on
// whose network both owners hear each other decides; the other group comes to the same answer by
// the same member. Adverts are as ever: to a keepalived, which yields to whatever is better, this
// group is one that is slower to yield.
func (g *SyncGroup) yields(m *Instance) bool {
	var before []*Instance
	var wait time.Duration
	for _, k := range g.order() {
		o := g.members[k]
		if o == m {
			break
		}
		before = append(before, o)
		wait = max(wait, o.cfg.AdvertInt)
	}
	if len(before) == 0 || slices.ContainsFunc(g.members,
		func(o *Instance) bool { return o.state != Master }) {
		return true
	}
	c := &m.active.contest
	if !c.lost.on || m.now-c.lostLast > m.masterDown(m.cfg.AdvertInt) {
		c.lost.set(m.now)
		for _, o := range before { // the answer tells who is better there, sooner than the next regular advert
			g.direct(m.now, o, o.advertiseNow)
		}
	}
	c.lostLast = m.now
	heard := m.now - c.lost.at
	if slices.ContainsFunc(before, func(o *Instance) bool {
		return o.active.contest.won.on && m.now-o.active.contest.won.at <= o.masterDown(o.cfg.AdvertInt)
	}) {
		// The other one is to yield. If it goes on, it does not hear us there, and one of the two
		// must.
		return heard > m.masterDown(m.cfg.AdvertInt)
	}
	// A member before this one would have heard an advert by now, if both networks carried them.
	return heard >= wait*9/10
}
