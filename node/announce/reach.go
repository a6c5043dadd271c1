package announce

import (
	"math"
	"time"
)

// reach compares the real servers that this director reaches with those of the best active director. A
// connection breaks if the router sends it to a director that cannot reach its server.
type reach struct {
	fewer   bool          // now
	since   time.Duration // when fewer last changed
	partial bool          // the verdict
}

// compareReach updates r.reach. Directors notice a server's death or return at different times, so in both
// directions only a difference that outlasts h.Detection changes the verdict.
func (a *Announcer) compareReach(r *route, h Health) {
	c := &r.reach
	fewest, found := a.peers.fewestMissing(r.VIP, h.Working, a.uplink.up)
	if fewer := found && min(h.Missing, math.MaxUint16) > fewest; fewer != c.fewer {
		c.fewer, c.since = fewer, a.now
	}
	// A restarted worker first needs the others' reports and its own results.
	switch age := a.now - r.addedAt; {
	case !found && age >= reportLifetime, h.Missing == 0 && age >= h.Detection:
		c.partial = false
	case a.now >= c.since+h.Detection:
		c.partial = c.fewer
	}
}
