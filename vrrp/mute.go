package vrrp

import (
	"fmt"
	"net/netip"
	"time"
)

// An owner whose adverts do not leave its host cannot hold the addresses by VRRP: the others elect
// one of their own, and the two would announce the addresses in turn for ever. So it yields to a
// new owner, whatever the priorities. With nobody else heard it stays owner, since clients may
// well reach it. As a backup it waits as long as the worst of all, and pre-empts only after an
// advert has got out: the one that tells the other owner to yield is the trial.

// setMute takes news of whether adverts leave.
func (i *Instance) setMute(why string) {
	was := i.mute
	i.mute, i.unheeded = why, false
	if i.state != Backup || (was == "") == (why == "") {
		return
	}
	if i.wants && i.group == nil && i.unleased == "" { // the trial went out, and the other one is yielding
		i.becomeMaster(i.wantReason, i.wantDetail)
		return
	}
	i.rearmDown()
}

// Mute says why adverts do not leave this host; empty: they do, or none was sent lately.
func (i *Instance) Mute() string { return i.mute }

// yieldMute steps down for an owner that is heard.
func (i *Instance) yieldMute(p Packet) {
	i.yield(p.Src, ReasonMute, i.muteDetail(p.Src, i.rx.Priority))
}

func (i *Instance) muteDetail(owner netip.Addr, priority uint8) string {
	return fmt.Sprintf("this host cannot send adverts (%s), and %v is the owner with priority %d",
		i.mute, owner,
		priority)
}

// rivalAnnouncesNext reports whether an advert is the first one of a new MASTER, whose announcement
// follows. A mute router cannot ask for another one, so if it yielded at any other time, neighbours
// could keep its MAC address.
func (i *Instance) rivalAnnouncesNext() bool {
	return (!i.announced.on || i.now-i.announced.at >= CrossingTime) &&
		(!i.advertHeard.on || i.now-i.advertHeard.at > 2*i.cfg.AdvertInt)
}

// CrossingTime is how long after a router's announcement another one that arrives may still have
// been the earlier of the two on the wire.
const CrossingTime = 50 * time.Millisecond

// trial sends an advert in place of pre-empting, if it is not known whether one gets out. SetMute
// tells how it went.
func (i *Instance) trial(r Reason) bool {
	if i.mute == "" || r != ReasonPreempt && r != ReasonOrder && r != ReasonCutOff {
		return false
	}
	if !i.trialAt.on || i.trialAt.due(i.now) {
		i.trialAt.set(i.now + i.cfg.AdvertInt)
		i.sendAdvert()
		i.tried()
	}
	return true
}

// rank is the priority by which it waits.
func (i *Instance) rank() uint8 {
	if i.mute != "" {
		return 1
	}
	return i.prio
}
