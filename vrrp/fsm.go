package vrrp

import (
	"errors"
	"fmt"
	"net/netip"
	"time"
)

func (i *Instance) push(a Action) { i.actions = append(i.actions, a) }

// transition is the last thing pushed on a change of state.
func (i *Instance) transition(to State, r Reason, detail string) {
	if i.state == Master {
		i.counters.ReleasedMaster++
	}
	if to == Master {
		i.counters.BecameMaster++
	}
	cause := i.cause
	if cause == 0 {
		i.ownIDs++
		cause = i.ownIDs
	}
	t := Transition{From: i.state, To: to, Reason: r, Detail: detail, Priority: i.prio, Master: i.master,
		Cause: cause, Facts: i.facts}
	if i.facts = (Facts{}); i.state == Master {
		t.Facts.Peer, t.Facts.Ours = i.master, i.prio
	}
	if to == Master && i.backup.lastSign > 0 {
		t.Gap = i.now - i.backup.lastSign
	}
	i.backup.lastSign = 0
	i.push(t)
	i.state, i.last.at = to, i.now
	i.last.reason, i.last.detail = r, detail
}

// clearTimers forgets everything that belongs to the state that ends.
func (i *Instance) clearTimers() {
	b := &i.backup
	b.downAt, b.preemptAt, b.evidence, b.unheard = timer{}, timer{}, "", false
	b.zeroFrom, b.lowerFrom, b.spared = netip.Addr{}, netip.Addr{}, netip.Addr{}
	b.withdrew.clear()
	i.active, i.pending.on = masterState{}, false
	i.delivery.trialAt, i.delivery.trialOpen = timer{}, false
}

// stepDown releases the VIPs and follows master, which is invalid if there is none.
func (i *Instance) stepDown(master netip.Addr, r Reason, detail string) {
	i.push(Release{})
	i.master = master
	i.enterBackup(r, detail)
}

// yieldToSender is stepDown for the sender of the current advert, whose interval is learned.
func (i *Instance) yieldToSender(src netip.Addr, r Reason, detail string) {
	i.push(Release{})
	i.learn(src)
	i.master = src
	i.enterBackup(r, detail)
}

// enterBackup waits for a full master-down interval, with the interval in force.
func (i *Instance) enterBackup(r Reason, detail string) {
	i.clearTimers()
	i.backup.heard, i.backup.yieldedTo = i.now, i.master
	i.armDown()
	i.transition(Backup, r, detail)
}

func (i *Instance) runTimers() {
	if i.state == Init && i.startAt.due(i.now) {
		i.startup(Startup{})
	}
	if i.state == Backup && i.backup.downAt.due(i.now) && !i.overslept() {
		i.masterDownFired()
	}
	if i.state != Master {
		return
	}
	if i.active.advertAt.due(i.now) {
		i.periodicAdvert()
	}
	if i.active.secondAt.due(i.now) {
		i.active.secondAt.clear()
		i.announce(i.cfg.GARP.MasterRepeat)
	}
	if i.active.regularAt.due(i.now) {
		i.active.regularAt.clear()
		i.announce(i.cfg.GARP.MasterRepeat)
	}
	if i.active.lowerAt.due(i.now) {
		i.active.lowerAt.clear()
		i.announce(i.cfg.GARP.LowerPrioRepeat)
	}
	if i.active.refreshAt.due(i.now) {
		i.announce(i.cfg.GARP.MasterRefreshRepeat)
		i.active.refreshAt.next(i.now, i.cfg.GARP.MasterRefresh)
	}
}

func (i *Instance) periodicAdvert() {
	if i.limits.Resign != "" && i.active.resignAt.due(i.now) {
		i.resign()
		return
	}
	i.sendAdvert()
	if i.limits.YieldAfterStall && i.Stalled(i.now) {
		i.announceLower() // there may be a successor whose adverts do not arrive
	}
	i.active.advertAt.next(i.now, i.interval())
}

// receive handles a packet. Init and Fault hear nothing (RFC 9568 6.4.1).
func (i *Instance) receive(p Packet) {
	if i.state != Backup && i.state != Master {
		return
	}
	if err := i.check(p); errors.Is(err, errNotForUs) {
		i.push(Note{Kind: NoteRejected, Src: p.Src})
		return
	} else if err != nil {
		i.rejected(p, err)
		return
	}
	i.counters.AdvertsReceived++
	if i.rx.Signed {
		i.sequences.heard(i.now, p.Src, i.rx.HMAC.Sequence, i.rx.format.cfg.HMAC.Window)
	}
	if i.rx.otherList != nil { // else nothing is allocated
		other := new(RejectError)
		errors.As(i.rx.otherList, &other)
		i.push(Note{Kind: NoteOtherList, Src: p.Src, Detail: other.Detail})
	}
	i.noteForm(p.Src)
	if i.rx.Priority == PriorityStop {
		i.counters.PriorityZeroReceived++
	}
	if i.state == Backup {
		i.backupReceives(p.Src)
	} else {
		i.masterReceives(p.Src)
	}
	if i.rx.Priority != PriorityStop {
		i.advertHeard.set(i.now)
	}
	if i.master == p.Src {
		i.masterPrio = i.rx.Priority
	}
}

func (i *Instance) rejected(p Packet, err error) {
	n := Note{Kind: NoteRejected, Src: p.Src, Detail: err.Error()}
	var r *RejectError
	if errors.As(err, &r) {
		n.Reject, n.Detail, n.Facts = r.Reason, r.Detail, r.Facts
	}
	i.counters.Rejected[n.Reject]++
	i.push(n)
	if n.Reject == RejectSequence && p.Proto == ProtocolAH {
		i.answerOldSequence()
	}
}

// backupReceives is RFC 9568 6.4.2.
func (i *Instance) backupReceives(src netip.Addr) {
	good := i.goodEnough(i.rx.Priority)
	switch {
	case i.rx.Priority == PriorityStop:
		i.backupHearsStop(src)
	case i.yieldsCrossed(src):
		i.takeBack(src)
	case good || !i.pending.ordered() && (i.cfg.NoPreempt || i.preemptDelayed() || i.spares(src)):
		if good {
			i.backup.preemptAt.clear()
			i.backup.spared, i.backup.forgiven = netip.Addr{}, netip.Addr{}
		} else if i.pending.on && i.forbidden() {
			i.backup.withdrew.set(i.now)
			i.backup.withdrawn = i.pending
		}
		i.learn(src)
		i.pending.on, i.backup.evidence, i.backup.unheard = false, "", false
		i.master, i.backup.heard = src, i.now
		i.armDown()
	case i.crossedTrial():
	case i.yieldedWithin(src, i.masterInt/2):
		i.takeBack(src)
	default:
		i.failTrial()
		// Discarded: the timer runs on, and we take over when it fires.
		// It is the owner as far as we know, unless a better one was heard just now.
		if !i.master.IsValid() || i.master == i.backup.lowerFrom || i.now-i.backup.heard > 2*i.masterInt {
			i.master = src
		}
		i.backup.unheard = i.backup.unheard && i.master != src
		i.backup.lowerFrom, i.backup.lowerPrio, i.backup.lowerSeen = src, i.rx.Priority, i.now
		i.delivery.otherPrio = i.rx.Priority
		i.push(Note{Kind: NoteLowerPriority, Src: src, Facts: Facts{Ours: i.prio, Theirs: i.rx.Priority, Case: CaseDiscarded},
			Detail: fmt.Sprintf("priority %d < %d, discarded", i.rx.Priority, i.prio)})
	}
}

// goodEnough reports whether a BACKUP has no reason to preempt a MASTER of this priority.
func (i *Instance) goodEnough(priority uint8) bool {
	return priority >= i.prio || i.cfg.PreemptBelow != 0 && priority >= i.cfg.PreemptBelow
}

// backupHearsStop shortens the wait to a skew time, never lengthens it. A priority 0 from somebody
// else than the owner we hear is the last word of a second owner that lost; it says
// nothing about ours, and to act on it would make one more transition for nothing.
func (i *Instance) backupHearsStop(src netip.Addr) {
	if i.limits.IgnoreStop {
		return
	}
	if i.master.IsValid() && i.master != src {
		i.push(Note{Kind: NotePriorityZero, Src: src,
			Detail: fmt.Sprintf("ignored a priority 0 advert because it did not come from the owner (%v)", i.master)})
		return
	}
	skew := i.SkewTime()
	// An owner with the lowest priority may only be resigning again. If this router resigns too, a takeover
	// would be undone at once, so it waits until that owner's next advert is overdue.
	bothResign := i.limits.Resign != "" && i.master == src && i.masterPrio == 1 && i.prio == 1
	if bothResign && !i.limits.ResignOften {
		skew += i.masterInt
	}
	i.push(Note{Kind: NotePriorityZero, Src: src,
		Detail: "the owner is stepping down; takeover due in " + inWords(skew)})
	i.master = src
	if at := i.now + skew; at < i.backup.downAt.at {
		i.backup.downBase, i.backup.zeroFrom = i.now, src
		i.backup.downAt.set(at)
	}
}

// preemptDelayed says whether a lower priority is accepted because preempt_delay has not passed
// since the first one was heard.
func (i *Instance) preemptDelayed() bool {
	if i.cfg.PreemptDelay <= 0 {
		return false
	}
	if !i.backup.preemptAt.on {
		i.backup.preemptAt.set(i.now + i.cfg.PreemptDelay)
	}
	return i.now < i.backup.preemptAt.at
}

// learn takes over the owner's interval (v3, RFC 9568 6.4.2); v2 demands equality before, with ours
// or that of another dialect.
func (i *Instance) learn(src netip.Addr) {
	if i.cfg.Version != 3 || i.rx.format.cfg.Version != 3 {
		i.masterInt = i.rx.Interval
		return
	}
	interval := boundInterval(i.rx.Interval, i.cfg.AdvertInt)
	if interval == i.masterInt {
		return
	}
	i.masterInt = interval
	if i.rx.Interval == i.cfg.AdvertInt {
		return
	}
	detail := fmt.Sprintf("the owner's advert interval is %v, but advert_int is %v", i.rx.Interval, i.cfg.AdvertInt)
	if interval != i.rx.Interval {
		detail += fmt.Sprintf("; the owner's interval is treated as %v", interval)
	}
	i.push(Note{Kind: NoteInterval, Src: src, Detail: detail})
}

// masterReceives is RFC 9568 6.4.3.
func (i *Instance) masterReceives(src netip.Addr) {
	theirs := i.rx.Priority
	switch {
	case i.prio == PriorityOwner && i.cfg.OwnerIgnoreAdverts:
	case i.limits.YieldAfterStall && theirs != PriorityStop && i.Stalled(i.now):
		i.yieldToSuccessor(src)
	case i.defers() && theirs > i.Advertised():
		i.learn(src)
		i.yieldOnReturn(src)
	case i.defers() && theirs == i.Advertised(): // the caller decides
	case i.delivery.failure != "" && theirs != PriorityStop && (theirs > i.prio || i.senderAnnouncesNext()):
		i.yieldUnheard(src, theirs)
	case theirs == PriorityOwner && i.prio == PriorityOwner:
		i.masterHearsOwner(src)
	case theirs == PriorityStop:
		if i.mayAnswer() {
			i.push(Note{Kind: NotePriorityZero, Src: src, Facts: Facts{Case: CaseAnswered},
				Detail: "another router sent priority 0; this host replied with an advert and stays owner"})
			i.advertiseNow()
			if !i.cfg.LowerPrioNoAdvert {
				i.reannounce() // the sender was MASTER too
			}
		}
	case theirs > i.prio:
		// The status of releases up to 25d85773 finds the new owner in the last two words of this detail.
		i.yieldTo(src, ReasonHigherPriority,
			fmt.Sprintf("this host (priority %d) received priority %d from %v", i.prio, theirs, src))
	case theirs == i.prio && src.Compare(i.src) > 0:
		i.yieldTo(src, ReasonHigherAddress, fmt.Sprintf(
			"equal priority %d from %v, whose IP address is higher than this host's %v", theirs,
			src, i.src))
	default:
		i.refuteLower(src)
	}
}

// yieldTo steps down, unless the sync group decides otherwise.
func (i *Instance) yieldTo(src netip.Addr, r Reason, detail string) {
	if i.group == nil || i.group.yields(i) {
		i.yield(src, r, detail)
		return
	}
	i.push(Note{Kind: NoteHigherPriority, Src: src, Detail: detail + "; this instance stays MASTER for " +
		"now, because another vrrp_instance decides the election for the whole sync group"})
}

// yield steps down. One last advert, where that is configured, tells the better one that there were
// two, so that it announces its addresses again.
func (i *Instance) yield(src netip.Addr, r Reason, detail string) {
	if r == ReasonMute { // if its own priority did get out, the other router would yield too
		i.sendStop()
	} else if i.cfg.HigherPrioSendAdvert {
		i.sendAdvert()
	}
	if why := i.limits.Resign; why != "" {
		r, detail = ReasonOrder, fmt.Sprintf("%v took over: %s", src, why)
	}
	if r == ReasonHigherPriority {
		i.facts.Theirs = i.rx.Priority
	}
	i.yieldToSender(src, r, detail)
}

// answersMost is how many adverts are answered out of turn within an advert interval. Several
// routers that believe to be owner after a partition all hear the first answer; the others are for
// answers that get lost. Whoever sends more, and anyone on the segment can, waits for the regular
// advert.
const answersMost = 3

// mayAnswer counts an answer out of turn, which goes by multicast to everybody.
func (i *Instance) mayAnswer() bool {
	if i.active.answers == 0 || i.now-i.active.answersFrom >= i.cfg.AdvertInt {
		i.active.answers, i.active.answersFrom = 0, i.now
	}
	i.active.answers++
	return i.active.answers <= answersMost
}

// refuteLower answers a second owner of lower priority at once (RFC 9568 6.4.3) and takes the
// addresses back from the neighbours' ARP tables.
func (i *Instance) refuteLower(src netip.Addr) {
	i.active.contest.won.set(i.now)
	i.delivery.other, i.delivery.otherPrio = src, i.rx.Priority
	detail := fmt.Sprintf("the sender has priority %d and this host has %d", i.rx.Priority, i.prio)
	facts := Facts{Ours: i.prio, Theirs: i.rx.Priority}
	if i.rx.Priority == i.prio {
		facts = Facts{}
		detail = fmt.Sprintf("the sender also has priority %d, but a lower IP address than this host (%v)",
			i.prio, i.src)
	}
	if i.cfg.LowerPrioNoAdvert {
		i.push(Note{Kind: NoteLowerPriority, Src: src, Facts: facts, Detail: detail + "; this host ignored the advert"})
		return
	}
	if !i.mayAnswer() {
		return
	}
	i.push(Note{Kind: NoteLowerPriority, Src: src, Facts: facts, Detail: detail + "; this host replied and stays owner"})
	if i.key != nil {
		i.seq++ // keepalived 2.2.7 goes on one above what it heard
	}
	i.advertiseNow()
	i.reannounce()
}

// inWords rounds to what a reader can compare.
func inWords(d time.Duration) string { return d.Round(time.Millisecond).String() }
