package flows

import (
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// A kernel that has a persistence template, and is told of it with another real server, keeps its
// own, and for longer (ip_vs_proc_conn). After a failover it would send the client there. So that
// template has to end first, for which a second is the least that can be said, and the kernel gets
// the other one when it has. What was rerouted while no Relay ran here is not known, and stays as it
// is.

// endTakes is after how long a template is gone that had a second left, also on a busy host.
const endTakes = 1500 * time.Millisecond

// reroute is a template that the kernel may have with another real server than the table.
type reroute struct {
	key   string
	entry connsync.Entry
	rev   int64         // up to which the kernel had everything else at the time
	seq   uint64        // the injection that ends it
	gone  time.Duration // when it has ended; 0: the kernel may not have been told yet
}

// reroutes has them in order. The kernel hears nothing else of these templates meanwhile: that would
// keep the old ones alive.
type reroutes struct {
	list []reroute
	told int // so many of the first ones have a seq
	keys map[string]bool
}

func (q *reroutes) has(e connsync.Entry) bool {
	if len(q.list) == 0 || !e.IsTemplate() {
		return false
	}
	var space keySpace
	return q.keys[string(appendKey(space[:0], e))]
}

func (q *reroutes) add(e connsync.Entry, rev int64) {
	if q.keys == nil {
		q.keys = map[string]bool{}
	}
	x := reroute{key: string(appendKey(nil, e)), entry: slices.Clone(e), rev: rev}
	x.entry.SetTimeout(1)
	q.keys[x.key] = true
	q.list = append(q.list, x)
}

// again begins anew with all: nobody knows what the kernel has been told.
func (q *reroutes) again() {
	q.told = 0
	for k := range q.list {
		q.list[k].gone = 0
	}
}

// injected notes when those are gone that the kernel has just been told of.
func (q *reroutes) injected(now time.Duration, seq uint64) {
	for k := q.told - 1; k >= 0 && q.list[k].gone == 0; k-- {
		if q.list[k].seq <= seq {
			q.list[k].gone = now + endTakes
		}
	}
}

// gone is when the first one has ended; false: nobody knows yet.
func (q *reroutes) gone() (at time.Duration, ok bool) {
	if q.told == 0 || q.list[0].gone == 0 {
		return 0, false
	}
	return q.list[0].gone, true
}

// due says that there is something to tell the kernel.
func (q *reroutes) due(now time.Duration) bool {
	at, ok := q.gone()
	return q.told < len(q.list) || ok && now >= at
}

// reroute has templates end, and gives the kernel what the table has by now in place of those that
// are gone.
func (r *Relay) reroute(i *Inject) {
	q := &r.sink.reroutes
	for ; q.told < len(q.list); q.told++ {
		if !i.add(q.list[q.told].entry) {
			return
		}
		q.list[q.told].seq = r.sink.seq + 1
	}
	for at, ok := q.gone(); ok && r.now >= at; at, ok = q.gone() {
		if e := r.t.latest(q.list[0].entry); e != nil && !i.add(e) {
			return
		}
		delete(q.keys, q.list[0].key)
		q.list[0] = reroute{}
		q.list = q.list[1:]
		q.told--
	}
	if len(q.list) == 0 {
		*q = reroutes{}
	}
}

// give adds a connection, or has its template end first. It reports false if there is no room.
func (r *Relay) give(i *Inject, e connsync.Entry, rerouted bool) bool {
	q := &r.sink.reroutes
	switch {
	case q.has(e): // it gets the latest when the old one is gone
	case rerouted && !e.IsTemplate():
		return i.replace(e)
	case rerouted && (r.find(virtual(e)) != nil || !r.Serves()):
		q.add(e, r.sink.done)
	default:
		return i.add(e)
	}
	return true
}

// replace adds a UDP flow that the kernel may have on another real server. Only an active entry replaces
// another; the second one corrects the counters.
func (i *Inject) replace(e connsync.Entry) bool { return i.add(e.Activated()) && i.add(e) }

// Serves says whether an address is here. Who has one may need the templates that belong to none.
func (r *Relay) Serves() bool {
	return slices.ContainsFunc(r.moving, func(a *address) bool { return a.here })
}

// isElsewhere says whether the table has a connection on another real server.
func (t *Table) isElsewhere(e connsync.Entry) bool {
	s := t.storeOf(e)
	place := s.find(e, s.hash(e))
	return place >= 0 && s.at(place).Server() != e.Server()
}
