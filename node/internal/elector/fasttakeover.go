package elector

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// masters tracks changes of who is master, on which the pings and the reachability checks depend.
type masters struct {
	changes uint64 // see OwnerChanges
	checked uint64 // changes at the last checkReach
	pinged  uint64 // changes at the last pingMasters
	stale   bool   // the configuration or the members have changed since then
	told    event.WatchOwners
}

func (m *masters) invalidate() { m.stale, m.checked = true, 0 }

// timing returns the file's timing of the instance, except that an automatic fast takeover is off while a move would
// break connections on any director.
func (i *instance) timing(e *Elector) config.Timing {
	t := e.generations.Running.Timing(i.cfg)
	if !t.AutoFast() {
		return t
	}
	for _, m := range i.movesWith() {
		if why := e.unsynced[m.cfg.Name]; why != "" {
			return config.Timing{Auto: true, Why: why}
		}
		for _, n := range e.peers.Members {
			if n.Stances[m.cfg.Name].Unsynced {
				return config.Timing{Auto: true, Why: n.Name + " has NAT rules, or a program that listens on a VIP"}
			}
		}
	}
	return t
}

func (e *Elector) setUnsynced(ev event.Unsynced) {
	e.unsynced = ev.Why
	e.masters.invalidate()
	e.updateSettings()
	e.constrainAll()
}

// pingMasters tells the liveness prober which masters to ping, when that has changed.
func (e *Elector) pingMasters() {
	m := &e.masters
	if !e.can.Watch || m.pinged == m.changes && !m.stale {
		return
	}
	m.pinged, m.stale = m.changes, false
	var list []event.WatchedOwner
	for _, i := range e.instances {
		if w := i.pingTarget(); !slices.Contains(list, w) && i.decide(e, nil).PingMaster {
			list = append(list, w)
		}
	}
	others := e.referenceHosts(list)
	if !slices.Equal(list, m.told.List) || !slices.Equal(others, m.told.Bystanders) {
		m.told = event.WatchOwners{List: list, Bystanders: others, Clock: e.clock}
		e.emit(m.told)
	}
}

// maxReferenceHosts is the most reference hosts per interface, not counting the default gateway.
const maxReferenceHosts = 3

// referenceHosts returns reference hosts on the owners' segments: other directors first, then real
// servers.
func (e *Elector) referenceHosts(list []event.WatchedOwner) (out []event.Bystander) {
	for k, w := range list {
		if slices.ContainsFunc(list[:k], func(o event.WatchedOwner) bool { return o.Interface == w.Interface }) {
			continue
		}
		var hosts []netip.Addr
		for _, n := range e.peers.Members {
			addrs := append([]netip.Addr{n.Host}, n.Sources...)
			if at := slices.IndexFunc(addrs, e.links[w.Interface].onLink); at >= 0 && !peers.Sends(n, w.Host) {
				hosts = append(hosts, addrs[at])
			}
		}
		first := len(out)
		for _, addr := range append(hosts, e.generations.Running.SomeRealServers()...) {
			o := event.Bystander{Interface: w.Interface, Addr: addr}
			if len(out)-first < maxReferenceHosts && e.links[w.Interface].onLink(addr) && !slices.Contains(out, o) &&
				!slices.ContainsFunc(e.peers.Members, func(n event.Neighbour) bool { return peers.Sends(n, w.Host) && peers.Sends(n, addr) }) {
				out = append(out, o)
			}
		}
	}
	return out
}

// onLink reports whether an address belongs to another host in one of the interface's subnets.
func (l *link) onLink(a netip.Addr) bool {
	return !l.has(a) && slices.ContainsFunc(prefixes(l.Link), func(p netip.Prefix) bool { return p.Contains(a) })
}

func (i *instance) pingTarget() event.WatchedOwner {
	return event.WatchedOwner{Interface: i.cfg.Interface.V, Host: i.m.Master(),
		Patience: i.own.settings.DeadInterval, NeedsBystander: i.own.settings.Auto}
}

func (e *Elector) masterSilent(ev event.OwnerSilent) {
	for _, i := range e.instances {
		if i.pingTarget() == ev.WatchedOwner {
			i.react(e, peers.MasterSilent{Master: ev.Host, For: ev.For, Late: ev.Late})
		}
	}
}

// boost is the raised priority after an automatic fast takeover. It lasts until plain VRRP would have
// replaced the silent master too, and for boostSettle after that master's last advert.
type boost struct {
	from     netip.Addr // the silent master
	priority uint8
	until    time.Duration // 0 until this director has taken over
}

// boostSettle gives the cluster connections of a returning master time to recover.
const boostSettle = 5 * time.Second

func (b *boost) active() uint8 {
	if b.until == 0 {
		return 0
	}
	return b.priority
}

func (b *boost) deadline() time.Duration { return cmp.Or(b.until, never) }

// extend runs for each accepted advert.
func (b *boost) extend(now time.Duration, src netip.Addr) {
	if b.until > now && src == b.from {
		b.until = max(b.until, now+boostSettle)
	}
}

// updateBoost begins or ends the boost at a transition.
func (i *instance) updateBoost(e *Elector, t vrrp.Transition) {
	switch b := &i.own.boost; {
	case t.To == vrrp.Master && t.Reason == vrrp.ReasonMasterDown && t.Priority == b.priority:
		b.until = e.now + i.m.MasterDownInterval() + i.cfg.AdvertInt.V
	case b.until != 0:
		if t.To == vrrp.Fault && t.From == vrrp.Master {
			i.second.unnoticedBy = b.from
		}
		b.until = e.now
	default:
		*b = boost{}
	}
}

func (i *instance) endBoost(e *Elector) {
	if i.own.boost.deadline() <= e.now {
		i.own.boost = boost{}
		i.evaluate(e)
	}
}
