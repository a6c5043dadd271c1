package announce

import (
	"slices"
	"time"
)

const (
	// quietFor is how long a packet counter must stand still. The kernel updates it every two seconds.
	quietFor = 2500 * time.Millisecond
	// leavingFor keeps the previous owner's route until the new owner's has arrived. A router without any
	// route would reject new connections instead of letting clients retransmit.
	leavingFor = time.Second
)

// decide updates one route.
func (a *Announcer) decide(r *route) {
	was := r.RouteStatus
	if r.Instance != "" {
		a.decideOwned(r)
	} else {
		a.decideShared(r)
	}
	r.Isolated = a.IsolatedFor(r.VIP)
	if a.suspended && r.Instance == "" { // the other routes follow their instances
		r.State, r.Announced = Stopped, false
	}
	if a.stopped {
		r.State, r.Announced = Leaving, false
	}
	a.yieldLocal(r)
	if r.State != was.State {
		r.SinceAt = a.now
	}
	switch r.MED = uint32(a.cfg.MED.V) + r.State.penalty(); {
	case !r.Announced:
		r.MED = 0
	case r.bid > 0 && r.Instance != "" && r.State == Active:
		r.MED = min(r.MED, r.bid)
	}
}

// staleFor is how long routers can prefer the route of a dead owner.
func (a *Announcer) staleFor() time.Duration {
	return max(a.cfg.HoldTime.V, a.cfg.GracefulRestart.V, OrphanedAfter) + 2*period
}

// lowestMED returns the MED that a new owner must undercut. A predecessor may have died during its own bid.
func (a *Announcer) lowestMED(r *route) uint32 {
	for _, p := range a.peers {
		if med := uint32(p.working[r.VIP]); med > 0 {
			r.rivals[med] = max(r.rivals[med], p.at)
		}
	}
	lowest := uint32(a.cfg.MED.V)
	for _, med := range r.left {
		lowest = min(lowest, med)
	}
	for med, at := range r.rivals {
		if a.now >= at+a.staleFor() {
			delete(r.rivals, med)
		} else {
			lowest = min(lowest, med)
		}
	}
	return lowest
}

// decideOwned handles a VIP of a vrrp_instance.
func (a *Announcer) decideOwned(r *route) {
	a.trackKernelRoutes(r)
	switch lowest := a.lowestMED(r); {
	case a.owned == nil:
		return
	case a.owned[r.VIP]:
		if r.State != Active {
			a.openBid(r, lowest)
		}
		a.reviewBid(r, lowest)
		r.State = Active
	case r.State == Active:
		r.State = Leaving
	case r.State != Leaving || a.now >= r.SinceAt+leavingFor:
		r.State = Standby
	}
	r.Announced = r.State != Standby
}

// decideShared handles an active-active VIP.
func (a *Announcer) decideShared(r *route) {
	h, known := a.health[r.VIP]
	if !known {
		return
	}
	if r.State == Active || !r.Announced {
		r.demotedAt, r.trafficAt = a.now, a.now
	}
	r.local, r.Local = h.Programmed > 0, h.Local
	switch r.State = a.state(r, h); {
	case r.State == Active, r.State == Unprogrammed:
		r.Announced = r.State == Active
	case r.Unproven, r.NoLastResort && (r.State == CheckFailed || r.State == NoServers):
		r.Announced = false
	case !r.Announced: // a new director first listens for the others
		r.Announced = !a.dispensable(r) && a.now >= r.addedAt+reportLifetime && (r.admitted || !r.NoLastResort)
	case r.Local && r.State == CheckFailed: // it serves nobody, so there is nothing to wait for
		r.Announced = !a.replaced(r)
	// After reportLifetime, every report is newer than the demotion. Two directors that are demoted
	// together therefore do not withdraw in each other's favor.
	case a.dispensable(r) && a.now >= r.demotedAt+reportLifetime: // only IPVS counts a VIP's packets
		r.Announced = !r.Local && r.countedAt < r.trafficAt+quietFor && a.now < r.demotedAt+a.cfg.DrainWait.V
	}
}

// replaced reports whether another director can take a VIP's traffic.
func (a *Announcer) replaced(r *route) bool { return a.peers.replace(r.VIP, a.uplink.up) }

// dispensable reports whether a demoted route may go: another director has the traffic, or another site should.
func (a *Announcer) dispensable(r *route) bool { return a.replaced(r) || r.NoLastResort && a.drained }

// state returns the worst state that applies to an active-active VIP.
func (a *Announcer) state(r *route, h Health) State {
	scripts := a.judgeScripts(r)
	r.admitted = (a.sync.done || h.Local) && h.Programmed > 0 && (r.admitted || h.Unchecked == 0)
	if r.State == NoServers {
		r.refilled = a.now + h.Skew
	}
	behind := h.Working < a.peers.best(r.VIP, a.uplink.up)
	if !behind {
		r.equalAt = a.now
	}
	a.compareReach(r, h)
	switch {
	case h.Programmed == 0 || slices.Contains(a.unroutable, r.VIP):
		return Unprogrammed
	case scripts == CheckFailed:
		return CheckFailed
	case h.Working == 0:
		return NoServers
	case scripts == CheckStale:
		return CheckStale
	// When a pool fails for all directors, they notice it one after another. That must not move the
	// traffic of the VIP's other services to the last one.
	case behind && (r.State != Active && r.State != Drained || a.now >= r.equalAt+h.Skew):
		return Degraded
	case r.reach.partial:
		return Partial
	case a.uplink.up(r.VIP) == 0:
		return NoSession
		// Real servers return one by one. Until they have, this kernel hashes differently from the others.
	case scripts == Starting, !r.admitted, h.Partial && r.State != Active && a.now < r.refilled,
		r.reach.fewer && r.State != Active && r.State != Drained:
		return Starting
	case a.drained:
		return Drained
	case a.reproving(r):
		return Starting
	}
	return Active
}
