package flows

import (
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// scan repairs lost reports. The kernel reports an idle connection only once, so after any loss the Relay
// has the kernel's whole table read, in the background and for as long as that takes.
//
// The kernel lists its table by position, so a pass skips some entries while others come and go. Passes
// are repeated while each finds less than half as many unknown entries as the one before. The rest are
// connections whose first report is still on its way.
//
// A restart loses the queued closes, which pile up without quorum. So while there is no table yet, a scan
// peeks at the VIPs that are here and queues their closed entries. Otherwise the first walk would reopen them.
type scan struct {
	id            uint64 // of the last Scan
	running       bool
	peeks         bool          // it is only for closes, and any other may replace it
	began, next   time.Duration // next is the earliest time for another pass
	read          int           // entries in this pass
	found, before int           // unknown entries in this pass, and in the one that it repeats
	missing       int           // those of all earlier passes
}

// ScanState is the progress of the search for connections that the table lacks.
type ScanState struct {
	Read    int `json:"read"`    // entries of the kernel, in the current pass
	Missing int `json:"missing"` // how many the table lacked, in all passes so far
	// Repair says that reports were lost in an overload. Otherwise a worker or the table is new.
	Repair bool `json:"repair,omitempty"`
}

// scanRest is the least pause after a scan in an overload, so that one does not follow the other. Otherwise a
// quick scan is followed by ten times its duration.
const scanRest = 10 * time.Second

// Scanning reports whether the kernel may have connections that the table lacks.
func (r *Relay) Scanning() (state ScanState, scanning bool) {
	pending := func(a *address) bool { return a.here && (a.unread || a.reading) }
	return ScanState{Read: r.scan.read, Missing: r.scan.missing + r.scan.found, Repair: r.overloaded},
		pending(r.rest) || slices.ContainsFunc(r.moving, pending)
}

// workerStarted handles the start of either worker, which loses the reports of that moment unless h says otherwise.
// Connections without an owner are in every kernel, so those are only read if the kernel has not been syncing.
func (r *Relay) workerStarted(h Host) {
	r.resume(h)
	for _, a := range r.moving {
		a.reading, a.peeking = false, false
		// A daemon that was stopped during an outage of sync took its queue with it. The audit cannot see a loss that a
		// lost close cancels, so the table is scanned when the VIP returns, if that is cheap.
		a.doubted = a.doubted || h.Fresh && h.HasConnections && !a.here
	}
	ownerless := len(h.Active) > 0 || len(h.Moving) == 0
	r.rest.unread, r.rest.reading = r.rest.unread || r.rest.reading || h.Fresh && !h.Kept && ownerless, false
	r.scan = scan{id: r.scan.id}
}

// rescan handles the loss of reports or rows of any address.
func (r *Relay) rescan() {
	for _, a := range r.addresses() {
		a.unread = a.unread || a.here
	}
}

// abandonReports drops all reports for a VIP that has left. The audit may not notice the loss when the VIP returns,
// because a lost close cancels a lost connection in the kernel's counters.
func (r *Relay) abandonReports(a *address) {
	r.dropStale(a, func(i *item) bool {
		a.stranded = a.stranded || !i.entry.Closes() && r.t.row(i.entry) == nil
		return false
	})
}

// compareTables handles a new group whose table is older than the one that this director had.
func (r *Relay) compareTables(t, had *Table) {
	if had == nil {
		return
	}
	for _, a := range r.addresses() {
		now, was := t.VIP(a.table.Addr), had.VIP(a.table.Addr)
		older := now.Epoch < was.Epoch || now.Epoch == was.Epoch && t.said(r.self, now.Addr) < had.said(r.self, now.Addr)
		a.unread, a.ahead = a.unread || a.here && older, older
	}
}

// readable reports whether a scan for an address can begin. It waits until the kernel has the former owner's
// last reports, and for room in the queues. Only the first one for rest begins at once, before the kernel has any copies.
func (r *Relay) readable(a *address) bool {
	if !a.unread || !a.here || !a.mine {
		return false
	}
	return a == r.rest && !r.sink.began || r.joined && r.sink.sure >= r.t.claimed && r.all.total() < maxQueued/2
}

func (r *Relay) nextScan() (at time.Duration, ok bool) {
	return r.scan.next, (!r.scan.running || r.scan.peeks) && r.anyReadable() ||
		!r.scan.running && slices.ContainsFunc(r.moving, r.peekable)
}

func (r *Relay) anyReadable() bool {
	return r.readable(r.rest) || slices.ContainsFunc(r.moving, r.readable)
}

func (r *Relay) peekable(a *address) bool { return a.here && !a.peeked && !r.sink.began }

// noQuorumAfter is longer than a director needs to get the table of a working group.
const noQuorumAfter = 5 * time.Second

// trustsPeek reports whether the kernel's closed entries are newer than the first table's. If another director
// has been reporting until now, they may be old copies whose ports the clients have reused.
func (r *Relay) trustsPeek(a *address) bool {
	return r.t.VIP(a.table.Addr).Owner == r.self || a.here && r.now-a.since >= noQuorumAfter
}

func (r *Relay) startScan() {
	if r.overloaded {
		_, r.overloaded = r.Scanning() // until the loss is repaired, or its VIP has left
	}
	if at, ok := r.nextScan(); !ok || r.now < at {
		return
	}
	peeks := !r.anyReadable()
	for _, a := range r.addresses() {
		if a.peeking = a != r.rest && r.peekable(a); a.peeking {
			a.peeked = true
		} else if r.readable(a) {
			a.unread, a.reading = false, true
		}
	}
	r.scan = scan{id: r.scan.id + 1, running: true, peeks: peeks, began: r.now, before: r.scan.before,
		missing: r.scan.missing}
	r.actions = append(r.actions, Scan{ID: r.scan.id})
}

// discovers reports whether a scanned entry tells the table something. The kernel's list has neither all
// flags nor the firewall mark, so only the server, the state and the time are compared.
func (r *Relay) discovers(e connsync.Entry) bool {
	r.scan.read++
	a, row := r.addressOf(e), r.t.row(e)
	switch {
	case a != r.rest && (!a.here || !a.reading && !a.peeking) || e.Opens() || r.sink.reroutes.has(e):
		return false
	case r.isPending(a, e):
		return false
	case a.peeking && (!e.Closes() || r.all.total() >= maxQueued/2):
		return false
	case row == nil:
	case a == r.rest: // this kernel's entry may be an outdated copy
		return false
	case e.Closes():
		return !row.Closes() && row.Server() == e.Server()
	case row.Server() != e.Server():
		if e.IsTemplate() { // the table has the one that was used last
			return false
		}
	case !row.Closes() && r.t.left(row)+int64(maxLag/time.Second) >= int64(e.Timeout()):
		return false
	}
	if !e.Closes() {
		r.scan.found++
	}
	return true
}

// endScan handles the end of a pass, if h has one.
func (r *Relay) endScan(h Heard) {
	s := &r.scan
	if !s.running || h.ScanEnd != s.id {
		return
	}
	for _, a := range r.moving {
		a.peeking = false
	}
	if s.peeks {
		*s = scan{id: s.id}
		return
	}
	repeat := s.found > 0 && (s.before == 0 || 2*s.found < s.before)
	for _, a := range r.addresses() {
		a.unread, a.reading = a.unread || a.reading && (repeat || h.ScanFailed), false
	}
	if repeat && !h.ScanFailed {
		*s = scan{id: s.id, before: s.found, missing: s.missing + s.found}
		return
	}
	took := r.now - s.began
	rest := max(scanRest, took)
	if !r.overloaded && !h.ScanFailed {
		rest = min(rest, 10*took)
	}
	*s = scan{id: s.id, next: r.now + rest}
}
