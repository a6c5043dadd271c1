package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// watchList is what the Lookout was last told.
type watchList struct {
	list   []event.WatchedOwner
	others []event.Bystander
	at     uint64 // Elector.owners then
	anew   bool   // the configuration or the members have changed
}

// watchOwners tells the Lookout which owners to probe, when that has changed.
func (e *Elector) watchOwners() {
	if !e.can.Watch || e.watch.at == e.owners && !e.watch.anew {
		return
	}
	e.watch.at, e.watch.anew = e.owners, false
	var list []event.WatchedOwner
	for _, i := range e.instances {
		if w, ok := i.watchable(e); ok && !slices.Contains(list, w) {
			list = append(list, w)
		}
	}
	others := e.bystanders(list)
	if !slices.Equal(list, e.watch.list) || !slices.Equal(others, e.watch.others) {
		e.watch.list, e.watch.others = list, others
		e.emit(event.WatchOwners{List: list, Bystanders: others, Clock: e.clock})
	}
}

// maxBystanders is the most reference hosts per interface, not counting the default gateway.
const maxBystanders = 3

// bystanders returns reference hosts on the owners' segments: other directors first, then real
// servers.
func (e *Elector) bystanders(list []event.WatchedOwner) (out []event.Bystander) {
	for k, w := range list {
		if slices.ContainsFunc(list[:k], func(o event.WatchedOwner) bool { return o.Interface == w.Interface }) {
			continue
		}
		var hosts []netip.Addr
		for _, n := range e.neighbours {
			addrs := append([]netip.Addr{n.Host}, n.Sources...)
			if at := slices.IndexFunc(addrs, e.links[w.Interface].onLink); at >= 0 && !n.Sends(w.Host) {
				hosts = append(hosts, addrs[at])
			}
		}
		first := len(out)
		for _, addr := range append(hosts, e.running.SomeRealServers()...) {
			o := event.Bystander{Interface: w.Interface, Addr: addr}
			if len(out)-first < maxBystanders && e.links[w.Interface].onLink(addr) && !slices.Contains(out, o) &&
				!slices.ContainsFunc(e.neighbours, func(n event.Neighbour) bool { return n.Sends(w.Host) && n.Sends(addr) }) {
				out = append(out, o)
			}
		}
	}
	return out
}

// onLink reports whether an address belongs to another host in one of the interface's subnets.
func (l *link) onLink(a netip.Addr) bool {
	_, own := l.seen[a]
	return !own && slices.ContainsFunc(l.All(), func(p netip.Prefix) bool { return p.Contains(a) })
}

// deadInterval is how soon the instance replaces a silent host. 0: missed adverts alone decide.
func (i *instance) deadInterval(e *Elector) time.Duration {
	if !e.can.Watch || len(e.neighbours) == 0 {
		return 0
	}
	return i.timing.DeadInterval
}

// watchable returns the owner that a backup with fast takeover has to probe.
func (i *instance) watchable(e *Elector) (w event.WatchedOwner, ok bool) {
	owner := i.m.Master()
	if i.m.State() != vrrp.Backup || !owner.IsValid() || i.deadInterval(e) == 0 || i.hasForeignPeer(e) {
		return w, false
	}
	return event.WatchedOwner{Interface: i.cfg.Interface.V, Host: owner, Patience: i.deadInterval(e),
		NeedsBystander: i.timing.Auto}, true
}

// hasForeignPeer reports whether a unicast peer is not a director. That peer may have a better
// priority, and waits for missed adverts.
func (i *instance) hasForeignPeer(e *Elector) bool {
	return slices.ContainsFunc(i.cfg.UnicastPeers,
		func(p config.Peer) bool { return p.Addr != i.source && e.member(p.Addr) == "" })
}

// ownerSilent shortens the wait of the instances that follow a silent owner. It does nothing while a
// push is staged, because the instance may already have another owner.
func (e *Elector) ownerSilent(ev event.OwnerSilent) {
	if e.staged != nil {
		return
	}
	for _, i := range e.instances {
		if i.timing.Auto && e.catchUp.on && ev.For > 0 {
			continue // this host lacks connections, so a move is not harmless
		}
		if w, ok := i.watchable(e); ok && w == ev.WatchedOwner {
			i.step(e, vrrp.Constrain{Limits: i.m.Limits(), Directive: vrrp.ShortenTimer{Master: w.Host, For: ev.For, Skew: ev.Patience * 2 / 5, Priority: i.prepareHold()}})
		}
	}
}
