package elector

import (
	"slices"
	"time"

	"quorate/vrrp"
)

// follows returns the "primary" script that must pass for the instance, or its sync group, to be MASTER, or "".
func (i *instance) follows() string {
	for _, m := range i.movesWith() {
		if at := slices.IndexFunc(m.own.tracks,
			func(l vrrp.Tracked) bool { return l.Config().Role && l.Weight == 0 && !l.Reverse }); at >= 0 {
			return m.own.tracks[at].Config().Name
		}
	}
	return ""
}

// followsScript reports whether the instance, or its sync group, may be MASTER only while a "primary" script passes.
func (i *instance) followsScript(e *Elector, t *tracker) bool {
	required := func(l vrrp.Tracked) bool { return l.Tracker == t.Tracker && l.Weight == 0 && !l.Reverse }
	return t.script.Primary.V &&
		slices.ContainsFunc(i.movesWith(), func(m *instance) bool { return slices.ContainsFunc(m.tracks(e), required) })
}

// standby returns the "primary" script that keeps the instance, or its sync group, in FAULT. It returns "" if
// the instance also has a real fault.
func (i *instance) standby() string {
	if len(i.faults) > len(i.roles) {
		return ""
	}
	for _, m := range i.movesWith() {
		if len(m.roles) > 0 {
			return m.roles[0]
		}
	}
	return ""
}

// standsBy reports whether only "primary" scripts keep the group in FAULT.
func (g *group) standsBy() bool {
	return !slices.ContainsFunc(g.members, func(i *instance) bool { return i.standby() == "" })
}

// minSilence keeps a short stall of this host from looking like the silence of a router with fast adverts.
const minSilence = 2 * time.Second

// standsByFor reports whether a router advertises the VRID of an instance in FAULT, such as one that stands by.
func (e *Elector) standsByFor(r *routerRow) bool {
	i := e.index.byVRID[r.vridKey]
	return i != nil && i.m.State() == vrrp.Fault
}

// fellSilent reports whether a router that an instance stands by for has been silent for longer than any backup
// would wait. That is unknown if a firewall keeps its adverts from the instance, because the monitor reports
// only every HeardEvery.
func (e *Elector) fellSilent(r *routerRow, now time.Duration) bool {
	limit := max(4*r.Interval, minSilence)
	return r.known && now-max(r.last, r.received) > limit && r.last-r.received < limit && e.standsByFor(r)
}

// StandbyOwners identifies the routers that instances stand by for, except those that fell silent. Such an
// instance has no timer, so the driver polls this to know when the Census is out of date. Equal results mean
// no change.
func (e *Elector) StandbyOwners(now time.Duration) (list []string) {
	for _, r := range e.routers.rows {
		if e.standsByFor(r) && !e.fellSilent(r, now) {
			list = append(list, e.index.byVRID[r.vridKey].cfg.Name+" "+r.src.String())
		}
	}
	return list
}
