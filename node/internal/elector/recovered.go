package elector

import (
	"slices"

	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// leave removes what belongs to no instance any more. From another program that may have it it is
// not taken: then when that is gone.
func (e *Elector) leave(list ...event.Held) {
	if e.host.left = append(e.host.left, list...); e.otherDaemon.name != "" {
		return
	}
	var nobody netstate.Owner
	for _, h := range e.host.left {
		nobody.Inherit(h.Thing())
	}
	e.host.left = nil
	e.plan(netstate.Want{Owner: &nobody})
}

// inheritStatic takes over what the worker before this one held of the static lines.
func (e *Elector) inheritStatic() {
	for _, h := range e.recovered.Held {
		if h.Static {
			e.host.static.Inherit(h.Thing())
		}
	}
}

// inherit gives every instance what it held before a crash, and removes what belongs to none. It
// happens once, with the first configuration.
func (e *Elector) inherit() {
	var nobodys []event.Held
	for _, h := range e.recovered.Held {
		t := h.Thing()
		at := slices.IndexFunc(e.instances, func(i *instance) bool {
			return i.cfg.Interface.V == h.Interface && i.cfg.VRID.V == h.VRID && i.is6() == h.IPv6
		})
		if at >= 0 {
			e.instances[at].start.sequence, e.instances[at].start.owned = h.Sequence, h.Owned
		}
		switch {
		case h.Static: // inheritStatic had it
		case at >= 0 && (t.Kind() != netstate.Address || e.instances[at].dev(h.Address) == t.Dev):
			e.instances[at].host.state.Inherit(t)
			e.instances[at].start.inherited = true
		default: // nobody's, or it is on another interface now
			nobodys = append(nobodys, h)
		}
	}
	for _, i := range e.instances {
		if e.otherDaemon.name != "" && i.start.inherited && !i.started && !i.other.heard { // it may be the other program's; its next advert tells
			i.other.until = e.now + BesideGrace(i.cfg.AdvertInt.V)
		}
	}
	e.leave(nobodys...)
	e.recovered.Held = nil
}

// sequencesAhead is how many sequence numbers are noted in advance: to write a file for each advert
// would cost more than the advert.
const sequencesAhead = 4096

// noteSequence keeps the noted sequence number above the last one that was sent. The worker that is
// started after a crash begins there. With a lower one the backups would refuse its adverts as
// replays and take over.
func (i *instance) noteSequence(e *Elector) {
	last := i.m.Sequence()
	if left := i.start.sequence - last; left < sequencesAhead/2 || left > sequencesAhead {
		i.start.sequence = last + sequencesAhead
		e.emit(event.Remember{})
	}
}

// Held lists everything on the host that was added and that is to be removed one day.
func (e *Elector) Held() []event.Held {
	var all []event.Held
	for _, i := range e.instances {
		all = append(all, i.listHeld()...)
	}
	all = append(all, e.host.left...)
	for _, t := range e.host.static.Held() {
		all = append(all, event.Held{Interface: t.Dev, Static: true}.With(t))
	}
	return all
}

func (i *instance) listHeld() (all []event.Held) {
	own := event.Held{Instance: i.cfg.Name, VRID: i.cfg.VRID.V, Interface: i.cfg.Interface.V, IPv6: i.is6(),
		Sequence: i.start.sequence, Interval: i.cfg.AdvertInt.V}
	if i.m.State() == vrrp.Master {
		own.Owned = &event.Owned{Since: i.last.at, Reason: i.last.reason, Detail: i.last.detail}
	}
	for _, t := range i.host.state.Held() {
		all = append(all, own.With(t))
	}
	return all
}
