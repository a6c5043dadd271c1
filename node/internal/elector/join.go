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

// runByKeepalived reports whether a keepalived on this host runs the instance's virtual router, or has one of its
// VIPs.
func (i *instance) runByKeepalived(e *Elector) bool {
	shared := func(v config.Address) bool { return e.otherDaemon.vips[i.cfg.Scoped(v)] }
	return e.otherDaemon.name != "" && (e.otherDaemon.routers[i.key()] || slices.ContainsFunc(i.all, shared))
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
	d := &e.otherDaemon
	d.routers, d.vips = map[vridKey]bool{}, map[config.ScopedAddr]bool{}
	d.vmacs = VirtualInterfaces(&config.Config{Instances: list})
	for _, c := range list {
		d.routers[vridKey{c.Interface.V, uint8(c.VRID.V), admission.Is6(c)}] = true
		for _, v := range c.Addresses() {
			d.vips[c.Scoped(v)] = true
		}
	}
	e.releaseFollowers()
}

// releaseFollowers lets the instances that keepalived no longer runs take part in their elections.
func (e *Elector) releaseFollowers() {
	for _, i := range e.instances {
		if i.follow.on && !i.runByKeepalived(e) {
			i.follow = following{}
			i.evaluate(e)
			i.react(e, nil)
		}
	}
}

// awaitsAdvert reports whether a joining instance has yet to learn keepalived's state. If keepalived lacks the VIPs, it
// is not MASTER. Otherwise its next advert shows that, and how the two compare.
func (i *instance) awaitsAdvert(e *Elector) bool {
	if i.otherIsMaster(e) || len(i.tellingVIPs(e)) > 0 && !i.holdsTellingVIP(e) {
		return false
	}
	if i.start.joinBy == 0 {
		i.start.joinBy = e.now + i.cfg.AdvertInt.V*3/2
		i.updateDue(e)
	}
	return e.now < i.start.joinBy
}

// tellingVIPs returns the VIPs that no other instance has.
func (i *instance) tellingVIPs(e *Elector) []config.Address {
	return slices.DeleteFunc(slices.Clone(i.all), func(v config.Address) bool { return e.index.common[v.Prefix.Addr()] })
}

func (i *instance) holdsTellingVIP(e *Elector) bool {
	return slices.ContainsFunc(i.tellingVIPs(e), func(v config.Address) bool {
		return e.links[i.dev(v)].has(v.Prefix.Addr())
	})
}
