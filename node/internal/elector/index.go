package elector

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/peers"
	"quorate/vrrp"
)

// vridKey identifies a virtual router on this host.
type vridKey struct {
	iface string
	vrid  uint8
	v6    bool
}

// index is derived from the list of instances. It keeps the cost of an advert independent of their number.
type index struct {
	due         []time.Duration // the deadline of each instance
	firstDue    time.Duration   // no deadline in due is earlier
	byName      map[string]*instance
	byView      map[*peers.Instance]*instance
	byVRID      map[vridKey]*instance
	byOtherVRID map[vridKey][]*instance // the VRIDs that instances have in other generations
	vips        map[netip.Addr]bool     // all VIPs, held or not
	common      map[netip.Addr]bool     // the VIPs of several instances
}

func (e *Elector) reindex() {
	e.index = index{due: make([]time.Duration, len(e.instances)), byName: map[string]*instance{},
		byView: map[*peers.Instance]*instance{}, byVRID: map[vridKey]*instance{},
		byOtherVRID: map[vridKey][]*instance{}, vips: map[netip.Addr]bool{}, common: map[netip.Addr]bool{}}
	x := &e.index
	first := map[netip.Addr]*instance{}
	for k, i := range e.instances {
		i.at = k
		i.updateDue(e)
		key := i.key()
		x.byName[i.cfg.Name], x.byView[i.peers], x.byVRID[key] = i, i, cmp.Or(x.byVRID[key], i)
		for _, d := range i.formats.Others() {
			if other := (vridKey{key.iface, d.VRID, key.v6}); other != key && !slices.Contains(x.byOtherVRID[other], i) {
				x.byOtherVRID[other] = append(x.byOtherVRID[other], i)
			}
		}
		for _, v := range i.all {
			a := v.Prefix.Addr()
			if o := first[a]; o != nil && o != i {
				x.common[a] = true
			}
			first[a] = i
		}
		for _, v := range slices.Concat(i.all, addresses(i.host.state.Wanted())) {
			x.vips[v.Prefix.Addr()] = true
		}
	}
}

// updateDue records the instance's deadline, and counts a change of its master.
func (i *instance) updateDue(e *Elector) {
	if now := (knownOwner{i.owner(), i.other.heard}); now != i.known {
		if i.m.State() == vrrp.Backup {
			i.second.replaced = i.m.Master()
		}
		i.known = now
		e.masters.changes++
	}
	if i.at < 0 {
		return
	}
	due := min(i.host.extraAt, i.peers.Deadline(e.now), i.audit.due, i.host.sweepAt, i.own.boost.deadline())
	if at, ok := i.m.Deadline(); ok {
		due = min(due, at)
	}
	if i.other.until > e.now && i.hasLeftovers() {
		due = min(due, i.other.until)
	}
	if i.start.inheritUntil > e.now && !i.started {
		due = min(due, i.start.inheritUntil)
	}
	if i.start.listening {
		due = min(due, i.start.listenUntil)
	}
	e.index.due[i.at], e.index.firstDue = due, min(e.index.firstDue, due)
}
