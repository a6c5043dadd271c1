package balancer

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

const (
	loweredPoll = 5 * time.Second // between readings while a weight is lowered, so that status notices its return
	// reclaimDelay puts the reading that looks for unnoticed edits behind the changes of a reload or an override.
	reclaimDelay         = 100 * time.Millisecond
	maxLoweredConditions = 5
)

// lowered keeps the weights that an administrator has lowered in the kernel. Each is an upper limit for the planned
// weight, so slow start and dynamic weights work below it. As under keepalived, a limit ends when its server fails or
// leaves the table. It also ends when the weight is reclaimed: by a reload, a new weight in the file, or an override.
type lowered struct {
	out         *outbox
	readTableBy func(time.Duration)

	limits   map[ipvs.Key][]limit
	changed  bool   // since the last save
	readings uint32 // of the kernel's table, so far
	reloaded uint32 // see reclaim
}

// limit is one lowered weight.
type limit struct {
	event.LoweredWeight
	reading uint32 // the one that found it
	since   time.Duration

	// As of the last plan:
	service string
	wanted  ipvs.Destination
	last    bool // the service has no server left that gets new clients
}

func (l limit) isFor(d ipvs.Destination) bool {
	return l.Server.Addr() == d.Addr && (l.Server.Port() == d.Port || d.Forward != ipvs.NAT)
}

// recover loads the previous worker's limits.
func (w *lowered) recover(list []event.LoweredWeight) {
	for _, l := range list {
		w.limits[l.Service] = append(w.limits[l.Service], limit{LoweredWeight: l, reading: 1, since: w.out.now})
	}
}

// reclaim returns the number of the next reading. The limits found up to that reading are to end, because
// it may find an edit that is older than this call.
func (w *lowered) reclaim() uint32 {
	w.readTableBy(w.out.now + reclaimDelay)
	return w.readings + 1
}

// accept decides whether a weight that differs from the planned one is left in place.
func (w *lowered) accept(key ipvs.Key, planned, found ipvs.Destination) bool {
	isFor := func(l limit) bool { return l.isFor(found) }
	if found.Weight > planned.Weight {
		return slices.ContainsFunc(w.limits[key], isFor) // see read
	}
	w.changed, w.limits[key] = true, append(slices.DeleteFunc(w.limits[key], isFor), limit{
		LoweredWeight: event.LoweredWeight{Service: key, Server: found.AddrPort(), Weight: found.Weight},
		reading:       w.readings + 1, since: w.out.now})
	return true
}

// read follows the weights that were raised again, and forgets the servers that t lacks.
func (w *lowered) read(t ipvs.Table) {
	if w.readings++; len(w.limits) == 0 {
		return
	}
	before := w.limits
	w.limits, w.changed = map[ipvs.Key][]limit{}, true
	for _, e := range t {
		for _, l := range before[e.Service.Key] {
			at := slices.IndexFunc(e.Destinations, l.isFor)
			if at < 0 {
				continue
			}
			if weight := e.Destinations[at].Weight; weight <= l.Weight || weight < l.wanted.Weight {
				l.Weight = weight
				w.limits[l.Service] = append(w.limits[l.Service], l)
			}
		}
	}
	w.readTableBy(w.out.now + loweredPoll)
}

// apply ends the limits of a service that are over, and applies the others to its desired entries.
func (w *lowered) apply(v *service, entries ipvs.Table) {
	if len(w.limits) == 0 && v.overridden == 0 {
		return
	}
	for _, r := range each(v.servers) {
		r.lowered = nil
	}
	for _, e := range each(entries) {
		var kept []limit
		for _, l := range w.limits[e.Service.Key] {
			at := slices.IndexFunc(e.Destinations, l.isFor)
			if at < 0 || w.isOver(l, v, e.Destinations[at]) {
				w.changed = true
				continue
			}
			if len(kept) == 0 {
				e.Destinations = slices.Clone(e.Destinations) // the entries of a group share them
			}
			l.service, l.wanted = v.name, e.Destinations[at]
			e.Destinations[at].Weight = min(l.wanted.Weight, l.Weight)
			if k := v.serverOf(l.wanted); k >= 0 {
				v.servers[k].lowered = new(l.Weight)
			}
			kept = append(kept, l)
		}
		if len(kept) == 0 {
			delete(w.limits, e.Service.Key)
			continue
		}
		kept[0].last = !slices.ContainsFunc(e.Destinations, func(d ipvs.Destination) bool { return d.Weight > 0 })
		w.limits[e.Service.Key] = kept
	}
	v.recount()
}

func (w *lowered) isOver(l limit, v *service, d ipvs.Destination) bool {
	k := v.serverOf(d)
	failed := k >= 0 && !v.pool.Up(k) && d.Weight == 0
	reclaimed := l.reading <= w.reloaded || k >= 0 && l.reading <= v.servers[k].reclaimed
	return failed || reclaimed
}

// serverOf returns the index of a destination's real server, or -1 for the sorry server.
func (v *service) serverOf(d ipvs.Destination) int {
	return slices.IndexFunc(v.servers, func(r server) bool { return r.is(d) })
}

func (w *lowered) sorted() (list []limit) {
	for _, key := range slices.SortedFunc(maps.Keys(w.limits), ipvs.Key.Compare) {
		list = append(list, w.limits[key]...)
	}
	return list
}

// save hands the limits to the next worker, if they may have changed.
func (w *lowered) save() {
	if !w.changed {
		return
	}
	var a event.LoweredWeights
	for _, l := range w.sorted() {
		a.List = append(a.List, l.LoweredWeight)
	}
	w.changed = false
	w.out.Emit(a)
}

// conditions names the first lowered weights, beginning with the services that refuse all new clients.
func (w *lowered) conditions() (out []event.Condition) {
	list := slices.DeleteFunc(w.sorted(), func(l limit) bool { return l.service == "" })
	slices.SortStableFunc(list, func(a, b limit) int { return trueFirst(a.last, b.last) })
	for _, l := range list[:min(len(list), maxLoweredConditions)] {
		l.wanted.Port = l.Server.Port()
		restore := ipvs.Op{Kind: ipvs.EditDestination, Service: ipvs.Service{Key: l.Service}, Destination: l.wanted}
		c := event.Condition{Kind: event.EventIPVSLowered, Subject: l.service, Case: vrrp.Case(l.Server.String()),
			Remark: !l.last, SinceAt: l.since,
			Text: fmt.Sprintf("the weight of %v was lowered to %d with ipvsadm", l.Server, l.Weight),
			Todo: fmt.Sprintf("to restore it, reload clusterd or run %v", restore)}
		if l.last {
			c.Text += ", and no other real server gets new clients"
		}
		out = append(out, c)
	}
	return out
}
