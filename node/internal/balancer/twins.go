package balancer

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
)

// maxVariants limits how many different checks of one target are compared: a file may have thousands.
const maxVariants = 50

// findTwins groups identical checks of one real server, usually in different services. Twins run at
// the same instants with their leader's config.Check, so the driver can answer all with one probe.
// Only the targets of starting checks and of removed twins are regrouped.
func findTwins(services []*service, d *diff, starts []pendingStart) {
	leaders := make(map[netip.AddrPort]*check, len(starts)) // the first of each target
	for _, c := range starts {
		leaders[c.target()] = nil
	}
	for _, v := range d.removed {
		for c := range checksOf(v) {
			if c.leader != nil {
				leaders[c.target()] = nil
			}
		}
	}
	if len(leaders) == 0 {
		return
	}
	variants := map[netip.AddrPort][]*check{} // the further leaders of a target
	group := func(c *check) {
		target := c.target()
		leader, regroup := leaders[target]
		if !regroup {
			return
		}
		c.leader = nil
		if leader == nil {
			leaders[target] = c
			return
		}
		if !leader.sameAs(c) {
			list := variants[target]
			at := slices.IndexFunc(list, c.sameAs)
			if at < 0 {
				if len(list) < maxVariants {
					variants[target] = append(list, c)
				}
				return
			}
			leader = list[at]
		}
		c.leader, leader.leader = leader, leader
	}
	for _, started := range []bool{true, false} { // new checks join running ones
		for c := range checksOf(services...) {
			if c.started == started && !c.cfg.Told() {
				group(c)
			}
		}
	}
}

// firstDelay returns the delay that aligns a check's first probe with its twins, or else usual.
func (c *check) firstDelay(now, usual time.Duration) time.Duration {
	if c.leader == nil || !c.leader.started {
		return usual
	}
	if c.leader.paused {
		return c.leader.m.Offset()
	}
	if at, waits := c.leader.m.Deadline(); waits {
		return max(0, at-now)
	}
	return 0 // the leader's probe is running
}

func (c *check) probe() event.RunProbe {
	from := cmp.Or(c.leader, c)
	p := event.RunProbe{ID: c.id(), Check: from.cfg, Twins: c.leader != nil}
	if !from.cfg.ConnectIP.V.IsValid() {
		p.Server = from.server().cfg.Addr.V
	}
	return p
}
