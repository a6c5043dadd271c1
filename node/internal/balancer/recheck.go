package balancer

import (
	"time"

	"quorate/node/internal/event"
)

// When this host's link to the real servers returns, the failed checks are repeated at once, and then often for
// uplinkGrace.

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
