package vrrp

import (
	"fmt"
	"net/netip"
)

// Adverts may leave a host and not arrive, because of a filter on the way or a port that is half
// dead. Then a backup takes over, the better owner answers it in vain, and both announce the
// addresses in turn for ever. Who can ask that backup by another way does so, see Unsure, and says
// with Heeded what it answers. An owner that is not heard gives way, as one whose adverts do not
// leave its host, and pre-empts again when an advert has arrived.

// Heeded tells whether another router hears the adverts of this one.
type Heeded struct {
	By    netip.Addr // from where it sends its own
	Hears bool
}

func (Heeded) event() {}

// Unsure returns, once, the other owner if it should be asked whether it hears this router: it is
// worse and goes on, or is to hear that this one is back.
func (i *Instance) Unsure() netip.Addr {
	a := i.unsure
	i.unsure = netip.Addr{}
	return a
}

// Unheeded says that Mute is for adverts that leave this host and do not arrive.
func (i *Instance) Unheeded() bool { return i.unheeded }

func (i *Instance) heeded(e Heeded) {
	switch {
	case e.Hears && i.unheeded:
		i.setMute("")
	case !e.Hears && i.state == Master && i.mute != "":
		i.masterPrio = i.rivaled
		i.yield(e.By, ReasonMute, i.muteDetail(e.By, i.rivaled))
	case !e.Hears && i.state == Master && i.prio != PriorityOwner:
		i.sendStop() // in case it gets through; this router's own priority would make the other one yield too
		i.push(Release{})
		i.master, i.masterPrio, i.unheeded = e.By, i.rivaled, true
		i.mute = fmt.Sprintf("%v does not receive them", e.By)
		i.enterBackup(ReasonMute, fmt.Sprintf(
			"%v is also owner, with priority %d, and does not receive this host's adverts",
			e.By, i.rivaled))
	}
}

// tried begins a trial by which the other owner is to hear that this one is back. It yields then;
// that it says no more is an answer too.
func (i *Instance) tried() {
	if i.unheeded {
		i.unsure, i.awaits = i.master, true
	}
}

// crossing says whether an advert may have been sent before the trial arrived.
func (i *Instance) crossing() bool { return i.awaits && i.now < i.trialAt.at-i.cfg.AdvertInt*3/4 }

// unanswered goes back to waiting, since the other owner goes on.
func (i *Instance) unanswered() {
	if i.awaits {
		i.awaits, i.wants = false, false
		i.armDown()
	}
}
