package vrrp

import (
	"cmp"
	"fmt"
	"net/netip"
	"time"
)

func (i *Instance) forbidden() bool { return i.limits.Forbid != "" && i.cfg.Priority != PriorityOwner }

func (i *Instance) setForbid(l Limits) {
	why, reason := l.Forbid, ReasonNoLease
	if l.Barred {
		reason = ReasonOrder
	}
	if i.limits.Barred = l.Barred; i.limits.Forbid == why {
		return
	}
	i.limits.Forbid = why
	switch {
	case i.state == Master && i.forbidden():
		i.sendStop()
		i.stepDown(netip.Addr{}, reason, why)
	case i.Wants():
		i.promote()
	}
}

func (i *Instance) setNoPreempt(why string) {
	if i.limits.NoPreempt == why {
		return
	}
	b := &i.backup
	protected := cmp.Or(b.spared, b.forgiven)
	if why == "" && i.state == Backup && protected.IsValid() && protected == i.master && !i.cfg.NoPreempt &&
		!i.goodEnough(i.masterPrio) && !b.zeroFrom.IsValid() && b.shortened.For == 0 {
		// Preempt when plain VRRP would have, or now if that instant has passed.
		b.lowerFrom, b.lowerPrio, b.lowerSeen, b.heard = protected, i.masterPrio, b.heard, b.sparedFrom
		b.downBase = max(b.sparedFrom, i.now-i.masterDown(i.masterInt))
		i.rearmDown()
	}
	if why == "" || i.limits.NoPreempt == "" { // another reason continues the same wait
		b.spared, b.forgiven = netip.Addr{}, netip.Addr{}
	}
	i.limits.NoPreempt = why
	if i.state == Backup && why != "" {
		discarded, from := b.lowerFrom, b.downBase
		if i.reconsider(); discarded.IsValid() && !b.lowerFrom.IsValid() {
			b.forgiven, b.sparedFrom = discarded, from
		}
		i.rearmDown()
	}
}

func (i *Instance) mustSpare() bool {
	return i.limits.NoPreempt != "" && i.cfg.Priority != PriorityOwner
}

// spares reports whether Limits.NoPreempt protects the sender of the current advert, and notes that
// once per sender.
func (i *Instance) spares(src netip.Addr) bool {
	if !i.mustSpare() {
		return false
	}
	if b := &i.backup; b.spared != src {
		if b.spared = src; b.forgiven != src {
			b.sparedFrom = b.downBase
		}
		i.push(Note{Kind: NoteWaits, Src: src,
			Detail: fmt.Sprintf("this director has priority %[1]d, but %[3]v (priority %[2]d) stays owner "+
				"for now: %[4]s",
				i.prio, i.rx.Priority, src, i.limits.NoPreempt)})
	}
	return true
}

// Waits returns Limits.NoPreempt while that limit keeps this BACKUP from preempting, and otherwise "".
func (i *Instance) Waits() string {
	if i.state != Backup || !i.backup.spared.IsValid() || i.backup.spared != i.master {
		return ""
	}
	return i.limits.NoPreempt
}

// resignAgain is the number of adverts after which a resigning MASTER repeats priority 0. A router
// that does not preempt may have started meanwhile. resignOften is for Limits.ResignOften.
const resignAgain, resignOften = 10, 2

func (i *Instance) setResign(why string) {
	began := i.limits.Resign == "" && why != ""
	i.limits.Resign = why
	if began && i.state == Master {
		i.resign()
	}
}

// resign sends priority 0, and then pauses half an interval longer than the slowest backup waits.
func (i *Instance) resign() {
	if i.limits.ResignOften { // the low priority tells the backups that this router is not leaving
		i.sendAdvert()
	}
	i.say(PriorityStop)
	i.counters.PriorityZeroSent++
	i.active.advertAt.set(i.now + i.cfg.AdvertInt*3/2)
	i.armResign()
}

func (i *Instance) armResign() {
	pause := resignAgain * i.cfg.AdvertInt
	if i.limits.ResignOften {
		pause = resignOften * i.cfg.AdvertInt
	}
	if i.limits.Resign != "" {
		i.active.resignAt.set(i.now + pause)
	}
}

// Stalled reports whether a MASTER's advert is so late that a backup may have taken over. The
// caller should hand in waiting packets before any other event.
func (i *Instance) Stalled(now time.Duration) bool {
	if i.state != Master || i.prio == PriorityOwner {
		return false
	}
	// Backups count from the advert before the one that is due, and their skew time may be near zero.
	return now-i.active.advertAt.at+i.interval() > i.masterDown(i.interval())-i.skew(i.interval())
}

// yieldToSuccessor steps down after a stall. It must come before the first advert after the stall,
// which would make the successor yield too.
func (i *Instance) yieldToSuccessor(src netip.Addr) {
	detail := fmt.Sprintf("%v took over while this director was stalled (the stall delayed an advert by %s)",
		src, inWords(i.now-i.active.advertAt.at))
	i.sendStop()
	i.yieldToSender(src, ReasonStall, detail)
}
