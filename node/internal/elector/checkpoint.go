package elector

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/node/internal/policy"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// leave removes what no longer belongs to any instance. While another daemon may use it, the removal
// waits.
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

// inheritStatic adopts the static addresses, routes and rules of the previous worker.
func (e *Elector) inheritStatic() {
	for _, h := range e.recovered.Held {
		if h.Static {
			e.host.static.Inherit(h.Thing())
		}
	}
}

// inherit gives each instance what it held before a crash, and removes the rest. It acts only at the first
// configuration.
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
		case h.Static: // see inheritStatic
		case at >= 0 && (t.Kind() != netstate.Address || e.instances[at].dev(h.Address) == t.Dev):
			e.instances[at].host.state.Inherit(t)
			e.instances[at].start.inherited = true
		default: // the instance is gone, or the address has moved to another interface
			nobodys = append(nobodys, h)
		}
	}
	for _, i := range e.instances {
		if e.otherDaemon.name != "" && i.start.inherited && !i.started && !i.other.heard { // the other daemon's next advert shows whether it is master
			i.other.until = e.now + BesideGrace(i.cfg.AdvertInt.V)
		}
	}
	e.leave(nobodys...)
	e.recovered.Held = nil
}

// sequencesAhead is how many AH sequence numbers a checkpoint reserves. A checkpoint per advert would cost
// more than the advert.
const sequencesAhead = 4096

// noteSequence keeps the checkpointed sequence number above the last one sent. A restarted worker begins
// there. With a lower one, the backups would reject its adverts as replays and take over.
func (i *instance) noteSequence(e *Elector) {
	last := i.m.Sequence()
	if left := i.start.sequence - last; left < sequencesAhead/2 || left > sequencesAhead {
		i.start.sequence = last + sequencesAhead
		e.emit(event.Remember{})
	}
}

// Held lists everything that was added to the host and will have to be removed.
func (e *Elector) Held() []event.Held {
	var all []event.Held
	for _, i := range e.instances {
		all = append(all, i.listHeld()...)
	}
	all = append(all, e.host.left...)
	for _, t := range e.host.static.Held() {
		all = append(all, heldWith(event.Held{Interface: t.Dev, Static: true}, t))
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
		all = append(all, heldWith(own, t))
	}
	return all
}

// startup is what an instance takes over from a previous worker, or from the instances that it replaces.
type startup struct {
	inherited   bool // the previous worker held something for it
	adopting    bool
	listening   bool // see adoption
	listenUntil time.Duration
	owned       *event.Owned  // the previous worker's tenure; nil if unknown
	signed      time.Duration // the checkpointed clock of signed adverts
	sequence    uint32        // the checkpointed AH sequence number, see noteSequence

	joinBy     time.Duration // the end of the wait for an advert, see keepalivedState
	unnotified bool          // it has left a notification to keepalived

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

// adoption decides it. After a short silence, or under a lease, no backup can have taken over. Otherwise the
// instance listens for a master-down interval, while the kernel keeps serving, and continues as
// MASTER if it hears nobody. Its track scripts were good before, so adoption does not wait for
// their first result.
func (i *instance) adoption(e *Elector) adoption {
	if i.started || !i.start.inherited || !i.stillOnHost(e) {
		return adoptNever
	}
	if i.start.listenUntil == 0 && (i.stillAwaited(e) || i.hasLease(e) && !i.rx.from.IsValid()) {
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
	if slices.ContainsFunc(i.movesWith(), func(m *instance) bool { return m != i && m.startsInFault(e) }) {
		return adoptNever // the sync group learns of a member's fault only when that member starts
	}
	return adoptNow
}

// startsInFault reports whether an instance that has not started yet is known to have a fault.
func (i *instance) startsInFault(e *Elector) bool {
	if i.started || !i.linksKnown(e) {
		return false
	}
	in := i.input(e)
	in.Tracks, in.GroupTracks = i.tracks(e), i.groupTracks(e)
	return len(i.currentFaults(e)) > 0 || len(policy.Decide(&in).Priority.Faults) > 0
}

// stillAwaited reports whether the backups are still waiting for the previous worker's next advert.
func (i *instance) stillAwaited(e *Elector) bool {
	r, interval := &e.recovered, i.cfg.AdvertInt.V
	// The last advert may be one interval older than the last sign of life, but not older than that before
	// the worker's deadline. A backup's skew time may be near zero.
	return e.now-r.Alive < i.m.MasterDownInterval()-interval ||
		r.Due <= r.Alive+interval && e.now-r.Due < i.m.MasterDownInterval()-i.m.SkewTime()-interval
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

// stillOnHost reports whether the previous worker held all VIPs and they are still there. An address
// that is on several interfaces is needed on one, because earlier releases added only the first.
func (i *instance) stillOnHost(e *Elector) bool {
	vips, there := i.vips(), map[netip.Addr]bool{}
	for _, v := range vips {
		if a := v.Prefix.Addr(); slices.ContainsFunc(i.host.state.Left(), i.thing(v).SameAs) {
			if there[a] = e.links[i.dev(v)].has(a); !there[a] {
				return false
			}
		}
	}
	return !slices.ContainsFunc(vips, func(v config.Address) bool { return !there[v.Prefix.Addr()] })
}

func (e *Elector) setClock(ev event.WallClock) {
	e.clock = ev.Unix - e.now
	for _, i := range e.instances {
		e.tellClock(i)
	}
}

// tellClock must be the first event of a new instance.
func (e *Elector) tellClock(i *instance) {
	ev := vrrp.SetClock{Unix: e.clock + e.now}
	if clock, ok := e.recovered.Signed[i.cfg.Name]; ok && i.start.signed == 0 {
		i.start.signed = clock
		ev.Signed = clock + e.now
	}
	i.m.Step(e.now, ev)
}

// noteSigned asks for a checkpoint when the clock of signed adverts has moved by a second.
func (i *instance) noteSigned(e *Elector) {
	if at := i.m.SignedClock(); at != 0 && (at-e.now-i.start.signed).Abs() >= time.Second {
		i.start.signed = at - e.now
		e.emit(event.Remember{})
	}
}

// Signed returns the clocks of signed adverts, for Recovered.
func (e *Elector) Signed() map[string]time.Duration {
	var all map[string]time.Duration
	for _, i := range e.instances {
		if i.start.signed != 0 {
			if all == nil {
				all = map[string]time.Duration{}
			}
			all[i.cfg.Name] = i.start.signed
		}
	}
	return all
}

// Backups returns the instances in BACKUP, for Recovered.
func (e *Elector) Backups() (names []string) {
	for _, i := range e.instances {
		if i.m.State() == vrrp.Backup {
			names = append(names, i.cfg.Name)
		}
	}
	return names
}

// Scripts returns the verdicts of the scripts, for Recovered.
func (e *Elector) Scripts() map[string]bool {
	all := map[string]bool{}
	for _, t := range e.trackers {
		if h := t.Health(); t.script != nil && (h == vrrp.HealthGood || h == vrrp.HealthBad) {
			all[t.script.Name] = h == vrrp.HealthGood
		}
	}
	return all
}

// verdictsLast is how long after a worker's last sign of life its scripts' verdicts are trusted.
const verdictsLast = 15 * time.Second

// resumesScripts reports whether the scripts continue where the previous worker left them. Starting again would
// move the VIP: init_fail would apply, a positive weight would be missing, and the first failure would count at once.
// Without VIPs, Recovered has verdicts only after an upgrade.
func (e *Elector) resumesScripts() bool {
	if len(e.recovered.Held) == 0 {
		return len(e.recovered.Scripts) > 0
	}
	return e.now-e.recovered.Alive < verdictsLast
}

// Moves counts the transitions of all instances and scripts. Backups and Scripts change only with it.
func (e *Elector) Moves() uint64 { return e.moves }

// staysBackup reports whether a starting instance was BACKUP before an upgrade. It is true only once.
func (i *instance) staysBackup(e *Elector) bool {
	at := slices.Index(e.recovered.Backups, i.cfg.Name)
	if at >= 0 {
		e.recovered.Backups[at] = ""
	}
	return at >= 0
}

func (e *Elector) setKeys(ev event.AdvertKeys) {
	e.keys = ev
	for _, i := range e.instances {
		i.step(e, admission.Keys(ev))
	}
}

// KeysStep returns the AdvertKeys.Number in use.
func (e *Elector) KeysStep() int64 { return e.keys.Number }

// heldWith returns h with an address, route or rule filled in. It is the inverse of Held.Thing.
func heldWith(h event.Held, t netstate.Thing) event.Held {
	h.Address, h.Route, h.Rule = t.Address, t.Route, t.Rule
	if t.Kind() == netstate.Address && t.Dev != cmp.Or(t.Address.Dev, h.Interface) {
		h.Dev = t.Dev
	}
	return h
}

// crashLoop is the period after repeated crashes of the vrrp worker.
type crashLoop struct {
	on           bool
	since, until time.Duration
}

func (e *Elector) beginCrashLoop(d time.Duration) {
	e.crashLoop = crashLoop{true, e.now, e.now + d}
	e.report(event.Entry{Event: event.EventVRRPProbation, Warn: true, Detail: fmt.Sprintf(
		"the vrrp worker crashed repeatedly, so this director will not preempt for %v", d)})
}

func (e *Elector) endCrashLoop() {
	e.causes.Timer(e.now)
	e.crashLoop.on = false
	e.constrainAll()
	e.report(event.Entry{Event: event.EventVRRPProbation, Detail: "the vrrp worker has stopped crashing, " +
		"so this director may preempt again"})
}
