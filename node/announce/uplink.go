package announce

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
)

// family selects sessions by the routes that they carry. Dual-stack routers often have one session for each.
type family int

const (
	anyFamily family = iota
	ipv4
	ipv6
	families
)

func familyOf(vip netip.Addr) family {
	if vip.Is4() {
		return ipv4
	}
	return ipv6
}

// uplink tracks whether any router has this director's routes.
type uplink struct {
	sessions    []Session
	bfdFailedAt map[netip.Addr]time.Duration // by neighbor, while its BFD session stays down
	of          [families]sessionCount
}

// sessionCount tracks the sessions of one family.
type sessionCount struct {
	established int
	up          int           // established, or its last value during a graceful restart
	downAt      time.Duration // when established became 0
	alone       bool          // up is 0, but another director has a session
	aloneAt     time.Duration
	othersUp    bool
	othersAt    time.Duration // when othersUp became false
}

// up counts the sessions over which routers have a VIP's route.
func (u *uplink) up(vip netip.Addr) int { return u.of[familyOf(vip)].up }

func (u *uplink) report(now time.Duration, list []Session) {
	failedAt := map[netip.Addr]time.Duration{}
	for _, s := range list {
		switch at, failed := u.bfdFailedAt[s.Neighbor]; {
		case s.BFD != "down":
		case failed:
			failedAt[s.Neighbor] = at
		case slices.ContainsFunc(u.sessions, func(o Session) bool { return o.Neighbor == s.Neighbor && o.BFD == "up" }):
			failedAt[s.Neighbor] = now
		}
	}
	u.sessions, u.bfdFailedAt = list, failedAt
}

// count returns the established sessions of a family, and whether any session was lost. A restarted bgp
// worker has no sessions either, but it has not lost any.
func (u *uplink) count(now, holdTime time.Duration, f family) (established int, lost bool) {
	for _, s := range u.sessions {
		// The router drops the routes when BFD fails, long before the bgp worker's hold timer expires. If the
		// session outlives that timer, the router has merely stopped using BFD.
		at, failed := u.bfdFailedAt[s.Neighbor]
		if failed = failed && now < at+holdTime+period; s.carries(f) && !failed {
			established++
		}
		lost = lost || failed || s.Flaps > 0
	}
	return established, lost
}

func (u *uplink) update(now time.Duration, cfg *config.BGP, others peers) {
	for f := range families {
		c := &u.of[f]
		if c.established > 0 {
			c.downAt = now
		}
		var lost bool
		switch c.established, lost = u.count(now, cfg.HoldTime.V, f); {
		case len(cfg.Neighbors) == 0: // the sessions belong to a routing daemon
			*c, u.sessions = sessionCount{up: 1, established: 1}, nil
		case c.established > 0, lost, now >= c.downAt+max(cfg.GracefulRestart.V, 2*period):
			c.up = c.established
		}
		c.compare(now, others.connected(f))
	}
}

// compare notes whether another director has a session.
func (c *sessionCount) compare(now time.Duration, othersUp bool) {
	if c.othersUp {
		c.othersAt = now
	}
	c.othersUp = othersUp
	// After a stall, the reports expire before the queued ones are read. That must not end the isolation.
	if alone := c.up == 0 && (othersUp || c.alone && now < c.othersAt+period/2); alone != c.alone {
		c.alone, c.aloneAt = alone, now
	}
}

// encode returns the number of sessions for a report.
func (c *sessionCount) encode() byte {
	if c.up > c.established {
		return byte(c.up) | unconfirmed
	}
	return byte(c.up)
}

// isolatedAfter allows for the order in which sessions return after a router has restarted.
const isolatedAfter = 5 * time.Second

// Isolated reports whether IsolatedFor holds for any VIP of the bgp block.
func (a *Announcer) Isolated() bool {
	return slices.ContainsFunc(a.routes, func(r *route) bool { return a.IsolatedFor(r.VIP) })
}

// IsolatedFor reports whether this director has had no session for a VIP's address family for some time,
// although another director has one.
func (a *Announcer) IsolatedFor(vip netip.Addr) bool {
	c := a.uplink.of[familyOf(vip)]
	return c.alone && a.now >= c.aloneAt+isolatedAfter
}

// syncState tracks whether the kernel has the other directors' connections.
type syncState struct {
	asking, done bool
	askedAt      time.Duration
}

func (s syncState) id() uint64 { return uint64(s.askedAt) + 1 }

// updateSync asks for connection sync whenever the director comes back to the routers. It may have been
// frozen or cut off in the meantime.
func (a *Announcer) updateSync(repeat bool) {
	s := &a.sync
	switch {
	case a.uplink.of[anyFamily].up == 0:
		*s = syncState{}
	case s.done || !a.balances():
	case !s.asking:
		s.asking, s.askedAt = true, a.now
		a.emit(AwaitSync{s.id()})
	case a.now >= s.askedAt+a.syncWait:
		s.done = true
	case repeat:
		a.emit(AwaitSync{s.id()})
	}
}

// balances reports whether some active-active VIP has virtual servers.
func (a *Announcer) balances() bool {
	for _, h := range a.health {
		if !h.Local {
			return true
		}
	}
	return false
}
