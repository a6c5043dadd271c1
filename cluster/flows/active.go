package flows

import (
	"bytes"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

const (
	// pinnedFor exceeds the minute after which the kernel reports a template that it cannot end.
	pinnedFor  = 90 * time.Second
	maxRepairs = 50_000 // also limits the guards
)

// active is a Relay's state for active-active VIPs. Their updates wait in the queue of Relay.rest.
type active struct {
	vips      map[netip.Addr]bool
	self      writerID
	progress  Progress
	walkedAt  time.Duration    // when a walk last wrote to the kernel
	repairs   []repair         // to be injected, in order
	guards    map[string]guard // by key
	prunedAt  time.Duration
	revSentAt time.Duration // of the last Inject.Rev
}

// repair is an entry that the kernel needs although the table has not changed.
type repair struct {
	entry    connsync.Entry
	rerouted bool
}

// guard marks a repaired entry, whose next reports may only reflect what was injected.
type guard struct {
	until  time.Duration
	server netip.AddrPort // of a connection: the restored one; of a template: the rejected one, if known
	closed bool
}

func (a *active) setVIPs(list []netip.Addr) {
	if len(list) == 0 {
		*a = active{self: a.self}
		return
	}
	a.vips = make(map[netip.Addr]bool, len(list))
	for _, v := range list {
		a.vips[v] = true
	}
}

func (a *active) has(e connsync.Entry) bool { return a.vips != nil && a.vips[virtual(e)] }

// among reports whether a list of VIPs has an active-active one. The empty list stands for all VIPs.
func (a *active) among(list []netip.Addr) bool {
	return a.vips != nil && (len(list) == 0 || slices.ContainsFunc(list, func(v netip.Addr) bool { return a.vips[v] }))
}

// observe records the kernel's progress and drops expired guards.
func (a *active) observe(now time.Duration, s *sink) {
	if a.vips == nil || !s.began {
		return
	}
	if s.walk != nil || len(s.open) > 0 && s.open[0].seq <= s.walked {
		a.walkedAt = now
	}
	a.progress.Tick(now)
	if s.sure >= 0 {
		a.progress.Note(now, s.sure)
	}
	if now >= a.prunedAt+reportTakes {
		a.prunedAt = now
		maps.DeleteFunc(a.guards, func(_ string, g guard) bool { return now > g.until+holdEarly })
	}
}

// sends reports whether an injection is sent. An occasional empty one advances the checker worker's
// Progress while no other director writes.
func (a *active) sends(now time.Duration, i *Inject) bool {
	if i.Count == 0 && (i.Rev == 0 || now < a.revSentAt+sweepEvery) {
		return false
	}
	a.revSentAt = now
	return true
}

func (a *active) setGuard(key []byte, g guard) {
	if a.guards == nil {
		a.guards = map[string]guard{}
	}
	if _, has := a.guards[string(key)]; has || len(a.guards) < maxRepairs {
		a.guards[string(key)] = g
	}
}

func (a *active) repair(e connsync.Entry, rerouted bool) {
	if e != nil && len(a.repairs) < maxRepairs {
		a.repairs = append(a.repairs, repair{slices.Clone(e), rerouted})
	}
}

// forgetProgress handles a new group whose table is older than the kernel's: it reuses revisions.
func (r *Relay) forgetProgress() {
	if r.active.progress.latest() <= r.t.rev {
		return
	}
	r.active.progress = Progress{}
	forget := func(i *item) { i.past.forget() }
	if r.rest.items.each(forget); r.asked != nil {
		r.asked.index().each(forget)
	}
}

// pending returns this director's proposed and queued reports about a connection.
func (r *Relay) pending(k keyed) (sent, queued *item) { return r.asked.find(k), r.rest.items.find(k) }

// reportActive queues a report about an active-active VIP.
func (r *Relay) reportActive(e connsync.Entry, h Heard) {
	var space keySpace
	a, key := &r.active, appendKey(space[:0], e)
	read := r.now - h.Age
	u := update{e, a.progress.Seen(read)}
	if u.seen == seenUnknown && h.Seen > 0 {
		u.seen = h.Seen
	}
	row, s := r.t.lookUp(e)
	k := r.t.keyed(e)
	sent, queued := r.pending(k)
	alone := sent == nil && queued == nil
	if r.echoes(key, e, row, read) || alone && r.redundant(e, row, s) {
		return
	}
	seen := max(u.seen, r.seenAtClose(u, row, s, h.Age))
	wins := r.t.decide(row, s, update{e, seen}, a.self) != reject
	if !wins && alone && r.joined {
		r.drops.Superseded++
		r.correct(e)
		return
	}
	if row != nil && (wins || r.outranks(sent, row, s) || r.outranks(queued, row, s)) {
		r.restore(key, u, row, s, read)
	}
	c := activeClass(e, row, sent != nil || queued != nil && queued.tried)
	if queued != nil || r.room(r.rest, c) {
		p := &past{seen: seen}
		p.follow(queued)
		r.rest.put(k, queued, c, read).past = p
	}
}

// seenAtClose returns the revision that a fresh close may claim without the margin of reportTakes. Right
// after an outage, that margin would make the close look as old as the outage. The margin still
// protects a port that was reused recently or during the outage: the close may be the previous connection's.
func (r *Relay) seenAtClose(u update, row connsync.Entry, s stamp, age time.Duration) int64 {
	closesRow := row != nil && !row.Closes() && u.entry.Closes()
	recent, missed := s.changed > r.t.history.sweeps[0], u.seen != seenUnknown && u.seen < s.changed
	ambiguous := s.lineage == reused && (recent || missed)
	if !closesRow || age > progressStep || ambiguous {
		return seenUnknown
	}
	return r.sink.sure
}

// correct moves a template or UDP flow to the table's real server after its report was rejected. The
// injection of the winning update corrects only TCP and SCTP.
func (r *Relay) correct(e connsync.Entry) {
	if !sticks(e) || !r.active.has(e) {
		return
	}
	if row, s := r.t.lookUp(e); row != nil && row.Server() != e.Server() && !s.changedBy(r.active.self) {
		r.active.repair(r.t.latest(e), true)
	}
}

// superseded handles a batch of which the table has rejected n updates.
func (r *Relay) superseded(parts []saying, n int) {
	r.drops.Superseded += uint64(n)
	for _, p := range parts {
		for _, i := range p.items {
			r.correct(i.entry)
		}
	}
}

func activeClass(e, row connsync.Entry, proposed bool) class {
	switch known := row != nil || proposed; {
	case known && e.Closes():
		return closing
	case row != nil && alike(row, e):
		return refresh
	case !known && (e.Closes() || e.Protocol() == protocolUDP):
		return brief
	}
	return fresh
}

// redundant reports whether the table would learn nothing from e. The first report about a connection
// that has moved here is not redundant: it protects the row from its previous director's stale reports.
func (r *Relay) redundant(e, row connsync.Entry, s stamp) bool {
	if row == nil || s.lineage == disputed || s.writer != r.active.self && !e.Closes() && !sticks(e) {
		return false
	}
	return r.covers(row, e)
}

// echoes reports whether e is the result of an injection, and must not reach the table.
func (r *Relay) echoes(key []byte, e, row connsync.Entry, read time.Duration) bool {
	g := r.active.guards[string(key)]
	switch {
	case g.until == 0 || read >= g.until:
		return false
	case !e.IsTemplate():
		return g.closed && !e.Closes() && g.server == e.Server()
	case row == nil || row.Server() == e.Server() || g.server.IsValid() && g.server != e.Server():
		return false
	}
	// The kernel cannot end a template that has connections, and reports it instead. Two such kernels
	// would take turns at rerouting each other's template.
	r.active.setGuard(key, guard{until: r.now + pinnedFor, server: e.Server()})
	if !r.sink.reroutes.has(e) {
		r.active.repair(r.t.latest(e), true)
	}
	return true
}

// restore gives the kernel its own report back if an injection may have overwritten the entry while
// the report was on its way. The kernel has no conditional update.
func (r *Relay) restore(key []byte, u update, row connsync.Entry, s stamp, read time.Duration) {
	a, e := &r.active, u.entry
	injected := a.guards[string(key)]
	if injected.until == 0 || read >= injected.until {
		if s.foreign(a.self) <= max(u.seen, 0) && a.walkedAt <= read-reportTakes {
			return
		}
		injected = guard{server: row.Server(), closed: row.Closes()}
	}
	if !sticks(e) && (injected.server != e.Server() || injected.closed != e.Closes()) {
		a.repair(e, false)
		a.setGuard(key, guard{r.now + reportTakes, e.Server(), e.Closes()})
	}
}

// restoreQueued calls restore for the reports that came before the first table. The previous worker may have
// overwritten their entries just before it ended.
func (r *Relay) restoreQueued() {
	var overwritten []*item
	r.rest.items.each(func(i *item) {
		if row, s := r.t.lookUp(i.entry); row != nil && r.outranks(i, row, s) && i.past.seen != seenUnknown {
			overwritten = append(overwritten, i)
		}
	})
	// The order of the index differs from run to run.
	slices.SortFunc(overwritten, func(a, b *item) int { return bytes.Compare(a.entry, b.entry) })
	for _, i := range overwritten {
		row, s := r.t.lookUp(i.entry)
		r.restore(appendKey(nil, i.entry), update{i.entry, i.past.seen}, row, s, i.at)
	}
}

// outranks reports whether a pending report will change or dispute a row.
func (r *Relay) outranks(i *item, row connsync.Entry, s stamp) bool {
	if i == nil || i.past == nil {
		return false
	}
	changes := func(u update) bool {
		v := r.t.decide(row, s, u, r.active.self)
		return v != reject && v != extend
	}
	return changes(update{i.entry, i.past.seen}) || slices.ContainsFunc(i.past.closes, changes)
}

// giveChange injects the current state of a connection that another director has updated. Like all
// give functions, it returns false if the injection is full.
func (r *Relay) giveChange(i *Inject, e connsync.Entry, rerouted bool) bool {
	row, s := r.t.lookUp(e)
	switch {
	case row == nil: // the table is full, or the row has expired
		return r.giveActive(i, e, rerouted)
	case s.changedBy(r.active.self):
		return true
	case e.Closes() && row.Closes() && row.Server() != e.Server(): // the kernel would ignore the row
		return i.add(e)
	case !alike(row, e):
		if e = slices.Clone(row); !r.t.lasts(e) {
			e.SetTimeout(1)
		}
	}
	return r.giveRow(i, e, row, s, rerouted)
}

// giveWalked injects a row that a walk has found.
func (r *Relay) giveWalked(i *Inject, e connsync.Entry, w *walk) {
	row, s := r.t.lookUp(e)
	own := s.changedBy(r.active.self) && (r.sink.kept || r.active.progress.latest() >= 0) // and not rebooted
	// A closed row could overwrite the handshake of the port's next connection, which is never reported.
	if e.Closes() && (own || !w.first) || own && s.lineage == disputed {
		return
	}
	r.giveRow(i, e, row, s, w.had != nil && w.had.isElsewhere(e))
}

// giveRow injects e, which is row with its timeout, unless the kernel has reported something newer.
func (r *Relay) giveRow(i *Inject, e, row connsync.Entry, s stamp, rerouted bool) bool {
	sent, queued := r.pending(r.t.keyed(e))
	return r.outranks(sent, row, s) || r.outranks(queued, row, s) || r.giveActive(i, e, rerouted)
}

// giveActive injects e. With rerouted, the kernel may have the entry on another real server.
func (r *Relay) giveActive(i *Inject, e connsync.Entry, rerouted bool) bool {
	switch q := &r.sink.reroutes; {
	case q.has(e):
		return true
	case rerouted && e.IsTemplate():
		q.add(e, r.sink.done)
		if key := appendKey(nil, e); r.active.guards[string(key)].until <= r.now {
			r.active.setGuard(key, guard{until: r.now + endTakes + reportTakes})
		}
		return true
	case rerouted && sticks(e):
		return i.replace(e)
	}
	return i.add(e)
}

func (r *Relay) giveRepairs(i *Inject) {
	a := &r.active
	for ; len(a.repairs) > 0; a.repairs = a.repairs[1:] {
		if !r.giveActive(i, a.repairs[0].entry, a.repairs[0].rerouted) {
			return
		}
	}
	a.repairs = nil
}
