package announce

import "slices"

// forgotten stands in route.left for the directors that the previous worker was outbidding.
const forgotten = ""

func undercut(med uint32) uint32 { return max(med, 2) - 1 }

// unaided reports whether a dead owner's route would stay, and no report can tell whether there is one.
func (a *Announcer) unaided() bool {
	return a.cfg.KernelTable.Set && len(a.others)+len(a.peers) == 0
}

// allReport reports whether every other director has a current report.
func (a *Announcer) allReport() bool {
	return !slices.ContainsFunc(a.others, func(name string) bool {
		return !slices.ContainsFunc(a.peers, func(p report) bool { return p.director == name })
	})
}

// trackKernelRoutes updates r.left.
func (a *Announcer) trackKernelRoutes(r *route) {
	if !a.cfg.KernelTable.Set {
		clear(r.left)
		return
	}
	for _, p := range a.peers {
		if r.left[p.director] = uint32(p.working[r.VIP]); r.left[p.director] == 0 {
			delete(r.left, p.director)
		}
	}
	if a.now >= r.addedAt+reportLifetime && a.allReport() {
		delete(r.left, forgotten)
	}
}

// openBid chooses the MED of a new owner.
func (a *Announcer) openBid(r *route, lowest uint32) {
	r.bid, r.bidAt = undercut(lowest), a.now
	r.succeeded = r.State == Standby && a.now >= r.SinceAt+a.staleFor()
	if a.unaided() { // the predecessor may have kept its own bid
		r.bid = undercut(r.bid)
	}
}

// contested reports whether routers may have another director's active route that no timer will end.
func (a *Announcer) contested(r *route) bool {
	if a.cfg.KernelTable.Set {
		return len(r.left) > 0 || !a.allReport() || a.unaided() && r.succeeded
	}
	// An owner whose vrrp worker hangs still has the VIP, and so announces it.
	return slices.ContainsFunc(a.peers, func(p report) bool { return p.working[r.VIP] > 0 })
}

// reviewBid ends a bid once it has no rival. Until then it rises as far as it can, to leave room for successors.
func (a *Announcer) reviewBid(r *route, lowest uint32) {
	if a.contested(r) {
		r.rivalAt = a.now
	}
	switch {
	case r.bid == 0, a.now < r.bidAt+a.staleFor():
	case a.now < r.rivalAt+2*period: // a withdrawal needs time to reach the routers
		r.bid = max(r.bid, undercut(lowest))
	default:
		r.bid = 0
	}
}
