package flows

import (
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// maxBatch is how many bytes of connections are in a batch: with everything else in it less than
// maxEntry.
const maxBatch = 512 << 10

// Ready returns what is to be done now; nothing: the relay rests until the next event.
func (r *Relay) Ready() []Action {
	if r.joined && r.asked == nil && r.now >= r.pauseTo {
		if e := r.claims(); e != nil {
			r.ask(*e, nil)
		} else if e := r.release(); e != nil {
			r.ask(*e, nil)
		} else if r.all.sayable >= batchConns || r.all.sayable > 0 && r.now >= r.sentAt+gather {
			r.tell()
		}
	}
	if r.sink.behind {
		r.sink.behind = false
		r.actions = append(r.actions, Behind{})
	}
	more := r.inject()
	r.answerQuestion()
	more = r.advanceAudit() || more
	more = r.advanceExpiry() || more
	r.answerQuestion() // a round may have ended
	r.startScan()
	r.advanceFlush()
	r.advanceSettling()
	r.active.observe(r.now, &r.sink)
	r.setDeadline(more)
	acts := r.actions
	r.actions = nil
	return acts
}

type encoder interface{ encode() []byte }

func (r *Relay) ask(e encoder, parts []saying) {
	r.asks++
	r.asked = &asked{id: r.asks, parts: parts}
	for _, p := range parts {
		for _, i := range p.items {
			r.asked.due = r.asked.due || i.due
		}
	}
	r.actions = append(r.actions, Propose{ID: r.asks, data: e.encode()})
}

// claims takes the addresses that are here. One that has moved waits for what its former owner has
// to say, unless that one is silent.
func (r *Relay) claims() *claim {
	c := &claim{from: r.self}
	for _, a := range r.unsettled {
		if at, ok := r.claimAt(a); ok && r.now >= at && len(c.vips) < maxClaimed {
			c.vips = append(c.vips, claimed{a.table.Addr, a.table.Epoch})
			a.claimedAt, a.seq = r.now, 0
		}
	}
	if len(c.vips) == 0 {
		return nil
	}
	return c
}

// claimAt is when an address is claimed that is not settled. One that was here too briefly is
// still claimed, to report its connections. If it has a new owner, only a handover claims it (handover.go).
func (r *Relay) claimAt(a *address) (at time.Duration, ok bool) {
	if a.mine || !a.here && (!a.mayReport() || a.len() == 0) {
		return 0, false
	}
	at = a.since
	switch v := a.table; {
	case v.Owner == "" || v.Released:
	case a.handoverAt != 0:
	case a.lostAt != 0:
		at = a.lostAt + contested
	case a.here:
		at += formerWords
	default:
		at += LastWords
	}
	if a.claimedAt != 0 { // and somebody was faster, or the table has no room
		at = max(at, a.claimedAt+contested)
	}
	return at, true
}

// release gives up addresses that have left, when all is said.
func (r *Relay) release() *claim {
	c := &claim{from: r.self, release: true}
	for _, a := range r.unsettled {
		if a.here || r.now < r.releaseAt(a) || len(c.vips) == maxClaimed {
			continue
		}
		r.abandonReports(a)
		if a.released = true; a.mine {
			c.vips = append(c.vips, claimed{a.table.Addr, a.table.Epoch})
		}
		if a.missed {
			a.missed = false
			r.sink.again(true, a.table.Addr)
		}
	}
	r.unsettled = slices.DeleteFunc(r.unsettled, func(a *address) bool { return !a.here && a.released })
	if len(c.vips) == 0 {
		return nil
	}
	return c
}

// releaseAt is when an address is given up that has left.
func (r *Relay) releaseAt(a *address) time.Duration {
	if a.len() > 0 && (a.mine || a.mayReport()) {
		return max(a.since, r.joinedAt, a.grantedAt, a.handoverAt) + 2*formerWords
	}
	return a.since + LastWords
}

// tell proposes a batch.
func (r *Relay) tell() {
	b := &batch{from: r.self}
	var parts []saying
	conns, bytes := 0, 0
	r.scratch = r.scratch[:0]
	from := r.addresses()
	for k := range from {
		a := from[(r.turn+k)%len(from)]
		if !a.mine || a.len() == 0 {
			continue
		}
		most := min(a.len(), backlogConns-conns)
		s := saying{about: a, items: make([]*item, 0, most)}
		r.scratch = slices.Grow(r.scratch, most*connsync.Size4)
		p := part{vip: a.table.Addr, epoch: a.table.Epoch, entries: r.scratch[len(r.scratch):]}
		s.items = a.take(s.items, func(i *item) bool {
			before := len(p.entries)
			p.add(i, r.now)
			conns++
			bytes += len(p.entries) - before
			return conns < backlogConns && bytes < maxBatch
		})
		r.scratch = r.scratch[:min(len(r.scratch)+len(p.entries), cap(r.scratch))]
		a.seq = max(a.seq, r.t.said(r.self, a.table.Addr)) + 1
		p.seq = a.seq
		b.parts, parts = append(b.parts, p), append(parts, s)
		if conns == backlogConns || bytes >= maxBatch {
			r.turn = (r.turn + k) % len(from)
			if a.len() == 0 || k == 0 {
				r.turn++
			}
			break
		}
	}
	r.sentAt = r.now
	if r.ask(b, parts); r.all.total() == 0 {
		r.asked.drains = r.settling.heard
	}
}

// answered takes the outcome of what was proposed. What did not get into the table is said again,
// unless the address has gone meanwhile. If it may have got there all the same that does no harm.
func (r *Relay) answered(ev Answered) {
	if r.asked == nil || r.asked.id != ev.ID {
		return
	}
	parts, drains := r.asked.parts, r.asked.drains
	r.asked = nil
	if ev.Err == nil {
		r.progressAt = r.now
	} else {
		r.pauseTo = r.now + retry
		for _, a := range r.unsettled {
			a.claimedAt = 0
		}
	}
	out, _ := ev.Result.(Outcome)
	if ev.Err == nil && len(out.Stale) == 0 {
		r.settling.stored = max(r.settling.stored, drains)
	}
	if out.Superseded > 0 {
		r.superseded(parts, out.Superseded)
	}
	for _, p := range parts {
		switch {
		case ev.Err == nil && !slices.Contains(out.Stale, p.about.table.Addr):
		case p.about.released && !p.about.here:
			r.drops.Stale += uint64(len(p.items))
		default:
			p.about.again(p.items)
		}
		r.all.spare.give(p.items...)
	}
}

// pausedAfter is far longer than a proposal takes, and than a leader's election.
const pausedAfter = 5 * time.Second

// Paused reports whether connections have been waiting for the log for some time, whatever the cause.
func (r *Relay) Paused(now time.Duration) bool {
	return r.Waiting(netip.Addr{}) > 0 && now-r.progressAt >= pausedAfter
}

// setDeadline finds out when the next Tick is wanted. It knows what Ready could not do.
func (r *Relay) setDeadline(more bool) {
	r.deadline = 0
	soonest := func(t time.Duration) {
		if t = max(t, r.pauseTo, r.now); r.deadline == 0 || t < r.deadline {
			r.deadline = t
		}
	}
	if r.joined && r.asked == nil {
		for _, a := range r.unsettled {
			if at, ok := r.claimAt(a); ok {
				soonest(at)
			}
			if !a.here {
				soonest(r.releaseAt(a))
			}
		}
		if r.all.sayable > 0 {
			soonest(r.sentAt + gather)
		}
	}
	if n := len(r.early); n > 0 {
		soonest(r.early[n-1].at + holdEarly)
	}
	if at, ok := r.active.progress.deadline(); ok {
		soonest(at)
	}
	if at, ok := r.sink.nextWalk(); ok {
		soonest(at)
	}
	if at, ok := r.sink.reroutes.gone(); ok && at > r.now { // else the kernel takes no more for now
		soonest(at)
	}
	if at, ok := r.nextScan(); ok {
		soonest(at)
	}
	if at, ok := r.nextProbe(); ok {
		soonest(at)
	}
	if at, ok := r.nextCount(); ok {
		soonest(at)
	}
	if r.settling.next != nil {
		soonest(r.settling.nextAt)
	}
	if at := r.sink.verifyBy; at > r.now {
		soonest(at)
	}
	if more {
		r.deadline = r.now
	}
}

// Deadline is when the next Tick is wanted.
func (r *Relay) Deadline() (at time.Duration, ok bool) { return r.deadline, r.deadline != 0 }
