package elector

import (
	"slices"

	"quorate/node/internal/event"
	"quorate/node/internal/policy"
)

// overrides are the drains, failovers and forced takeovers of this director. The policy chooses among them.
type overrides struct {
	given   []event.VIPOrder // by operators
	expired []event.VIPOrder // the failovers among them whose VIPs this director has since lost
	forced  []event.VIPOrder // see forceTakeover
	active  []event.VIPOrder // all that have not expired; instances point into it
	changed bool             // since the last applyOverrides
}

func (o *overrides) set(given []event.VIPOrder) {
	o.given = given
	o.expired = slices.DeleteFunc(o.expired, func(x event.VIPOrder) bool { return !slices.ContainsFunc(given, x.Same) })
}

func (o *overrides) update() {
	o.active = slices.DeleteFunc(slices.Concat(o.given, o.forced),
		func(x event.VIPOrder) bool { return slices.ContainsFunc(o.expired, x.Same) })
}

// expire ends a failover or a forced takeover, so that it does not take the VIPs a second time.
func (o *overrides) expire(x *event.VIPOrder) {
	switch {
	case x == nil || x.Drains():
		return
	case x.Relieves != "":
		o.endForced(x.Same)
	case !slices.ContainsFunc(o.expired, x.Same):
		o.expired = append(o.expired, *x)
	}
	o.changed = true
	o.update()
}

func (o *overrides) endForced(which func(event.VIPOrder) bool) {
	o.forced = slices.DeleteFunc(o.forced, which)
}

// replaces reports whether a forced takeover from the named director is in force.
func (o *overrides) replaces(name string) bool {
	return slices.ContainsFunc(o.forced, func(x event.VIPOrder) bool { return x.Relieves == name })
}

// applyOverrides puts in force what the policy chooses. All priorities change first, so that no advert
// of a sync group has the old one.
func (e *Elector) applyOverrides() {
	e.overrides.changed = false
	e.overrides.update()
	changed := slices.DeleteFunc(slices.Clone(e.instances),
		func(i *instance) bool { return i.decide(e, nil).Override == i.own.override })
	if len(changed) > 0 {
		e.evaluate()
	}
	for _, i := range changed {
		in := i.input(e)
		in.Commit = true
		d := policy.Decide(&in)
		i.own.override = d.Override
		i.constrain(e, d)
	}
}
