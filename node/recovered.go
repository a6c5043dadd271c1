package node

import (
	"cmp"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// Recovered reports, before the first Configure, what the previous worker held. An instance that was
// MASTER continues as MASTER unless another router has taken over; everything else is removed.
type Recovered struct {
	Alive time.Duration // instant at which it was last known to work
	Held  []Held
	// Unfinished are the instances and groups, as Notify.Subject names them, whose notify scripts
	// had not ended when it died: they died with it. An instance that goes on as MASTER runs them
	// again; without that nobody would ever have been told.
	Unfinished []string
	// Signed has for each instance whose adverts the cluster signs the clock by which that was done
	// last, less the machine's: what was recorded before is not to count after a restart.
	Signed map[string]time.Duration
}

// Probation tells, before the first Configure, that workers before this one crashed one after the
// other. Until this one has lived for a while it takes no address from another owner: it would lose
// it at once, again and again.
type Probation struct{ For time.Duration }

func (Probation) event() {}

func (e *Elector) endProbation() {
	e.timer(e.now)
	e.onProbation = false
	e.restrain()
	e.report(Entry{Event: EventVRRPProbation, Detail: "no recent crashes: preemption is allowed again"})
}

// Held is something on the host that was added: an address, a route or a rule.
type Held struct {
	Instance  string `json:"instance"`
	VRID      int    `json:"vrid"`
	Interface string `json:"interface"` // of the instance
	// of the instance: one virtual_router_id may have an instance in each family
	IPv6    bool           `json:"ipv6,omitempty"`
	Address config.Address `json:"address"`
	// virtual interface the address is on; empty: as the address says
	Dev   string        `json:"dev,omitempty"`
	Route *config.Route `json:"route,omitempty"` // then Address is nothing
	Rule  *config.Rule  `json:"rule,omitempty"`  // then neither is
	// no instance's: of static_ipaddress, static_routes or static_rules
	Static bool `json:"static,omitempty"`
	// Owned is since when and why the instance has been owner; a worker that goes on as such has
	// moved nothing.
	Owned *Owned `json:"owned,omitempty"`
	// Sequence is above every number that the instance has sent with auth_type AH.
	Sequence uint32 `json:"sequence,omitempty"`
	// Interval is that of the instance's adverts.
	Interval time.Duration `json:"interval,omitempty"`
}

// Owned is a takeover as status shows it.
type Owned struct {
	Since  time.Duration `json:"since"` // instant
	Reason string        `json:"reason"`
	Detail string        `json:"detail"`
}

// Thing is what was added.
func (h Held) Thing() netstate.Thing {
	return netstate.Thing{Dev: cmp.Or(h.Dev, h.Address.Dev, h.Interface), Address: h.Address, Route: h.Route,
		Rule: h.Rule}
}

// with notes a thing for the same instance.
func (h Held) with(t netstate.Thing) Held {
	h.Address, h.Route, h.Rule = t.Address, t.Route, t.Rule
	if t.Kind() == netstate.Address && t.Dev != cmp.Or(t.Address.Dev, h.Interface) {
		h.Dev = t.Dev
	}
	return h
}

// leave removes what belongs to no instance any more. From another program that may have it it is
// not taken: then when that is gone.
func (e *Elector) leave(list ...Held) {
	if e.left = append(e.left, list...); e.shared != "" {
		return
	}
	var nobody netstate.Owner
	for _, h := range e.left {
		nobody.Inherit(h.Thing())
	}
	e.left = nil
	e.plan(netstate.Want{Owner: &nobody})
}

// inheritStatic takes over what the worker before this one held of the static lines.
func (e *Elector) inheritStatic() {
	for _, h := range e.recovered.Held {
		if h.Static {
			e.static.Inherit(h.Thing())
		}
	}
}

// inherit gives every instance what it held before a crash, and removes what belongs to none. It
// happens once, with the first configuration.
func (e *Elector) inherit() {
	var nobodys []Held
	for _, h := range e.recovered.Held {
		t := h.Thing()
		at := slices.IndexFunc(e.instances, func(i *instance) bool {
			return i.cfg.Interface.V == h.Interface && i.cfg.VRID.V == h.VRID && i.is6() == h.IPv6
		})
		if at >= 0 {
			e.instances[at].sequences, e.instances[at].owned = h.Sequence, h.Owned
		}
		switch {
		case h.Static: // inheritStatic had it
		case at >= 0 && (t.Kind() != netstate.Address || e.instances[at].dev(h.Address) == t.Dev):
			e.instances[at].host.Inherit(t)
			e.instances[at].inherited = true
		default: // nobody's, or it is on another interface now
			nobodys = append(nobodys, h)
		}
	}
	for _, i := range e.instances {
		if e.shared != "" && i.inherited && !i.started && !i.other.heard { // it may be the other program's; its next advert tells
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
	if left := i.sequences - last; left < sequencesAhead/2 || left > sequencesAhead {
		i.sequences = last + sequencesAhead
		e.emit(Remember{})
	}
}

// Held lists everything on the host that was added and that is to be removed one day.
func (e *Elector) Held() []Held {
	var all []Held
	for _, i := range e.instances {
		all = append(all, i.listHeld()...)
	}
	all = append(all, e.left...)
	for _, t := range e.static.Held() {
		all = append(all, Held{Interface: t.Dev, Static: true}.with(t))
	}
	return all
}

func (i *instance) listHeld() (all []Held) {
	own := Held{Instance: i.cfg.Name, VRID: i.cfg.VRID.V, Interface: i.cfg.Interface.V, IPv6: i.is6(),
		Sequence: i.sequences, Interval: i.cfg.AdvertInt.V}
	if i.m.State() == vrrp.Master {
		own.Owned = &Owned{i.changed, i.reason, i.detail}
	}
	for _, t := range i.host.Held() {
		all = append(all, own.with(t))
	}
	return all
}
