package elector

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

const (
	tenureKept      = 10 * time.Minute // long enough for an audit or two after a partition
	minOverlap      = time.Second      // a shorter overlap is part of a takeover
	auditSoon       = time.Second      // after an advert of a second master
	auditEvery      = 30 * time.Second
	splitBrainEvery = 500 * time.Millisecond // audits during a split brain
	splitBrainGone  = 3 * time.Second        // without a reply from the other master
	splitBrainShown = time.Hour              // how long status mentions it afterwards
)

// splitBrain is a period in which another director was master too. Directors answer audits from what their
// kernels hold. The later of the two masters reports it, because it knows why it took over.
type splitBrain struct {
	with         string
	since, ended time.Duration
	told         bool          // two replies have confirmed it
	reported     bool          // it is in the journal and the status
	woke         time.Duration // the end of a stall of either director, during which only the other one answered
	seen         time.Duration // the last reply that showed it
	later, cause string        // which director became master second, and why
}

// SplitBrain is a finished period in which this director and another one were both MASTER. Only one
// of the two reports it.
type SplitBrain struct {
	With    string        `json:"with"`
	Lasted  time.Duration `json:"lasted_ns"`
	Ended   time.Time     `json:"ended"` // stamped by the driver from EndedAt
	EndedAt time.Duration `json:"-"`
}

// finished returns the last split brain, if it ended within the last hour. It counts until the other
// director was last known to be MASTER.
func (d *splitBrain) finished(now time.Duration) *SplitBrain {
	if !d.reported || d.ended <= 0 || now-d.ended >= splitBrainShown || d.seen-d.began() < minOverlap {
		return nil
	}
	return &SplitBrain{With: d.with, Lasted: d.seen - d.began(), EndedAt: d.seen}
}

// began returns since when both directors answered clients.
func (d *splitBrain) began() time.Duration { return max(d.since, d.woke) }

// lastWake returns the end of the latest stall of this director or its peer, see event.Holding.
func (e *Elector) lastWake(peerAwake time.Duration) time.Duration {
	if peerAwake > 0 {
		return max(e.stall.woke, e.now-peerAwake)
	}
	return e.stall.woke
}

// awake returns event.Holding.Awake. The stall may not have been noticed yet.
func (e *Elector) awake(now time.Duration) time.Duration {
	switch {
	case e.stall.after > 0 && now > e.stall.after && e.can.Fence && !e.fence.lacks:
		return 1
	case e.stall.woke > 0:
		return max(now-e.stall.woke, 1)
	}
	return 0
}

func (d *splitBrain) lasts() bool { return d.with != "" && d.ended == 0 }

// holding answers an audit about the present.
func (i *instance) holding(e *Elector, now time.Duration, a netip.Addr) *event.Holding {
	if !a.IsValid() || i.first() != a {
		return nil
	}
	l := e.links[i.dev(i.cfg.VIPs[0])]
	owner := i.m.State() == vrrp.Master
	if l == nil || owner && i.fence.armed && i.fence.until < now || i.otherIsMaster(e) {
		return nil
	}
	at, has := l.seen[a]
	if !has {
		return nil
	}
	if owner { // it may have had the VIP earlier while it was fenced
		at = max(at, i.last.at)
	}
	return &event.Holding{For: now - at, Owner: owner, Awake: e.awake(now)}
}

// lastTenure answers an audit about the past.
func (i *instance) lastTenure(e *Elector, now time.Duration, a netip.Addr) *event.Tenure {
	r := i.tenure
	told := i.splitBrain.told && i.splitBrain.since < r.Ended && i.splitBrain.ended >= r.Began
	if a.IsValid() && i.first() == a && r.Ended > 0 && now-r.Ended < tenureKept && !told {
		if e.stall.woke > 0 {
			r.Awake = max(now-e.stall.woke, 1)
		}
		return &event.Tenure{Began: now - r.Began, Ended: now - r.Ended, Why: r.Why,
			Awake: r.Awake}
	}
	return nil
}

// endTenure records a tenure before the transition overwrites its start. The lease fence may have ended it
// earlier.
func (i *instance) endTenure(now time.Duration) {
	i.tenure = event.Tenure{Began: i.last.at, Ended: now, Why: i.last.reason + ": " + i.last.detail}
	if i.fence.armed {
		i.tenure.Ended = min(now, i.fence.until)
	}
}

// reportPastSplitBrain reports a split brain that neither director could see at the time.
func (i *instance) reportPastSplitBrain(e *Elector, with string, r event.Tenure) {
	// The answer may have been delayed, so the end is counted from the question.
	d := splitBrain{with: with, since: max(i.last.at, e.now-r.Began), ended: i.audit.asked - r.Ended, told: true,
		later: "this director", cause: i.last.reason + ": " + i.last.detail}
	if e.now-r.Began > i.last.at {
		d.later, d.cause = with, r.Why
	}
	if d.ended-d.since < minOverlap || i.splitBrain.lasts() || i.splitBrain.told && i.splitBrain.ended >= d.since {
		return
	}
	d.seen, d.woke = d.ended, e.lastWake(r.Awake)
	d.reported = d.ended-d.began() >= minOverlap
	i.splitBrain = d
	if i.finishSplitBrain(e, with, d.ended); !d.reported {
		return
	}
	e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPDouble, Warn: true,
		Detail: fmt.Sprintf(
			"%[1]s. It began while the two could not reach each other, when %[3]s took over (reason %[4]s). It ended %[2]v ago",
			i.splitBrainText(), spell(r.Ended), d.later, d.cause)})
}

// checkSplitBrain evaluates an audit reply. It takes two in a row, because one may be part of an election.
func (i *instance) checkSplitBrain(e *Elector, ev event.PeerReply) {
	d := &i.splitBrain
	ours := e.now - i.last.at
	if h := ev.Holds; h != nil && h.Owner && h.For >= ours {
		if d.with != ev.From || !d.lasts() {
			*d = splitBrain{with: ev.From, since: e.now - ours, later: "this director",
				cause: i.last.reason + ": " + i.last.detail}
			i.audit.due = min(i.audit.due, e.now+splitBrainEvery)
		} else {
			d.told = true
		}
		if d.woke = e.lastWake(h.Awake); d.told && !d.reported && (d.woke <= d.since || e.now-d.woke >= minOverlap) {
			d.reported = true
			e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPDouble, Warn: true,
				Detail: fmt.Sprintf("split brain: %s and this director both answer for VIP %v. It began "+
					"%v ago, when this director took over (reason %s)",
					d.with, i.first(), spell(ours), d.cause)})
		}
		if d.seen = e.now; d.told { // adverts have not settled it, so the priorities are compared by query
			i.peers.Announce(e.now)
		}
		return
	}
	if d.with == ev.From {
		i.endSplitBrain(e, d.with+" released the VIP")
	}
	if ev.Was != nil {
		i.reportPastSplitBrain(e, ev.From, *ev.Was)
	}
}

func (i *instance) endSplitBrain(e *Elector, why string) {
	d := &i.splitBrain
	if !d.lasts() {
		return
	}
	if i.m.State() == vrrp.Master { // clients may have resolved the VIP to the other master
		i.verifyARP(e)
		i.finishSplitBrain(e, d.with, d.seen)
	}
	if d.ended = e.now; !d.told {
		i.splitBrain = splitBrain{}
	}
	if !d.reported {
		return
	}
	e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPDouble, To: "over",
		Detail: i.splitBrainText() + "; it ended because " + why})
}

func (i *instance) splitBrainText() string {
	return fmt.Sprintf("%s and this director were both MASTER for %v (a split brain that lasted %v)",
		i.splitBrain.with, i.first(),
		spell(i.splitBrain.ended-i.splitBrain.began()))
}

// recentSplitBrain is the remark that follows a split brain.
func (i *instance) recentSplitBrain(now time.Duration) (c event.Condition, is bool) {
	d := &i.splitBrain
	if !d.reported || d.ended <= 0 || now-d.ended >= splitBrainShown {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPDouble, Subject: i.cfg.Name, Remark: true, Reported: true,
		SinceAt: d.since,
		Text: fmt.Sprintf("%s; it began when %s took over (reason %s)", i.splitBrainText(), d.later,
			d.cause),
		Todo: "clusterctl why " + shellescape.Quote(i.cfg.Name)}, true
}

func spell(d time.Duration) time.Duration { return d.Round(10 * time.Millisecond) }

// After a period with two owners, clients and notify scripts may still point at the one that
// yielded. The survivor therefore announces the VIPs again and runs notify_master_rx_lower_pri. It
// learns of the second owner from that owner's last advert, from a message over the cluster channel,
// or from the split-brain check.

// secondMaster is the state for that.
type secondMaster struct {
	replaced       netip.Addr    // the master that the instance followed before it took over
	unnoticedBy    netip.Addr    // see reportUnnoticedTenure
	won            time.Duration // when it first prevailed over the latest second master
	seen           time.Duration // see expectConnectionsOf
	answeredMember time.Duration // see answersClaim
	finished       time.Duration // see notifySecondOwner
	announceAt     time.Duration // see announceAgain; 0 if nothing is due
	afterReturn    bool          // that is for expectReturn
	probesUntil    time.Duration // see askGateway
	missedTakeover time.Duration // the last takeover for which armAfterMissedTakeover has set that
}

// reportYield tells the surviving owner that this director was owner too. It runs before the
// transition is recorded. The survivor may know nothing if this director took over from a silent owner,
// or is not heard.
func (i *instance) reportYield(e *Elector, t vrrp.Transition) {
	unnoticed := i.last.reason == vrrp.ReasonMasterDown.String() || t.Reason == vrrp.ReasonMute ||
		t.Reason == vrrp.ReasonIsolated
	// A director that asked for the lease may have followed an advert since. One that resigns sends priority 0.
	mayFollow := t.Facts.Case == vrrp.CaseWaiting && i.m.Limits().Resign == ""
	if t.To == vrrp.Backup && (unnoticed || mayFollow) && e.can.Ask {
		i.peers.ReportYield(e.now, t.Master, e.now-i.last.at)
	}
}

// replacedOnPurpose reports whether a peer that yielded after the given tenure is only the master that
// this one has just preempted.
func (i *instance) replacedOnPurpose(e *Elector, yielded time.Duration) bool {
	tenure := e.now - i.last.at
	return i.m.State() == vrrp.Master && i.tookOverOnPurpose() && yielded > tenure &&
		tenure < i.m.MasterDownInterval()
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
// that election. A standalone owner has no member list, so it takes any host for a director that
// announces during an election. A director's reply to a probe is answered once, because its daemon
// may be dead and its fence may have missed the announcement. A standalone owner never answers a
// better master that still sends adverts.
func (i *instance) answersClaim(e *Elector, ev event.Claimed) bool {
	announcement := !ev.IsReply()
	switch {
	case i.m.Advertised() < i.m.Priority(): // it is isolated, and about to yield
		return false
	case e.now < i.second.probesUntil: // it may be the second owner
		return false
	case i.cannotServe(e) && (e.isMember(ev.MAC) || len(e.peers.Members) == 0):
		return false
	case i.replacedMaster(e).IsValid() || i.second.won > 0 && e.now-i.second.won < i.cfg.AdvertInt.V:
		return true
	case len(e.peers.Members) == 0 && i.outrankedBy(e, ev.MAC):
		return false
	case !e.isMember(ev.MAC):
		return !announcement || len(e.peers.Members) > 0 || !i.inElection(e)
	case announcement:
		return false
	}
	if i.second.answeredMember <= max(i.last.at, i.second.finished) {
		i.second.answeredMember = e.now
	}
	return e.now-i.second.answeredMember < claimDelay // the replies for all VIPs of the instance come together
}

// cannotServe reports whether this host has a fault for which another director may have taken the clients.
func (i *instance) cannotServe(e *Elector) bool {
	return i.m.SendFailure() != "" || i.fitness(e).Host.Len() > 0
}

// inElection reports whether another router's advert was accepted just now, this owner's own
// announcements after the takeover are not over yet, or its last advert is so recent that an
// announcement is probably a better master's answer to it.
func (i *instance) inElection(e *Elector) bool {
	return i.peers.HearsRouter(e.now) || e.now-i.last.at < i.cfg.GARPMasterDelay.V+i.cfg.AdvertInt.V ||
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

// reportUnnoticedTenure tells a returning owner that this director replaced it by fast takeover and
// has since given the VIPs up, for example after a fault of its own. It also tells the successor of a killed
// worker that the VIPs have left this host, whose kernel may have served clients until then.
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
