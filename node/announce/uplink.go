package announce

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
)

// uplink tracks whether any router has this director's routes.
type uplink struct {
	sessions    []Session
	established int
	up          int           // established, or its last value during a graceful restart
	downAt      time.Duration // when established became 0
	alone       bool          // up is 0, but another director has a session
	aloneAt     time.Duration
	othersUp    bool
	othersAt    time.Duration                // when othersUp became false
	bfdFailedAt map[netip.Addr]time.Duration // by neighbor, while its BFD session stays down
}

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

// count updates established, and reports whether a session was lost. A restarted bgp worker has no
// sessions either, but it has not lost any.
func (u *uplink) count(now, holdTime time.Duration) (lost bool) {
	if u.established > 0 {
		u.downAt = now
	}
	u.established = 0
	for _, s := range u.sessions {
		// The router drops the routes when BFD fails, long before the bgp worker's hold timer expires. If the
		// session outlives that timer, the router has merely stopped using BFD.
		at, failed := u.bfdFailedAt[s.Neighbor]
		if failed = failed && now < at+holdTime+period; s.Up && !failed {
			u.established++
		}
		lost = lost || failed || s.Flaps > 0
	}
	return lost
}

func (u *uplink) update(now time.Duration, cfg *config.BGP, othersUp bool) {
	switch lost := u.count(now, cfg.HoldTime.V); {
	case len(cfg.Neighbors) == 0: // the sessions belong to a routing daemon
		*u = uplink{up: 1, established: 1}
	case u.established > 0, lost, now >= u.downAt+max(cfg.GracefulRestart.V, 2*period):
		u.up = u.established
	}
	if u.othersUp {
		u.othersAt = now
	}
	u.othersUp = othersUp
	// After a stall, the reports expire before the queued ones are read. That must not end the isolation.
	if alone := u.up == 0 && (othersUp || u.alone && now < u.othersAt+period/2); alone != u.alone {
		u.alone, u.aloneAt = alone, now
	}
}

// encode returns the number of sessions for a report.
func (u *uplink) encode() byte {
	if u.up > u.established {
		return byte(u.up) | unconfirmed
	}
	return byte(u.up)
}

// isolatedAfter allows for the order in which sessions return after a router has restarted.
const isolatedAfter = 5 * time.Second

// Isolated reports whether this director has had no session for some time, although another one has.
func (a *Announcer) Isolated() bool { return a.uplink.alone && a.now >= a.uplink.aloneAt+isolatedAfter }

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
	case a.uplink.up == 0:
		*s = syncState{}
	case s.done || len(a.health) == 0:
	case !s.asking:
		s.asking, s.askedAt = true, a.now
		a.emit(AwaitSync{s.id()})
	case a.now >= s.askedAt+a.syncWait:
		s.done = true
	case repeat:
		a.emit(AwaitSync{s.id()})
	}
}
