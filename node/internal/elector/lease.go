package elector

import (
	"fmt"
	"math"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/cluster/holder"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/internal/policy"
	"quorate/vrrp"
)

// leases is the state of "takeover quorum". The elector says which instances want a lease, and the
// cluster worker answers which have one.
type leases struct {
	event.Leases
	needed  bool           // by some instance
	lifted  bool           // an instance may still be limited by a lease that it no longer needs
	want    holder.Want    // as last sent
	next    time.Duration  // the earliest end of a master's lease
	saved   holder.Holding // as last checkpointed
	unsaved bool           // an answer has arrived since
	// Until awaitUntil, an instance that the previous worker owned may wait for the first answer.
	awaitUntil time.Duration
}

// lease is the state of one instance's lease.
type lease struct {
	waits   time.Duration // since when it would be master if it had the lease; 0 if it would not
	since   uint64        // the number of the first Want that named it; 0 if a previous worker sent that
	grace   time.Duration // see policy.Lease
	asked   string        // the holder at the last RequestLease
	askNext time.Duration // no further request to that holder before this instant
	defers  time.Duration // until then it leaves the lease to a better director that has asked for it
}

// leaseGrace is how long a master may take to get its lease when it begins to need one.
const leaseGrace = 2 * time.Second

func (e *Elector) setLeases(l event.Leases) {
	limit := l.Limit
	l.Holding = e.leases.Then(l.Holding)
	if e.leases.Lost && e.now >= e.leases.Until && !l.Lost {
		for _, i := range e.instances {
			i.own.lease.grace = e.now + leaseGrace
		}
	}
	for _, i := range e.instances { // a renewal that comes late must not wait for the next advert
		e.leaseFence.changed = e.leaseFence.changed || i.fence.armed &&
			(i.fence.until == e.leases.Until || i.fence.until > l.Until)
	}
	e.leases.Leases, e.leases.unsaved = l, true
	if !limit {
		e.endLeaseWait()
	}
}

// recoverLeases continues with the previous worker's leases. They stay valid until their end, whichever
// workers restart meanwhile.
func (e *Elector) recoverLeases(ev event.Recovered) {
	e.leases.Holding, e.leases.saved = ev.Leases, ev.Leases
	e.leases.awaitUntil = ev.Alive + holder.TTL
}

func (e *Elector) endLeaseWait() {
	if e.leases.awaitUntil != 0 {
		e.leases.awaitUntil = 0
		e.evaluate()
	}
}

// awaitsLease reports whether the previous worker owned the VIPs but left no valid lease, which the
// cluster worker may still have. The timed fence silences the VIPs if the wait outlasts the lease.
func (i *instance) awaitsLease(e *Elector) bool {
	return e.now < e.leases.awaitUntil && i.start.inherited && !i.started && i.leased() && !i.rx.from.IsValid() &&
		!i.hasLease(e) && !e.leases.Lost
}

// hasLease reports whether the instance has a lease, so that no other director can own its VIPs.
func (i *instance) hasLease(e *Elector) bool {
	return i.leaseState(e).Granted && e.now < e.leases.Until
}

func (i *instance) leased() bool { return i.own.settings.Leased }

func (i *instance) leaseState(e *Elector) policy.Lease {
	if !i.leased() {
		return policy.Lease{}
	}
	l := &e.leases
	return policy.Lease{Granted: i.own.lease.since <= l.Want && slices.Contains(l.Names, i.own.settings.Name),
		Until: l.Until, Holder: i.leasedBy(e), QuorumLost: l.Lost && !i.readsAdvertsFirst(e),
		Grace: i.own.lease.grace, Problem: l.Why}
}

// fallsBack reports whether without_quorum applies.
func (l *leases) fallsBack(now time.Duration) bool { return l.Lost && now >= l.Until }

// blockedByLease reports whether a backup is due to take over, but is forbidden to.
func (i *instance) blockedByLease() bool {
	return i.leased() && i.m.Wants() && i.m.Limits().Forbid != ""
}

// readsAdvertsFirst reports whether a takeover without a lease must wait for a Tick. After a stall, the store
// may long have recovered, and only the queued adverts show that there is an owner.
func (i *instance) readsAdvertsFirst(e *Elector) bool {
	return !e.advertsRead && e.leases.fallsBack(e.now) && i.blockedByLease()
}

// leasedBy returns another director that holds the lease. Without a fresh answer from the majority it
// returns "", because that director may be dead.
func (i *instance) leasedBy(e *Elector) string {
	if e.now >= e.leases.Until {
		return ""
	}
	return e.leases.Others[i.cfg.Name]
}

// expireLeases runs before anything can send an advert. After a stall, a master whose lease has ended
// would otherwise send one more, and the director that now holds the lease would yield to it.
func (e *Elector) expireLeases() {
	if e.leases.next != 0 && e.now >= e.leases.next {
		e.applyLeases()
	}
}

// applyLeases runs after every step, because leases end with time.
func (e *Elector) applyLeases() {
	l := &e.leases
	l.next = never
	if !l.needed && !l.lifted {
		return
	}
	l.lifted = false
	if e.now < l.awaitUntil {
		l.next = l.awaitUntil
	} else {
		e.endLeaseWait()
	}
	for _, i := range e.instances {
		if e.now < i.own.lease.defers {
			l.next = min(l.next, i.own.lease.defers)
		}
		if i.readsAdvertsFirst(e) {
			l.next = e.now
		}
		d := i.decide(e, nil)
		if i.constrain(e, d); i.m.State() == vrrp.Master {
			l.next = min(l.next, d.HoldUntil)
			// The fence ended with the lease, but without_quorum lets the master continue.
			e.leaseFence.changed = e.leaseFence.changed || l.Lost && i.fence.armed && i.fence.until <= e.now
		}
	}
}

// wantLeases runs last in a step, so VIPs are released before their lease is.
func (e *Elector) wantLeases() {
	was := e.leases.want
	if !e.leases.needed && len(was.Names) == 0 && (e.generations.Running == nil || len(e.leases.saved.Names) == 0) {
		return
	}
	next := holder.Want{Number: was.Number + 1, Mark: e.leases.Mark}
	if was.Number == 0 { // a previous worker has used numbers too
		next.Number = uint64(max(e.now, 1))
	}
	for _, i := range e.instances {
		waits, l := i.m.Wants() && e.now >= i.own.lease.defers && i.mayAskForLease(e), &i.own.lease
		// One that has not started may still do so as master.
		adopts := !i.started && !e.stopped && (i.start.inherited || e.now < i.start.inheritUntil)
		if !i.leased() || !waits && !adopts && i.m.State() != vrrp.Master {
			l.since, l.waits = math.MaxUint64, 0
			continue
		}
		next.Names = append(next.Names, i.cfg.Name)
		next.Priorities = append(next.Priorities, i.m.Priority())
		if !waits && !adopts && !slices.Contains(e.leases.Names, i.cfg.Name) {
			next.Owned = append(next.Owned, i.cfg.Name)
		}
		if l.since == math.MaxUint64 || waits && was.Number == 0 {
			l.since = next.Number
		}
		if !waits {
			l.waits = 0
		} else if l.waits == 0 {
			l.waits = e.now
		}
		if by := i.leasedBy(e); waits && by != "" && (by != l.asked || e.now >= l.askNext) &&
			!e.leases.Unsettled {
			l.asked, l.askNext = by, e.now+i.cfg.AdvertInt.V
			i.peers.RequestLease(e.now)
		}
	}
	changed := !slices.Equal(next.Names, was.Names) || !slices.Equal(next.Owned, was.Owned) ||
		next.Mark != was.Mark || was.Number == 0
	if changed || e.leases.unsaved {
		e.saveLeases()
	}
	if changed {
		e.leases.want = next
		e.emit(event.WantLeases{Want: next})
	}
}

// leaseDeferral is how long a backup leaves a lease to a better director.
const leaseDeferral = time.Second

// leaseRequested handles another director's request. A worse backup stays out of the race for the lease, or gives
// it up if it has won, rather than take over for a moment.
func (i *instance) leaseRequested(e *Elector, f peers.LeaseRequested) {
	if i.m.State() == vrrp.Backup && f.Priority > i.m.Priority() {
		i.own.lease.defers = e.now + leaseDeferral
	}
	i.react(e, f)
}

// mayAskForLease makes a sync group take its leases in order: the others follow the first member's. Otherwise
// two directors could each get some, and wait for each other for ever. It asks for none until all members are
// due, because the owner gives up the whole group at the first request.
func (i *instance) mayAskForLease(e *Elector) bool {
	members := i.movesWith()
	if slices.ContainsFunc(members, func(m *instance) bool { return !m.m.Wants() && m.m.State() != vrrp.Master }) {
		return false
	}
	k := slices.IndexFunc(members, (*instance).leased)
	return k < 0 || members[k] == i || members[k].hasLease(e)
}

// saveLeases checkpoints the leases in use. It must precede a WantLeases that gives one up.
func (e *Elector) saveLeases() {
	l := &e.leases
	now := holder.Holding{Lost: l.Lost}
	for _, i := range e.instances {
		if i.hasLease(e) {
			now.Names = append(now.Names, i.cfg.Name)
		}
	}
	if len(now.Names) > 0 || now.Lost {
		now.Until = l.Until
	}
	if !slices.Equal(now.Names, l.saved.Names) || now.Until != l.saved.Until || now.Lost != l.saved.Lost {
		e.emit(event.RememberLeases{Holding: now})
	}
	l.saved, l.unsaved = now, false
}

// leaseWaitReported is how long an instance waits for its lease before that is a problem.
const leaseWaitReported = 500 * time.Millisecond

// unenforcedLease is the condition that the kernel cannot enforce the instance's lease.
func (i *instance) unenforcedLease(e *Elector) (c event.Condition, is bool) {
	return event.Condition{Kind: event.EventVRRPNoLease, Subject: i.cfg.Name, Case: event.CaseUnfenced, SinceAt: i.last.at,
		Text: "\"takeover quorum\" cannot be enforced because the kernel has no nftables. If clusterd " +
			"hangs, this host keeps answering for the VIPs after its lease expires",
		Todo: "modprobe nf_tables, or install a kernel with nftables"}, e.fence.lacks && i.leased()
}

// waitsForLease is the condition that an instance lacks its lease.
// Every takeover waits briefly for its lease, which does not count.
func (i *instance) waitsForLease(e *Elector, now time.Duration) (c event.Condition, is bool) {
	if i.m.Limits().Forbid == "" || i.own.lease.waits == 0 || now-i.own.lease.waits < leaseWaitReported {
		return c, false
	}
	c = event.Condition{Kind: event.EventVRRPNoLease, Subject: i.cfg.Name, SinceAt: i.own.lease.waits,
		Text: "this director cannot become owner: " + i.m.Limits().Forbid +
			". With \"takeover quorum\", the owner needs a lease from the cluster",
		Todo: "restore the TCP connections between the directors; to see their addresses, run clusterctl " +
			"member list"}
	if by := i.leasedBy(e); by != "" {
		c.Todo = fmt.Sprintf("if this persists, find out why no adverts arrive from %s: tcpdump -ni %s vrrp",
			by, shellescape.Quote(i.cfg.Interface.V))
	}
	return c, true
}
