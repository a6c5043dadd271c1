package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// After a period with two owners, clients and notify scripts may still point at the one that
// yielded. The survivor therefore announces the VIPs again and runs notify_master_rx_lower_pri. It
// learns of the second owner from that owner's last advert, from a message over the cluster channel,
// or from the split-brain check.

// secondMaster is the state for that.
type secondMaster struct {
	replaced       netip.Addr    // the master that the instance followed before it took over
	unnoticedBy    netip.Addr    // see reportUnnoticedTenure
	won            time.Duration // when it first prevailed over the latest second master
	answeredMember time.Duration // see answersClaim
	finished       time.Duration // see notifySecondOwner
}

// reportYield tells the surviving owner that this director was owner too. It runs before the
// transition is recorded. The survivor may know nothing if this director took over from a silent owner,
// or is not heard.
func (i *instance) reportYield(e *Elector, t vrrp.Transition) {
	unnoticed := i.last.reason == vrrp.ReasonMasterDown.String() || t.Reason == vrrp.ReasonMute
	if t.To == vrrp.Backup && unnoticed && e.can.Ask {
		i.peers.ReportYield(e.now, t.Master, e.now-i.last.at)
	}
}

// replacedOnPurpose reports whether a peer that yielded after the given tenure is only the master that
// this one has just preempted.
func (i *instance) replacedOnPurpose(e *Elector, yielded time.Duration) bool {
	tenure := e.now - i.last.at
	return i.tookOverOnPurpose() && yielded > tenure && tenure < i.m.MasterDownInterval()
}

// finishSplitBrain finishes a period with two owners that the split-brain check found, unless that
// was done after the other owner was last seen.
func (i *instance) finishSplitBrain(e *Elector, other string, seen time.Duration) {
	at := slices.IndexFunc(e.peers.Members, func(n event.Neighbour) bool { return n.Name == other })
	if at >= 0 && i.second.finished < seen-i.cfg.AdvertInt.V {
		i.react(e, peers.PeerYielded{Peer: e.peers.Members[at].Host, Evidence: other + " was also owner"})
	}
}

// notifySecondOwner runs notify_master_rx_lower_pri, once for all the signs of one second owner
// within half an advert interval. The last advert of the owner that this director replaced on
// purpose does not count: notify_master has just run.
func (i *instance) notifySecondOwner(e *Elector, src netip.Addr) {
	if i.second.finished == 0 || e.now-i.second.finished > 2*i.cfg.AdvertInt.V {
		i.second.won = e.now
	}
	window := i.cfg.AdvertInt.V / 2
	if i.second.finished > 0 && e.now-i.second.finished < window ||
		i.tookOverOnPurpose() && e.now-i.m.Since() < window && (src == i.second.replaced || !i.second.replaced.IsValid()) {
		return
	}
	i.second.finished = e.now
	i.notify(e, "MASTER_RX_LOWER_PRI")
}

// answersClaim reports whether to announce again after a claim. Two masters that cannot hear each
// other's adverts both serve clients, and every answer would move the clients again. So an
// announcement is left to the election if it comes from a director, unless this owner has just won
// that election. A standalone owner has no member list, so it takes any host for a director that has
// sent adverts or announces during an election. A director's reply to a probe is answered once,
// because its daemon may be dead and its fence may have missed the announcement. A standalone owner
// never answers a better master that still sends adverts.
func (i *instance) answersClaim(e *Elector, ev event.Claimed) bool {
	announcement := ev.What != "ARP reply"
	switch {
	case i.replacedMaster(e).IsValid() || i.second.won > 0 && e.now-i.second.won < i.cfg.AdvertInt.V:
		return true
	case len(e.peers.Members) == 0 && i.outrankedBy(e, ev.MAC):
		return false
	case !e.isMember(ev.MAC):
		return !announcement || len(e.peers.Members) > 0 || !i.inElection(e) && !i.sharesVRID(e, ev.MAC)
	case announcement:
		return false
	}
	if i.second.answeredMember <= max(i.last.at, i.second.finished) {
		i.second.answeredMember = e.now
	}
	return e.now-i.second.answeredMember < claimDelay // the replies for all VIPs of the instance come together
}

// inElection reports whether another router's advert was accepted just now, this owner's adverts do
// not get out, its own announcements after the takeover are not over yet, or its last advert is so
// recent that an announcement is probably a better master's answer to it.
func (i *instance) inElection(e *Elector) bool {
	return i.peers.HearsRouter(e.now) || i.m.SendFailure() != "" || e.now-i.last.at < i.cfg.GARPMasterDelay.V+i.cfg.AdvertInt.V ||
		e.now-i.peers.LastSent() < i.cfg.AdvertInt.V/20
}

// outrankedBy reports whether a MAC address still sends adverts for this virtual router, with at least
// this instance's priority. The monitor sees them even if this host's firewall drops them.
func (i *instance) outrankedBy(e *Elector, mac [6]byte) bool {
	return slices.ContainsFunc(e.routers.rows, func(r *routerRow) bool {
		return r.known && r.MAC == mac && r.vridKey == i.key() && r.reject == 0 &&
			r.Priority >= i.m.Priority() && e.now-r.last < HeardEvery*3/2
	})
}

// sharesVRID reports whether a MAC address has sent adverts for this virtual router.
func (i *instance) sharesVRID(e *Elector, mac [6]byte) bool {
	return slices.ContainsFunc(e.routers.rows,
		func(r *routerRow) bool { return r.known && r.MAC == mac && r.vridKey == i.key() && r.reject == 0 })
}

// reportUnnoticedTenure tells a returning owner that this director replaced it by fast takeover and
// has since given the VIPs up, for example after a fault of its own.
func (i *instance) reportUnnoticedTenure(e *Elector, src netip.Addr) {
	if src != i.second.unnoticedBy {
		return
	}
	i.second.unnoticedBy = netip.Addr{}
	if i.m.State() != vrrp.Master && e.can.Ask {
		i.peers.ReportYield(e.now, src, 0)
	}
}

// tookOverOnPurpose reports whether this owner knew that its predecessor was alive.
func (i *instance) tookOverOnPurpose() bool { return i.m.LastReason() != vrrp.ReasonMasterDown }
