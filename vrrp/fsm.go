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
		Cause: cause}
	if to == Master && i.lastSign > 0 {
		t.Gap = i.now - i.lastSign
	}
	i.lastSign = 0
	i.push(t)
	i.state, i.since = to, i.now
	i.lastReason, i.lastDetail = r, detail
}

func (i *Instance) clearTimers() {
	for _, t := range [...]*timer{&i.downAt, &i.advertAt, &i.secondAt, &i.lowerAt, &i.refreshAt, &i.preemptAt,
		&i.lowerGARPAt, &i.answeredAt, &i.trialAt, &i.leaveAt} {
		t.clear()
	}
	i.zeroFrom, i.lowerFrom, i.spared = netip.Addr{}, netip.Addr{}, netip.Addr{}
	i.wants, i.deaf, i.awaits = false, "", false
	i.contest, i.answers = contest{}, 0
}

// claim becomes MASTER, or says that it would: the members of a sync group wait for each other.
func (i *Instance) claim(r Reason, detail string) {
	if i.group == nil && i.unleased == "" && !i.trial(r) {
		i.becomeMaster(r, detail)
		return
	}
	if !i.wants || i.mute != "" {
		i.wants, i.wantReason, i.wantDetail = true, r, detail
	}
	i.armDown()
}

// becomeMaster: advert, addresses, announcements, in this order (RFC 9568 6.4.2). The
// interval is our own again; keepalived 2.2.7 forgets that and keeps a learned one.
func (i *Instance) becomeMaster(r Reason, detail string) {
	i.clearTimers()
	if r == ReasonMasterDown && i.raisedPrio > i.prio {
		detail += fmt.Sprintf("; priority raised from %d to %d for a few seconds", i.prio, i.raisedPrio)
		i.prio = i.raisedPrio
		i.encodeAnew()
	}
	if i.unheeded { // by an owner that is no more
		i.mute, i.unheeded = "", false
	}
	i.masterInt = i.cfg.AdvertInt
	i.master = i.src
	i.advertiseNow()
	i.push(Acquire{})
	i.announceBlock()
	i.armRefresh()
	i.armLeaving()
	i.transition(Master, r, detail)
}

func (i *Instance) announceBlock() {
	i.announce(i.cfg.GARP.MasterRepeat)
	i.secondAt.clear()
	if i.cfg.GARP.MasterRepeat > 0 && i.cfg.GARP.MasterDelay > 0 {
		i.secondAt.set(i.now + i.cfg.GARP.MasterDelay)
	}
}

func (i *Instance) armRefresh() {
	i.refreshAt.clear()
	if i.cfg.GARP.MasterRefresh > 0 && i.cfg.GARP.MasterRefreshRepeat > 0 {
		i.refreshAt.set(i.now + i.cfg.GARP.MasterRefresh)
	}
}

func (i *Instance) announce(repeat int) {
	if repeat > 0 {
		i.announced.set(i.now)
		i.push(Announce{Repeat: repeat})
	}
}

// enterBackup waits for a full master-down interval, with the interval in force.
func (i *Instance) enterBackup(r Reason, detail string) {
	i.clearTimers()
	i.heard = i.now
	i.armDown()
	i.transition(Backup, r, detail)
}

func (i *Instance) armDown() {
	i.downBase, i.slept, i.silentFor = i.now, 0, 0
	i.zeroFrom, i.lowerFrom = netip.Addr{}, netip.Addr{}
	i.downAt.set(i.now + i.masterDown(i.masterInt))
	if i.awaits {
		i.downAt.set(i.now + 3*i.masterInt/2)
	}
}

// rearmDown recomputes the running timer from the instant it was armed at.
func (i *Instance) rearmDown() {
	wait := i.masterDown(i.masterInt)
	if i.zeroFrom.IsValid() {
		wait = i.skew(i.masterInt)
	}
	i.downAt.set(i.downBase + wait)
}

func (i *Instance) runTimers() {
	if i.state == Init && i.startAt.due(i.now) {
		i.startup(Startup{})
	}
	if i.state == Backup && i.downAt.due(i.now) && !i.overslept() {
		i.masterDownFired()
	}
	if i.state != Master {
		return
	}
	if i.advertAt.due(i.now) {
		i.periodicAdvert()
	}
	if i.secondAt.due(i.now) {
		i.secondAt.clear()
		i.announce(i.cfg.GARP.MasterRepeat)
	}
	if i.lowerAt.due(i.now) {
		i.lowerAt.clear()
		i.announce(i.cfg.GARP.LowerPrioRepeat)
	}
	if i.refreshAt.due(i.now) {
		i.announce(i.cfg.GARP.MasterRefreshRepeat)
		i.refreshAt.next(i.now, i.cfg.GARP.MasterRefresh)
	}
}

// overslept gives the owner one interval more, once, when the wait for its adverts ends more than
// an interval late: this host stood still meanwhile, so what is missing may not have been delivered
// yet, and an owner on the same machine stood still with us. A priority 0 has been heard, nothing
// is missing then.
func (i *Instance) overslept() bool {
	late := i.now - i.downAt.at
	if late <= i.masterInt || i.slept > 0 || i.zeroFrom.IsValid() {
		return false
	}
	i.slept = late
	i.downAt.set(i.now + i.masterInt)
	return true
}

func (i *Instance) masterDownFired() {
	i.ownAgain()
	silence := inWords(i.now - i.heard)
	if i.slept > 0 {
		silence += ", of which this host was stalled for " + inWords(i.slept)
	}
	i.lastSign, i.raisedPrio = i.heard, 0
	switch {
	case i.zeroFrom.IsValid():
		i.lastSign = i.downBase // when it said so
		i.claim(ReasonPriorityZero, fmt.Sprintf("%v sent priority 0, and the skew time of %s has passed",
			i.zeroFrom,
			inWords(i.SkewTime())))
	case i.lowerFrom.IsValid() && i.now-i.lowerSeen < i.masterDown(i.masterInt):
		i.lastSign = 0 // it serves until it hears of this one
		i.claim(ReasonPreempt, fmt.Sprintf("priority %d > %d from %v, no higher priority seen for %s",
			i.prio, i.lowerPrio, i.lowerFrom, silence))
	case i.silentFor > 0:
		i.lastSign, i.raisedPrio = max(i.heard, i.silentAt), i.silentPrio
		i.claim(ReasonMasterDown,
			fmt.Sprintf("%v stopped answering pings, and no advert from it arrived for %s",
				i.master, silence))
	case i.master.IsValid():
		i.claim(ReasonMasterDown, fmt.Sprintf("no advert from %v for %s", i.master, silence))
	default:
		i.lastSign = 0 // there was no owner
		i.claim(ReasonMasterDown, fmt.Sprintf("no advert from any router for %s", silence))
	}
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
		i.sequences.heard(i.now, p.Src, i.rx.HMAC.Sequence, i.heardAs.cfg.HMAC.Window)
	}
	if i.otherList != nil { // else nothing is allocated
		other := new(RejectError)
		errors.As(i.otherList, &other)
		i.push(Note{Kind: NoteOtherList, Src: p.Src, Detail: other.Detail})
	}
	i.noteForm(p.Src)
	if i.rx.Priority == PriorityStop {
		i.counters.PriorityZeroReceived++
	}
	if i.state == Backup {
		i.backupReceives(p.Src)
	} else {
		i.masterReceives(p)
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
		n.Reject, n.Detail = r.Reason, r.Detail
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
	case good || i.cfg.NoPreempt || i.preemptDelayed() || i.spares(src):
		if good {
			i.preemptAt.clear()
			i.spared = netip.Addr{}
		}
		i.learn(src)
		i.wants, i.deaf = false, ""
		i.master, i.heard = src, i.now
		i.armDown()
	case i.crossing():
	case src == i.master && i.lastReason == ReasonHigherPriority && i.now-i.since < i.masterInt/2 && i.group == nil:
		// It yielded to an outdated advert, and the sender may have yielded too.
		i.claim(ReasonPreempt, fmt.Sprintf(
			"priority %d > %d from %v, which had advertised a higher priority just before",
			i.prio, i.rx.Priority, src))
	default:
		i.unanswered()
		// Discarded: the timer runs on, and we take over when it fires.
		// It is the owner as far as we know, unless a better one was heard just now.
		if !i.master.IsValid() || i.master == i.lowerFrom || i.now-i.heard > 2*i.masterInt {
			i.master = src
		}
		i.lowerFrom, i.lowerPrio, i.lowerSeen = src, i.rx.Priority, i.now
		i.push(Note{Kind: NoteLowerPriority, Src: src,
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
	if i.master.IsValid() && i.master != src {
		i.push(Note{Kind: NotePriorityZero, Src: src, Detail: fmt.Sprintf("ignored, the owner is %v",
			i.master)})
		return
	}
	skew := i.SkewTime()
	i.push(Note{Kind: NotePriorityZero, Src: src,
		Detail: "the owner is stepping down; takeover due in " + inWords(skew)})
	i.master = src
	if at := i.now + skew; at < i.downAt.at {
		i.downBase, i.zeroFrom = i.now, src
		i.downAt.set(at)
	}
}

// preemptDelayed says whether a lower priority is accepted because preempt_delay has not passed
// since the first one was heard.
func (i *Instance) preemptDelayed() bool {
	if i.cfg.PreemptDelay <= 0 {
		return false
	}
	if !i.preemptAt.on {
		i.preemptAt.set(i.now + i.cfg.PreemptDelay)
	}
	return i.now < i.preemptAt.at
}

// learn takes over the owner's interval (v3, RFC 9568 6.4.2); v2 demands equality before, with ours
// or that of another dialect.
func (i *Instance) learn(src netip.Addr) {
	if i.cfg.Version != 3 || i.heardAs.cfg.Version != 3 {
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
	detail := fmt.Sprintf("interval %v, ours %v", i.rx.Interval, i.cfg.AdvertInt)
	if interval != i.rx.Interval {
		detail += fmt.Sprintf(", treated as %v", interval)
	}
	i.push(Note{Kind: NoteInterval, Src: src, Detail: detail})
}

// masterReceives is RFC 9568 6.4.3.
func (i *Instance) masterReceives(p Packet) {
	src, theirs := p.Src, i.rx.Priority
	switch {
	case i.prio == PriorityOwner && i.cfg.OwnerIgnoreAdverts:
	case i.yieldAfterStall && theirs != PriorityStop && i.Stalled(i.now):
		i.yieldToSuccessor(src)
	case i.mute != "" && theirs != PriorityStop && (theirs > i.prio || i.rivalAnnouncesNext()):
		i.yieldMute(p)
	case theirs == PriorityOwner && i.prio == PriorityOwner:
		i.masterHearsOwner(src)
	case theirs == PriorityStop:
		if i.mayAnswer() {
			i.push(Note{Kind: NotePriorityZero, Src: src, Detail: "answered, this host is the owner"})
			i.advertiseNow()
			if !i.cfg.LowerPrioNoAdvert {
				i.reannounce() // the sender was MASTER too
			}
		}
	case theirs > i.prio:
		i.yieldTo(src, ReasonHigherPriority, fmt.Sprintf("priority %d > %d from %v", theirs, i.prio, src))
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
	i.push(Note{Kind: NoteHigherPriority, Src: src, Detail: detail +
		", but the election is decided by another instance of the sync group"})
}

// yield steps down. One last advert, where that is configured, tells the better one that there were
// two, so that it announces its addresses again.
func (i *Instance) yield(src netip.Addr, r Reason, detail string) {
	if r == ReasonMute { // if its own priority did get out, the other router would yield too
		i.sendStop()
	} else if i.cfg.HigherPrioSendAdvert {
		i.sendAdvert()
	}
	i.push(Release{})
	i.learn(src)
	i.master = src
	i.enterBackup(i.ordered(src, r, detail))
}

// answersMost is how many adverts are answered out of turn within an advert interval. Several
// routers that believe to be owner after a partition all hear the first answer; the others are for
// answers that get lost. Whoever sends more, and anyone on the segment can, waits for the regular
// advert.
const answersMost = 3

// mayAnswer counts an answer out of turn, which goes by multicast to everybody.
func (i *Instance) mayAnswer() bool {
	if i.answers == 0 || i.now-i.answersFrom >= i.cfg.AdvertInt {
		i.answers, i.answersFrom = 0, i.now
	}
	i.answers++
	return i.answers <= answersMost
}

// refuteLower answers a second owner of lower priority at once (RFC 9568 6.4.3) and takes the
// addresses back from the neighbours' ARP tables.
func (i *Instance) refuteLower(src netip.Addr) {
	i.contest.won.set(i.now)
	i.unsure, i.rivaled = src, i.rx.Priority
	detail := fmt.Sprintf("priority %d, ours %d: ", i.rx.Priority, i.prio)
	if i.rx.Priority == i.prio {
		detail = fmt.Sprintf("equal priority %d, sender's IP address is lower than this host's %v: ",
			i.prio, i.src)
	}
	if i.cfg.LowerPrioNoAdvert {
		i.push(Note{Kind: NoteLowerPriority, Src: src, Detail: detail + "ignored"})
		return
	}
	if !i.mayAnswer() {
		return
	}
	i.push(Note{Kind: NoteLowerPriority, Src: src, Detail: detail + "answered"})
	if i.key != nil {
		i.seq++ // keepalived 2.2.7 goes on one above what it heard
	}
	i.advertiseNow()
	i.reannounce()
}

// inWords rounds to what a reader can compare.
func inWords(d time.Duration) string { return d.Round(time.Millisecond).String() }
