package elector

import (
	"net/netip"

	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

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
	for _, m := range i.movesWith() {
		o.Priority = max(o.Priority, m.decide(e, nil).Outbid)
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
	if o == nil || o.Relieves == "" || i.m.State() != vrrp.Master {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPCutOff, Subject: i.cfg.Name, Reported: true, SinceAt: i.last.at,
		Text: o.Relieves + " sends adverts but does not respond to peers or ping, so this director " +
			"took over; the VIP moves back when it responds again",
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
