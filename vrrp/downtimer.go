package vrrp

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"
)

// backupState is the master-down timer of a BACKUP, and what it was last set by.
type backupState struct {
	downAt   timer
	downBase time.Duration // when downAt was armed
	heard    time.Duration // the last accepted advert
	slept    time.Duration // how late downAt was served, if it was postponed; see overslept
	zeroFrom netip.Addr    // if valid, this sender's priority 0 shortened downAt

	yieldedTo netip.Addr   // the MASTER when this router entered BACKUP
	withdrew  timer        // when a worse MASTER's advert ended a wait for the lease
	withdrawn pendingClaim // the claim that was waiting then

	lowerFrom netip.Addr // if valid, this sender's lower priority was discarded since downAt was armed
	lowerSeen time.Duration
	lowerPrio uint8
	preemptAt timer // the end of preempt_delay

	spared     netip.Addr    // if valid, the MASTER that Limits.NoPreempt protects
	sparedFrom time.Duration // downBase at its first protected advert
	// forgiven, if valid, is the MASTER whose discarded advert began to count when Limits.NoPreempt was set. It becomes
	// spared with its next advert.
	forgiven netip.Addr

	evidence    string        // of the ExtendTimer or YieldTo that stands in for adverts
	unheard     bool          // an ExtendTimer has shown that the adverts of this MASTER do not arrive
	shortened   ShortenTimer  // in force if For is not 0
	silentSince time.Duration // the start of shortened.For

	// Set when downAt fires:
	raisedPrio uint8         // ShortenTimer.Priority
	regularAt  time.Duration // when it would have fired without ShortenTimer; 0 if it was not shortened
	lastSign   time.Duration // the last sign of life of the MASTER, see Transition.Gap
}

func (i *Instance) armDown() {
	b := &i.backup
	b.downBase, b.slept, b.shortened.For = i.now, 0, 0
	b.zeroFrom, b.lowerFrom = netip.Addr{}, netip.Addr{}
	b.downAt.set(i.now + i.masterDown(i.masterInt))
	if i.delivery.trialOpen {
		b.downAt.set(i.now + 3*i.masterInt/2)
	}
}

// rearmDown recomputes the running timer from the instant at which it was armed.
func (i *Instance) rearmDown() {
	wait := i.masterDown(i.masterInt)
	if i.backup.zeroFrom.IsValid() {
		wait = i.skew(i.masterInt)
	}
	i.backup.downAt.set(i.backup.downBase + wait)
}

// overslept postpones the timer by one interval, once, if it is served more than an interval late.
// This host was stalled then, so adverts may still be on their way, and a MASTER on the same machine
// was stalled too. After a priority 0 no advert is expected.
func (i *Instance) overslept() bool {
	b := &i.backup
	late := i.now - b.downAt.at
	if late <= i.masterInt || b.slept > 0 || b.zeroFrom.IsValid() {
		return false
	}
	b.slept = late
	b.downAt.set(i.now + i.masterInt)
	return true
}

func (i *Instance) masterDownFired() {
	i.ownAgain()
	b := &i.backup
	silence := inWords(i.now - b.heard)
	if b.slept > 0 {
		silence += " (this host was stalled for " + inWords(b.slept) + " of that time)"
	}
	b.lastSign, b.raisedPrio, b.regularAt = b.heard, 0, 0
	switch {
	case b.zeroFrom.IsValid():
		b.lastSign = b.downBase
		i.claim(ReasonPriorityZero, Facts{Peer: b.zeroFrom}, fmt.Sprintf("%v sent priority 0, and the skew time of %s has passed",
			b.zeroFrom, inWords(i.SkewTime())))
	case b.lowerFrom.IsValid() && i.now-b.lowerSeen < i.masterDown(i.masterInt):
		b.lastSign = 0 // that MASTER serves until it hears this one
		i.claim(ReasonPreempt, Facts{Peer: b.lowerFrom, Lasted: i.now - b.heard},
			fmt.Sprintf("this host (priority %[1]d) preempted %[3]v (priority %[2]d); "+
				"no higher priority seen for %[4]s",
				i.prio, b.lowerPrio, b.lowerFrom, silence))
	case b.shortened.For > 0:
		b.lastSign, b.raisedPrio = max(b.heard, b.silentSince), b.shortened.Priority
		b.regularAt = b.downBase + i.masterDown(i.masterInt)
		i.claim(ReasonMasterDown, Facts{Peer: i.master, Lasted: b.slept, Case: CaseNoPing},
			fmt.Sprintf("%v stopped answering pings, and no advert from it arrived for %s", i.master, silence))
	case i.master.IsValid():
		i.claim(ReasonMasterDown, Facts{Peer: i.master, Lasted: b.slept}, fmt.Sprintf("no advert from %v for %s", i.master, silence))
	default:
		b.lastSign = 0 // there was no MASTER
		i.claim(ReasonMasterDown, Facts{}, fmt.Sprintf("no advert from any router for %s", silence))
	}
}

// Wait describes the master-down timer of a BACKUP that is waiting for its MASTER's adverts.
type Wait struct {
	Owner  netip.Addr    // the MASTER
	Missed time.Duration // an advert younger than this did not arrive here
	Ends   time.Duration // when the instance takes over
	// At is when to look for other evidence: after one and a half missed adverts, and early enough for
	// an answer. While the timer runs on ExtendTimer, evidence is needed once per advert interval, Every.
	At, Every time.Duration
}

// Wait returns false if the instance is not a BACKUP, knows no MASTER, or has a reason to take over
// other than missed adverts.
func (i *Instance) Wait() (w Wait, ok bool) {
	b := &i.backup
	if i.state != Backup || !b.downAt.on || !i.master.IsValid() || b.zeroFrom.IsValid() ||
		b.lowerFrom.IsValid() || i.pending.on || b.shortened.For > 0 {
		return w, false
	}
	// All routers received the last advert of a dead MASTER, but not at exactly the same time.
	w = Wait{Owner: i.master, Missed: i.now - b.downBase - i.masterInt/2, Ends: b.downAt.at,
		At: max(b.downAt.at-i.masterInt, b.downBase+3*i.masterInt/2), Every: i.masterInt}
	if b.evidence != "" {
		w.At = 0
	}
	return w, true
}

// Evidence returns how a BACKUP knows that its MASTER is alive although no adverts arrive, or "".
func (i *Instance) Evidence() string {
	if i.state != Backup || !i.backup.unheard {
		return ""
	}
	return i.backup.evidence
}

func (d ExtendTimer) apply(i *Instance) {
	b := &i.backup
	if i.state != Backup || i.pending.on {
		return
	}
	reported := b.unheard
	if !i.master.IsValid() {
		i.master = d.Master // no advert will name it
	}
	if d.Master != i.master && i.followsSuccessor(d) {
		i.master, b.unheard = d.Master, false
		i.armDown()
		i.masterPrio = cmp.Or(i.masterPrio, i.prio) // it won the election, and 0 would mean that it leaves
	} else if w, ok := i.Wait(); !ok || w.Owner != d.Master || d.Age >= w.Missed {
		return
	}
	if d.Evidence != "" {
		if !reported {
			i.push(Note{Kind: NoteDeaf, Src: d.Master, Detail: d.Evidence})
		}
		b.evidence, b.unheard = d.Evidence, true
	}
	b.downBase = i.now - d.Age
	i.rearmDown()
}

// followsSuccessor reports whether d names the successor of the MASTER: that MASTER has resigned or is
// no longer heard, and the successor's advert is newer than its last one.
func (i *Instance) followsSuccessor(d ExtendTimer) bool {
	b := &i.backup
	silence := i.now - b.downBase
	gone := b.zeroFrom.IsValid() || b.shortened.For > 0 || silence > i.masterInt
	preempts := b.lowerFrom.IsValid() && b.lowerFrom != b.zeroFrom // a drained MASTER yields with a last advert
	return (b.evidence != "" || gone && d.Evidence != "") && d.Age < silence && !preempts
}

func (d ShortenTimer) apply(i *Instance) {
	b := &i.backup
	if d.For == 0 {
		if i.state == Backup && b.shortened.For > 0 && i.master == d.Master {
			b.shortened.For = 0
			i.rearmDown()
		}
		return
	}
	w, ok := i.Wait()
	resigned := i.state == Backup && b.zeroFrom == d.Master
	if (!ok || w.Owner != d.Master) && !resigned || !d.Master.IsValid() {
		return
	}
	skew := time.Duration(256-int(i.rank())) * d.Skew / 256
	at := i.now + skew - min(d.Late, skew/2)
	if !resigned { // a later advert shows that only the replies were lost
		at += max(0, b.heard-(i.now-d.For))
	}
	if at < b.downAt.at {
		b.shortened, b.silentSince = d, i.now-d.For
		b.downAt.set(at)
		i.push(Note{Kind: NoteSilent, Src: d.Master,
			Detail: "the owner's host has not answered pings for " + inWords(d.For)})
	}
}

// HeldUntil returns the earliest instant at which a backup could take over if this MASTER sent no
// further advert, not counting the skew time.
func (i *Instance) HeldUntil() (at time.Duration, ok bool) {
	if i.state != Master {
		return 0, false
	}
	return i.active.advertAt.at + time.Duration(cmp.Or(i.cfg.DownTimerAdverts, 3)-1)*i.interval(), true
}
