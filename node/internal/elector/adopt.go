package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// startup is what an instance takes over from a previous worker, or from the instances that it replaces.
type startup struct {
	inherited   bool // the previous worker held something for it
	adopting    bool
	listening   bool // see adoption
	listenUntil time.Duration
	owned       *event.Owned  // the previous worker's tenure; nil if unknown
	signed      time.Duration // the checkpointed clock of signed adverts
	sequence    uint32        // the checkpointed AH sequence number, see noteSequence

	inheritUntil time.Duration // until then it may start as MASTER, see succeeds
	succeeded    bool          // such an instance replaces this one, so it sends no priority 0
}

// adoption is what a restarted worker does with the VIPs that its predecessor left on the host.
type adoption uint8

const (
	adoptNever adoption = iota // start as BACKUP, which removes them
	adoptNow                   // continue as MASTER
	adoptLater                 // leave them in place and listen for a successor
)

// adoption decides it. After a short silence no backup can have taken over. After a long one the
// instance listens for a master-down interval, while the kernel keeps serving, and continues as
// MASTER if it hears nobody. Its track scripts were good before, so adoption does not wait for
// their first result.
func (i *instance) adoption(e *Elector) adoption {
	if i.started || !i.start.inherited || !i.stillOnHost(e) {
		return adoptNever
	}
	// The last advert may be one interval older than the last sign of life.
	if i.start.listenUntil == 0 && e.now-e.recovered.Alive < i.m.MasterDownInterval()-i.cfg.AdvertInt.V {
		return adoptNow
	}
	if e.otherDaemon.name != "" || slices.ContainsFunc(i.movesWith(), func(m *instance) bool { return m.givesUp(e) }) {
		return adoptNever
	}
	if i.start.listenUntil == 0 {
		i.start.listenUntil = e.now + i.m.MasterDownInterval()
	}
	if e.now < i.start.listenUntil {
		return adoptLater
	}
	return adoptNow
}

// resumes reports whether the instance is continuing as MASTER after so short a silence that nobody can
// have taken over. After a longer one a successor may have come and gone, so notify_master must run.
func (i *instance) resumes() bool { return i.start.adopting && i.start.listenUntil == 0 }

// listened is how long the instance has listened for a successor.
func (i *instance) listened(e *Elector) time.Duration {
	if i.start.listenUntil == 0 {
		return 0
	}
	return e.now - i.start.listenUntil + i.m.MasterDownInterval()
}

// movesWith returns the instance and the other members of its sync group.
func (i *instance) movesWith() []*instance {
	if i.group == nil {
		return []*instance{i}
	}
	return i.group.members
}

// givesUp reports whether the instance cannot continue as MASTER after a long silence.
func (i *instance) givesUp(e *Elector) bool {
	if i.started {
		return i.m.State() != vrrp.Master
	}
	return i.rx.from.IsValid() || i.start.owned == nil || i.leased() || i.linksKnown(e) && !i.stillOnHost(e)
}

// stillOnHost reports whether the previous worker held all VIPs and they are still there.
func (i *instance) stillOnHost(e *Elector) bool {
	return !slices.ContainsFunc(i.vips(), func(v config.Address) bool {
		onHost := func(p netip.Prefix) bool { return p.Addr() == v.Prefix.Addr() }
		return !slices.ContainsFunc(i.host.state.Left(), i.thing(v).SameAs) ||
			!slices.ContainsFunc(e.links[i.dev(v)].All(), onHost)
	})
}
