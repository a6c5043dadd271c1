package announce

import (
	"slices"
	"time"

	"quorate/config"
)

// A host that has withdrawn an anycast VIP also gives up its local route, so that its own programs reach another host.
//
// A script that asks the VIP itself then tests that other host. So the route goes only while another director is
// active, and after its return the script must go on passing before the VIP is announced. A built-in check of
// another address needs neither precaution.

// strayFor keeps the local route of a working service until the routers have processed the withdrawal.
const strayFor = 3 * time.Second

// yieldLocal removes the local route of an anycast VIP that this host does not serve.
func (a *Announcer) yieldLocal(r *route) {
	if r.Announced {
		r.announcedAt = a.now
		return
	}
	resting := (r.State == Drained || r.State == Stopped) && a.now >= r.announcedAt+strayFor
	if r.Local && (r.State == CheckFailed || resting) && (!r.mayAskVIP() || a.replaced(r)) {
		r.local, r.yieldedAt = false, a.now
	}
}

// reproving reports whether the scripts may still owe their result to another host.
func (a *Announcer) reproving(r *route) bool {
	return r.yieldedAt != 0 && !r.Announced && r.mayAskVIP() && slices.ContainsFunc(r.scripts, func(s *config.Script) bool {
		return a.now < r.yieldedAt+time.Duration(s.Fall.V+1)*max(s.Interval.V, s.Timeout.V)
	})
}

func (r *route) mayAskVIP() bool {
	return slices.ContainsFunc(r.scripts, func(s *config.Script) bool {
		return s.Check == nil || s.Check.Target().Addr() == r.VIP
	})
}
