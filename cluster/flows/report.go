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
	if h.Count > 0 && !h.Scanned {
		r.audit.trafficAt = r.now
	}
	m, from := connsync.Entries(h.Entries, h.Count), r.newSource(h.Age, h.Scanned)
	replaced := h.ScanID != 0 && h.ScanID != r.scan.id // its entries may predate what the kernel was given since
	for e := m.Next(); e != nil && !replaced; e = m.Next() {
		switch e, ok := e.Clean(); {
		case !ok || h.Scanned && !r.discovers(e):
		case r.active.has(e):
			r.reportActive(e, h)
		default:
			if !h.Scanned {
				r.audit.noteTimeout(e)
			}
			r.report(e, &from)
		}
	}
	if m.Err() != nil {
		r.drops.Garbled++
	}
	r.settling.heard = max(r.settling.heard, h.Position)
	r.endScan(h)
	r.marked(h.Marker)
}

// addressOf returns the address in whose queue a connection waits.
func (r *Relay) addressOf(e connsync.Entry) *address {
	return cmp.Or(r.find(virtual(e)), r.rest)
}

// source is what a run of reports has in common.
type source struct {
	age              time.Duration
	scanned, listens bool
	last             connsync.Entry // the last report, which is mostly for the same address as the next
	address          *address
}

func (r *Relay) newSource(age time.Duration, scanned bool) source {
	return source{age: age, scanned: scanned, listens: r.listening()}
}

// report queues one connection for the other directors, unless they do not need it.
func (r *Relay) report(e connsync.Entry, from *source) {
	if from.last == nil || !sameVirtual(from.last, e) {
		from.last, from.address = e, r.addressOf(e)
	}
	k := r.t.keyed(e)
	a, row, age := from.address, r.t.rowOf(k), from.age
	known, equal := row != nil, row != nil && alike(row, e)
	covered := equal && (a.mine || !a.here) && r.covers(row, e) // another owner's own entry has no margin
	if !a.here && r.now-a.since > LastWords {
		if !covered {
			r.hold(e, age, known)
		}
		return
	}
	peeked := from.scanned && a.peeking
	switch {
	case peeked:
	case from.listens:
		r.listen(e)
	default:
		r.sink.own = nil
	}
	waits, asked := a.items.find(k), r.asked.find(k) != nil
	// nobody else has heard of it
	unheard := !known && !asked && r.sink.began && (waits == nil || !waits.tried)
	c, closes := fresh, e.Closes()
	switch {
	case covered && waits == nil && !asked:
		return
	case closes && unheard && e.Over(): // it came and went, and nobody else needs to know
		if waits != nil {
			a.drop(waits)
		}
		return
	case closes && !unheard:
		c = closing
	case equal:
		c = refresh
	case unheard && (closes || e.Protocol() == protocolUDP):
		if c = brief; waits != nil { // as an open one, maybe
			a.drop(waits)
			a.put(k, nil, c, r.now-age).peeked = peeked
			return
		}
	}
	if waits != nil || r.room(a, c) {
		a.put(k, waits, c, r.now-age).peeked = peeked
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
