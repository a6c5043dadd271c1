package balancer

import (
	"slices"
	"time"

	"quorate/checker"
	"quorate/node/internal/event"
)

// A check that fails while this host's own link is down says nothing about the real server. The server gets no new
// clients, but stays in the table with weight 0: removing it would make the kernel drop its connections, including
// the synced copies. When the link returns, the failed checks are repeated at once, and then often for uplinkGrace.

const (
	// recheckEvery is the pause between two such repetitions, and recheckEach its growth with the number of checks.
	recheckEvery, recheckEach = time.Second, time.Millisecond
	// recheckStagger spaces the first repetitions.
	recheckStagger = 100 * time.Microsecond
)

// setUplinks follows the links that lead to real servers.
func (s *Services) setUplinks(list []event.Uplink) {
	now, u := s.out.now, &s.pools.uplinks
	u.update(now, list)
	s.replanFailed()
	at := now
	for c := range checksOf(s.services...) {
		if !c.m.Up() && u.hasReturned(now, c.server().cfg.Addr.V) {
			c.m.Hasten(at)
			s.checks.timers.update(c)
			at += recheckStagger
		}
	}
}

// recheck runs after a result.
func (cs *checks) recheck(c *check) {
	if now := cs.out.now; !c.m.Up() && cs.pools.uplinks.hasReturned(now, c.server().cfg.Addr.V) {
		c.m.Hasten(now + max(recheckEvery, time.Duration(cs.total)*recheckEach))
	}
}

// endGrace removes the real servers that still fail although their link has been back for uplinkGrace.
func (s *Services) endGrace() {
	if u := &s.pools.uplinks; u.graceEnd != 0 && s.out.now >= u.graceEnd {
		u.findGraceEnd(s.out.now)
		s.replanFailed()
	}
}

// replanFailed plans the services again that may have a real server outside the table.
func (s *Services) replanFailed() {
	for _, v := range s.services {
		if int(v.up) < len(v.servers) || v.timed {
			s.pools.markChanged(v)
		}
	}
}

// retained returns which real servers stay in the table although the pool takes them out. That includes those that
// are up, if the link has cost the service its quorum.
func (v *service) retained(now time.Duration, u *uplinks) func(server int) bool {
	if !slices.ContainsFunc(u.links, func(l uplink) bool { return l.suspect(now) }) {
		return func(int) bool { return false }
	}
	cutOff := func(k int) bool { return u.explainFailure(now, v.servers[k].cfg.Addr.V) }
	someLost := false
	for k := range v.servers {
		someLost = someLost || !v.pool.Up(k) && cutOff(k)
	}
	return func(k int) bool {
		r, up := &v.servers[k], v.pool.Up(k)
		unwanted := r.drained || poolOrder(r.override).Mode == checker.Maint || up && r.cfg.Backup
		return !unwanted && (cutOff(k) || up && someLost)
	}
}
