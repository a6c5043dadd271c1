package announce

import (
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
}

func (u *uplink) report(now time.Duration, list []Session) {
	if u.established > 0 {
		u.downAt = now
	}
	u.sessions, u.established = list, 0
	for _, s := range list {
		if s.Up {
			u.established++
		}
	}
}

func (u *uplink) update(now time.Duration, cfg *config.BGP, othersUp bool) {
	// A restarted bgp worker has no sessions either, but it has not lost any.
	lost := slices.ContainsFunc(u.sessions, func(s Session) bool { return s.Flaps > 0 })
	switch {
	case len(cfg.Neighbors) == 0: // the sessions belong to a routing daemon
		*u = uplink{up: 1}
	case u.established > 0, lost, now >= u.downAt+max(cfg.GracefulRestart.V, 2*period):
		u.up = u.established
	}
	if alone := u.up == 0 && othersUp; alone != u.alone {
		u.alone, u.aloneAt = alone, now
	}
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
