package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// delivery is the state of a router whose adverts cannot be sent, or do not arrive.
//
// Such a MASTER cannot hold the VIPs by VRRP: the others elect their own, and the two would announce
// the VIPs in turn forever. So it yields to another MASTER whatever the priorities, unless yieldIsFutile.
// With no other MASTER it stays, since clients may still reach it. As a BACKUP it waits as long as priority 1 (see
// rank), and preempts only after a trial advert has got through.
type delivery struct {
	failure     string
	undelivered bool          // the adverts are sent, but the other MASTER does not receive them
	testedAt    time.Duration // when an advert last failed to arrive
	trialAt     timer         // no further trial before this instant
	trialOpen   bool          // it is not yet known whether the last trial arrived

	other     netip.Addr // see OtherMaster
	otherPrio uint8      // of the last worse MASTER that was heard

	deaf   netip.Addr // the MASTER that this router last yielded to because it was not heard
	futile timer      // see yieldIsFutile
}

// futileIntervals is how many master-down intervals a deaf router may need to become MASTER again and be noticed.
const futileIntervals = 4

// yieldIsFutile reports whether the last yield to peer only made a third router MASTER, which receives this router's
// adverts and was preempted. Each further yield would repeat those takeovers, so both stay MASTER as in plain VRRP.
func (i *Instance) yieldIsFutile(peer netip.Addr) bool {
	s := &i.delivery
	return peer == s.deaf && s.futile.on && i.now-s.futile.at < futileIntervals*i.MasterDownInterval()
}

// SendFailure returns why this router's adverts do not get through, or "".
func (i *Instance) SendFailure() string { return i.delivery.failure }

// CannotSend reports whether SendFailure is about adverts that do not leave this host.
func (i *Instance) CannotSend() bool { return i.delivery.failure != "" && !i.delivery.undelivered }

// Undelivered reports whether SendFailure is about adverts that are sent but do not arrive.
func (i *Instance) Undelivered() bool { return i.delivery.undelivered }

// OtherMaster returns, once, a router that may not receive this router's adverts: a worse MASTER that
// has not yielded, or the target of a trial advert. The caller can answer with a Delivery.
func (i *Instance) OtherMaster() netip.Addr {
	a := i.delivery.other
	i.delivery.other = netip.Addr{}
	return a
}

func (d Delivery) apply(i *Instance) {
	s := &i.delivery
	switch {
	case !d.Peer.IsValid():
		i.setFailure(d.Failure)
	case d.Failure == "" && s.undelivered:
		if d.Peer != s.deaf {
			s.futile.set(i.now)
		}
		i.setFailure("")
	case d.Failure == "" || i.state != Master:
	case s.failure != "" && !i.hearsAdverts(): // there is no advert to learn the priority or interval from
		i.sendStop()
		i.masterPrio = i.prio // 0 would mean that it leaves
		i.stepDown(d.Peer, ReasonMute, fmt.Sprintf(
			"this host can neither send adverts (%s) nor receive them, and %v is MASTER too",
			s.failure, d.Peer))
	case s.failure != "":
		i.masterPrio = s.otherPrio
		i.yieldUnheard(d.Peer, s.otherPrio)
	case i.yieldIsFutile(d.Peer):
		s.futile.set(i.now)
	case i.prio != PriorityOwner:
		s.deaf, s.futile = d.Peer, timer{}
		i.sendStop() // if it does get through, this router's own priority would make the other one yield too
		i.masterPrio, s.failure, s.undelivered, s.testedAt = s.otherPrio, d.Failure, true, i.now
		i.stepDown(d.Peer, ReasonMute, fmt.Sprintf(
			"%v (priority %d) does not receive this host's adverts and is also MASTER. This host steps "+
				"down to end the split brain", d.Peer, s.otherPrio))
	}
}

func (i *Instance) hearsAdverts() bool {
	return i.advertHeard.on && i.now-i.advertHeard.at <= i.MasterDownInterval()
}

func (i *Instance) setFailure(why string) {
	changed := (i.delivery.failure == "") != (why == "")
	i.delivery.failure, i.delivery.undelivered = why, false
	// If a trial got through, the other MASTER is already yielding.
	if i.state == Backup && changed && !(i.Wants() && i.promote()) {
		i.rearmDown()
	}
}

func (i *Instance) yieldUnheard(master netip.Addr, priority uint8) {
	i.yield(master, ReasonMute, fmt.Sprintf("this host cannot send adverts (%s), and %v is the owner with priority %d",
		i.delivery.failure, master, priority))
}

// CrossingTime is how long after a router's announcement another one that arrives may still have
// been the earlier of the two on the wire.
const CrossingTime = 50 * time.Millisecond

// senderAnnouncesNext reports whether an advert is the first one of a new MASTER, whose announcement
// follows. A router that cannot send has no way to ask for another announcement, so if it yielded at
// any other time, neighbours could keep its MAC address.
func (i *Instance) senderAnnouncesNext() bool {
	return (!i.announced.on || i.now-i.announced.at >= CrossingTime) &&
		(!i.advertHeard.on || i.now-i.advertHeard.at > 2*i.cfg.AdvertInt)
}

// trial reports whether a preemption has to wait for an advert to get through, and sends one per
// advert interval.
func (i *Instance) trial() bool {
	s := &i.delivery
	if s.failure == "" || !i.pending.preempts() {
		return false
	}
	if !s.trialAt.on || s.trialAt.due(i.now) {
		s.trialAt.set(i.now + i.cfg.AdvertInt)
		i.sendAdvert()
		if s.undelivered { // if the other MASTER receives it, its adverts stop
			s.other, s.trialOpen, s.testedAt = i.master, true, i.now
		}
	}
	return true
}

// crossedTrial reports whether the current advert may have been sent before the trial arrived.
func (i *Instance) crossedTrial() bool {
	return i.delivery.trialOpen && i.now < i.delivery.trialAt.at-i.cfg.AdvertInt*3/4
}

// failTrial resumes waiting, because the other MASTER has not yielded.
func (i *Instance) failTrial() {
	if i.delivery.trialOpen {
		i.delivery.trialOpen, i.pending.on = false, false
		i.armDown()
	}
}

// undeliveredFor is how long adverts that did not arrive delay a takeover. A BACKUP of a better MASTER sends no trials,
// so it never learns that the network has been repaired.
const undeliveredFor = time.Minute

// rank is the priority that determines the skew time.
func (i *Instance) rank() uint8 {
	s := &i.delivery
	if outdated := s.undelivered && i.now-s.testedAt > undeliveredFor; s.failure != "" && !outdated {
		return 1
	}
	return i.prio
}
