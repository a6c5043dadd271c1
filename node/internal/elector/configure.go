package elector

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"quorate/config"
	"quorate/node/internal/admission"
	"quorate/node/internal/event"
	"quorate/node/netstate"
	"quorate/vrrp"
)

// configure applies a configuration. Like keepalived at a reload, it matches instances by interface and
// VRID, so a renamed instance keeps its state. In a cluster an instance also keeps its state when its
// VRID changes, because the other members accept both.
func (e *Elector) configure(c event.Configure) {
	clustered := c.Generation > 0 && e.generations.Number > 0
	reloads, firstAction := len(e.instances) > 0, len(e.out)
	e.generations.Switch(c)
	e.idle = c.None
	e.configureTrackers(c.Config)

	e.inheritStatic()
	e.configureStatic(c.Config)
	e.fenceChanged()
	e.masters.invalidate()
	names, vmacs := keepVMACs(c.Config, slices.Concat(e.host.vmacs, e.recovered.VMACs))
	e.recovered.VMACs = nil
	removed := e.configureInstances(c.Config, names, clustered)
	e.configureGroups(c.Config)
	e.updateSettings()
	e.sync.pending = e.sync.pending && e.syncWait() > 0
	e.constrainAll()
	e.inherit()
	e.refuseInherited()
	for _, i := range removed {
		i.remove(e)
	}
	e.fenceChanged()
	e.configureVMACs(e.withKeepalivedsVMACs(vmacs))
	e.configureSyncDaemons(c.Config)
	e.configureLinks(c.Config)
	e.applyOverrides()
	e.evaluate()
	if reloads && c.Config.Global.FifoStatesOnReload.V {
		e.repeatStates(e.out[firstAction:])
	}
	e.report(event.Entry{Event: event.EventConfigApplied, Generation: c.Generation,
		Detail: fmt.Sprintf("%s: %s, %s", c, event.Plural(len(e.instances), "VRRP instance"),
			e.trackersText())})
}

// configureInstances replaces the list of instances, and returns those that are no longer in it.
func (e *Elector) configureInstances(c *config.Config, names map[*config.Instance]vmacNames, clustered bool) []*instance {
	groups := trackedStatic(c)
	var next []*instance
	kept := map[*instance]*config.Instance{}
	for _, ci := range c.Instances {
		i := e.predecessor(ci, c, clustered)
		if i != nil && kept[i] == nil && i.names.equal(names[ci]) && !i.mustJoinAgain(e, ci, &c.Global) {
			kept[i] = ci
			if was := i.cfg.Name; was != ci.Name {
				e.report(event.Entry{Event: event.EventConfigRenamed, Instance: ci.Name,
					Detail: was + " -> " + ci.Name, Facts: event.Facts{Name: was}})
			}
		} else {
			i = e.newInstance(ci, &c.Global, names[ci], groups[ci.Name])
			if clustered && i.succeeds(e.instances) {
				i.start.inheritUntil = e.now + i.m.MasterDownInterval() - ci.AdvertInt.V
			}
		}
		next = append(next, i)
	}
	old := slices.DeleteFunc(e.instances, func(i *instance) bool { return kept[i] != nil })
	e.instances = next
	for _, i := range old {
		i.at = -1
	}
	e.reindex()
	e.generations.Prune(e.peers.Members)
	for _, i := range next {
		if ci := kept[i]; ci != nil {
			i.static = groups[ci.Name]
			i.reconfigure(e, ci, &c.Global)
		} else {
			i.updateDialects(e, i.cfg, i.global)
		}
	}
	e.reindex() // now with the new addresses
	return old
}

// remove stops an instance that has left the configuration.
func (i *instance) remove(e *Elector) {
	state := "FAULT" // keepalived: a deleted instance notifies FAULT unless it has notify_deleted
	if i.cfg.NotifyDeleted != nil {
		state = "DELETED"
	}
	i.start.succeeded = slices.ContainsFunc(e.instances, func(n *instance) bool { return n.start.inheritUntil > 0 && n.shares(i) })
	i.stop(e, state)
	i.peers.Close()
	if i.hasLeftovers() {
		e.leave(i.listHeld()...)
	}
	e.clearStale(i, nil, false)
	e.leaseFence.leaves(i, i.all, nil)
}

// configureLinks watches the interfaces that the configuration needs, and forgets the others.
func (e *Elector) configureLinks(c *config.Config) {
	wanted := map[string]bool{}
	for _, t := range e.host.static.Wanted() {
		if t.Kind() == netstate.Address {
			wanted[t.Dev] = true
		}
	}
	for _, i := range e.instances {
		for _, name := range i.watched {
			wanted[name] = true
		}
	}
	for _, g := range e.groups {
		for _, t := range g.cfg.TrackIfaces {
			wanted[t.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		e.watch(name)
		for _, master := range e.links[name].Masters {
			wanted[master] = true
		}
	}
	e.delayed = nil
	for _, name := range slices.Sorted(maps.Keys(e.links)) {
		l := e.links[name]
		e.delays(l, c.Global.LinkDelays)
		e.listen(l)
		if !wanted[name] {
			delete(e.links, name)
		}
	}
}

// predecessor returns the instance that continues as a block of the next configuration, or nil.
func (e *Elector) predecessor(c *config.Instance, next *config.Config, clustered bool) *instance {
	at := slices.IndexFunc(e.instances, func(i *instance) bool { return i.matches(c) })
	if clustered {
		were := make([]*config.Instance, len(e.instances))
		for k, i := range e.instances {
			were[k] = i.cfg
		}
		at = admission.Counterpart(c, next.Instances, were)
	}
	if at < 0 {
		return nil
	}
	return e.instances[at]
}

// succeeds reports whether this host was master of all instances that had a VIP of this new one. It then
// starts as MASTER, so that moving a VIP to another instance or interface causes no election.
func (i *instance) succeeds(before []*instance) (is bool) {
	for _, o := range before {
		if i.shares(o) {
			if is = o.m.State() == vrrp.Master; !is {
				return false
			}
			i.start.sequence = max(i.start.sequence, o.m.Sequence()) // for auth_type AH
		}
	}
	return is
}

func (i *instance) shares(o *instance) bool {
	return slices.ContainsFunc(i.all, func(v config.Address) bool { return o.hasVIP(i.cfg.Scoped(v)) })
}

func (i *instance) hasVIP(a config.ScopedAddr) bool {
	return slices.ContainsFunc(i.all, func(v config.Address) bool { return i.cfg.Scoped(v) == a })
}

// reconfigure keeps the state. The previous VIP list stays accepted until the next change, because other
// members switch a moment later.
func (i *instance) reconfigure(e *Elector, c *config.Instance, g *config.Global) {
	prev, next := admission.RouterConfig(i.cfg, i.global), admission.RouterConfig(c, g)
	same := reflect.DeepEqual(prev, next)
	if c.LacksPeers() && i.started && len(i.faults) == 0 { // first, so that no advert goes out by multicast
		i.faults = []vrrp.FaultCause{noPeerFault()}
		i.step(e, vrrp.SetFaults{Faults: i.faults})
	}
	e.clearStale(i, c, same)
	if !i.started && e.otherDaemon.name == "" {
		known := func(t netstate.Thing) bool { return slices.ContainsFunc(i.host.state.Left(), t.SameAs) }
		i.host.state.Inherit(slices.DeleteFunc(i.things(i.all), known)...)
	}
	if !slices.Equal(prev.Addrs, next.Addrs) {
		i.formats.Previous = prev.Addrs
	}
	i.updateDialects(e, c, g)
	had := i.all
	i.setConfig(c, g)
	e.leaseFence.leaves(i, had, i.all)
	i.updateMembers(e)
	i.formats.Staged = nil
	i.findOwn(e)
	next.AltAddrs = i.formats.Alternates()
	held, was := i.added(), i.m.State()
	defer func() {
		if was == vrrp.Master && i.m.State() == vrrp.Master && slices.Equal(prev.Addrs, next.Addrs) { // otherwise vrrp announces all VIPs
			i.announceNew(e, held)
		}
	}()
	if same {
		if i.m.State() == vrrp.Master {
			i.acquire(e) // labels and excluded addresses are not protocol settings
		}
		return
	}
	i.step(e, vrrp.Reconfigure{Config: next, Keep: e.generations.Number > 0})
}
