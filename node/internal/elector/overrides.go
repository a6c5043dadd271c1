package elector

import (
	"net/netip"
	"slices"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/node/internal/policy"
	"quorate/vrrp"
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
	case !policy.EndsWithTenure(x):
		return
	case x.Kind() == event.OverrideForced:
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
		i.own.override, i.own.passed = d.Override, !d.CheckFails
		i.constrain(e, d)
	}
}

// groupTracks returns policy.Input.GroupTracks.
func (i *instance) groupTracks(e *Elector) (lines []vrrp.Tracked) {
	if i.group == nil || !i.group.cfg.TrackingWeights.V || len(e.overrides.active) == 0 {
		return nil
	}
	for _, m := range i.movesWith() {
		lines = append(lines, m.tracks(e)...)
	}
	return lines
}

// checkReach runs the reachability checks of masters. They wait while adverts may be unread.
func (e *Elector) checkReach(advertsRead bool) {
	if e.masters.checked != e.masters.changes {
		e.masters.checked = e.masters.changes
		var targets []peers.Target
		for _, i := range e.instances {
			if name := i.masterName(e); name != "" && e.can.Watch && i.decide(e, nil).CheckMaster {
				targets = append(targets, peers.Target{Name: name, Addr: i.m.Master(), Instance: i.cfg.Name,
					Interface: i.cfg.Interface.V, Priority: i.m.Priority()})
			}
		}
		e.peers.SetTargets(e.now, e.clock, targets, e.overrides.replaces)
	}
	for _, c := range e.peers.Contacts() {
		if !advertsRead || c.Deadline() > e.now {
			continue
		}
		if c.Recovered(e.now) && e.overrides.replaces(c.Name) {
			e.overrides.endForced(func(o event.VIPOrder) bool { return o.Relieves == c.Name })
			e.applyOverrides()
		}
		for _, i := range e.instances {
			if i.peers.Unreachable(e.now, c) && i.masterName(e) == c.Name && i.decide(e, peers.MasterUnreachable{}).Force {
				i.forceTakeover(e, c.Name)
			}
		}
		if e.peers.Probe(e.now, e.clock, c) {
			e.masters.checked = 0
		}
	}
}

func (i *instance) masterName(e *Elector) string {
	if !i.m.Master().IsValid() {
		return ""
	}
	return e.peers.Members.Name(i.m.Master())
}

// forceTakeover replaces an unreachable master by an override that lasts until it answers again.
func (i *instance) forceTakeover(e *Elector, master string) {
	o := event.VIPOrder{Instance: i.cfg.Name, Relieves: master}
	fails, above := false, 0
	for _, m := range i.movesWith() {
		d := m.decide(e, nil)
		o.Priority = max(o.Priority, d.Outbid)
		fails, above = fails || d.CheckFails, max(above, int(m.m.MasterPriority())+1)
	}
	if fails {
		o.WhileFailing = above
	}
	if o.Check() == nil {
		e.overrides.forced = append(e.overrides.forced, o)
		e.applyOverrides()
	}
}

// replacedMaster returns the source address of the unreachable master that the instance has replaced.
func (i *instance) replacedMaster(e *Elector) (a netip.Addr) {
	for _, c := range e.peers.Contacts() {
		if o := i.own.override; o != nil && c.Name == o.Relieves {
			a = c.Addr
		}
	}
	return a
}

// forcedTakeover is the condition for that. The remedy appears with the unreachable director.
func (i *instance) forcedTakeover(e *Elector) (c event.Condition, is bool) {
	o := i.own.override
	if o == nil || o.Kind() != event.OverrideForced || i.m.State() != vrrp.Master {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPCutOff, Subject: i.cfg.Name, Reported: true, SinceAt: i.last.at,
		Text: "this director took over because " + o.Relieves + " does not answer cluster requests or " +
			"pings, although it still sends adverts; the VIP moves back when " + o.Relieves + " responds again",
		Peer: i.replacedMaster(e).String()}, true
}

func (e *Elector) lossyPaths() (out []event.Condition) {
	for _, c := range e.peers.Contacts() {
		if since, is := c.Lossy(); is {
			out = append(out, event.Condition{Kind: event.EventLinkLoss, Subject: c.Name, SinceAt: since,
				Text: "high packet loss on the path to " + c.Name + "; client traffic may be affected too",
				Todo: "clusterctl doctor --all", Peer: c.Addr.String()})
		}
	}
	return out
}
