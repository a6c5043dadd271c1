package elector

import (
	"slices"
	"strings"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/vrrp"
)

// An instance that starts beside a keepalived with the same virtual router joins it: it starts in keepalived's
// state, and leaves all notifications to keepalived. If the two disagree when keepalived ends, the instance
// notifies its own state then, so a wrong guess about keepalived cannot hide a takeover for good.

// runByKeepalived reports whether a keepalived on this host runs the instance's virtual router.
func (i *instance) runByKeepalived(e *Elector) bool {
	return e.otherDaemon.name != "" && e.otherDaemon.routers[i.key()]
}

// standsByWithKeepalived reports whether the instance is not MASTER, and a keepalived goes on with it after
// this daemon has stopped. If keepalived's configuration is unknown, that is assumed of a BACKUP.
func (i *instance) standsByWithKeepalived(e *Elector) bool {
	if len(e.otherDaemon.routers) == 0 {
		return i.m.State() == vrrp.Backup && strings.HasPrefix(e.otherDaemon.name, "keepalived")
	}
	return i.m.State() != vrrp.Master && i.runByKeepalived(e)
}

// notifyAfterKeepalived notifies the states that keepalived, which has just ended, did not share.
func (e *Elector) notifyAfterKeepalived() {
	differs := func(i *instance) bool {
		yielded := i.outranked() && e.now > i.other.until-BesideGrace(i.cfg.AdvertInt.V)/2
		wasMaster := i.other.heard && e.now-i.other.until < time.Second && !yielded
		return i.start.unnotified && (i.m.State() == vrrp.Master) != wasMaster
	}
	for _, i := range e.instances {
		if differs(i) {
			i.notify(e, i.m.State().String())
		}
	}
	for _, g := range e.groups {
		if slices.ContainsFunc(g.members, differs) {
			g.notify(e, g.g.State().String())
		}
	}
	for _, i := range e.instances {
		i.start.unnotified = false
	}
}

func (e *Elector) setKeepalivedRouters(list []*config.Instance) {
	e.otherDaemon.routers = map[vridKey]bool{}
	for _, c := range list {
		e.otherDaemon.routers[vridKey{c.Interface.V, uint8(c.VRID.V), admission.Is6(c)}] = true
	}
}

// keepalivedState is what a joining instance knows of keepalived.
type keepalivedState uint8

const (
	keepalivedUnknown keepalivedState = iota // its next advert is awaited
	keepalivedMaster
	keepalivedStandby // BACKUP or FAULT
)

// keepalivedState tells the state from the VIPs on the host. Without a VIP of its own, the instance waits for an
// advert. So does one with auth_type AH, which must continue keepalived's sequence numbers.
func (i *instance) keepalivedState(e *Elector) keepalivedState {
	telling := slices.DeleteFunc(slices.Clone(i.all), func(v config.Address) bool {
		return e.index.common[v.Prefix.Addr()]
	})
	holds := slices.ContainsFunc(telling, func(v config.Address) bool { return e.links[i.dev(v)].has(v.Prefix.Addr()) })
	switch {
	case i.otherIsMaster(e), holds && !i.socket().AH:
		return keepalivedMaster
	case len(telling) > 0 && !holds:
		return keepalivedStandby
	case i.start.joinBy == 0:
		i.start.joinBy = e.now + i.cfg.AdvertInt.V*3/2
		i.updateDue(e)
	}
	if e.now < i.start.joinBy {
		return keepalivedUnknown
	}
	return keepalivedStandby
}
