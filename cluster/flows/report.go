package flows

import (
	"cmp"
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// heard sorts what the kernel says.
func (r *Relay) heard(h Heard) {
	if h.Marker != 0 || h.Count > 0 && !h.Scanned {
		r.kernelReported()
	}
	m := connsync.Entries(h.Entries, h.Count)
	for e := m.Next(); e != nil; e = m.Next() {
		switch e, ok := e.Clean(); {
		case !ok || h.Scanned && !r.discovers(e):
		case r.active.has(e):
			r.reportActive(e, h)
		default:
			r.report(e, h.Age, h.Scanned)
		}
	}
	if m.Err() != nil {
		r.drops.Garbled++
	}
	r.endScan(h)
	r.marked(h.Marker)
}

// addressOf returns the address in whose queue a connection waits.
func (r *Relay) addressOf(e connsync.Entry) *address {
	return cmp.Or(r.find(virtual(e)), r.rest)
}

// report queues one connection for the other directors, unless they do not need it.
func (r *Relay) report(e connsync.Entry, age time.Duration, scanned bool) {
	a, row := r.addressOf(e), r.t.row(e)
	known, equal := row != nil, row != nil && alike(row, e)
	covered := equal && (a.mine || !a.here) && r.covers(row, e) // another owner's own entry has no margin
	if !a.here && r.now-a.since > LastWords {
		if !covered {
			r.hold(e, age, known)
		}
		return
	}
	var space keySpace
	key := appendKey(space[:0], e)
	peeked := scanned && a.peeking
	if !peeked {
		r.listen(key)
	}
	waits, asked := a.items[string(key)], r.asked.index()[string(key)] != nil
	// nobody else has heard of it
	unheard := !known && !asked && r.sink.began && (waits == nil || !waits.tried)
	c := fresh
	switch {
	case covered && waits == nil && !asked:
		return
	case e.Over() && unheard: // it came and went, and nobody else needs to know
		if waits != nil {
			a.drop(waits)
		}
		return
	case e.Closes() && !unheard:
		c = closing
	case equal:
		c = refresh
	case unheard && (e.Closes() || e.Protocol() == protocolUDP):
		if c = brief; waits != nil { // as an open one, maybe
			a.drop(waits)
		}
	}
	if waits != nil || r.room(a, c) {
		a.put(key, e, c, r.now-age).peeked = peeked
	}
}

// room makes room for one more, and reports whether it did.
func (r *Relay) room(a *address, c class) bool {
	n := r.all.total()
	if n < maxQueued || c == closing && n < maxClosed {
		return true
	}
	for drop := brief; drop >= c && drop > closing; drop-- {
		if r.all.size[drop] == 0 {
			continue
		}
		from := a
		if a.size[drop] == 0 {
			if from = r.rest; from.size[drop] == 0 {
				from = r.moving[slices.IndexFunc(r.moving, func(a *address) bool { return a.size[drop] > 0 })]
			}
		}
		from.pop(drop)
		r.drop(from, drop)
		return true
	}
	r.drop(a, c)
	return false
}

// drop counts a report for which there was no room, and has a scan make up for it. Floods of brief
// connections are not worth one, and a UDP stream is reported again.
func (r *Relay) drop(a *address, c class) {
	if c != brief {
		a.unread, r.overloaded = true, true
	}
	switch c {
	case closing:
		r.drops.Closed++
	case refresh:
		r.drops.Refreshes++
	default:
		r.drops.New++
	}
}
