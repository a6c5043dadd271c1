package flows

import (
	"time"

	"quorate/ipvs/connsync"
)

// Values of update.seen that are not revisions.
const (
	seenUnknown = -1 // the relay has just started
	notActive   = -2 // the entry belongs to no active-active VIP, so the last writer wins
)

// keepOver is how many seconds longer than in the kernel a finished connection stays in the table, to
// reject late updates. The kernel keeps a reset connection for only 10 s, and a closed one for 120 s.
const keepOver = 110

// update is a kernel's report about a connection of an active-active VIP.
type update struct {
	entry connsync.Entry
	seen  int64 // the table revision that the kernel certainly had when it made the report
}

// verdict is the effect of an update on the table.
type verdict uint8

const (
	reject  verdict = iota
	insert          // there was no row
	extend          // refresh the row
	finish          // close the row
	replace         // another connection now has these addresses and ports
	dispute         // keep the row until further traffic shows which real server is right
)

// lookUp returns the row with the key of e, or nil, and its stamp.
func (t *Table) lookUp(e connsync.Entry) (connsync.Entry, stamp) {
	s := t.storeOf(e)
	return t.stamped(s, s.find(e, s.hash(e)))
}

func (t *Table) stamped(s store, place int) (connsync.Entry, stamp) {
	if place < 0 {
		return nil, stamp{}
	}
	return s.at(place), t.stampsOf(s).at(place)
}

// decide returns the effect on a row of an update from director w.
func (t *Table) decide(row connsync.Entry, s stamp, u update, w writerID) verdict {
	e := u.entry
	if row == nil {
		return allow(insert, u.seen == seenUnknown || u.seen >= t.history.forgotten)
	}
	informed := u.seen >= s.changed || s.changedBy(w)
	sameServer := row.Server() == e.Server()
	switch {
	case row.Closes() && e.Closes() && sameServer && !t.timedOut(row): // must not outdate a concurrent reuse
		return allow(extend, informed)
	case row.Closes() && e.Closes():
		return allow(finish, informed)
	case row.Closes(): // only a SYN reopens an entry in a kernel that has the close
		return allow(replace, informed || s.lineage == orphan && !sameServer)
	case !sameServer:
		return allow(t.decideServer(row, s, u), informed && !e.Closes())
	case e.Closes():
		// An update that missed two sweeps is older than the traffic that another director has seen.
		overtaken := u.seen != seenUnknown && u.seen < min(s.foreign(w), t.history.sweeps[0])
		return allow(finish, !overtaken && (informed || s.lineage != reused))
	}
	return allow(extend, !e.Opens() && (informed || s.lineage != disputed))
}

// decideServer handles a kernel that had an open row, but now reports another real server. Either
// the client has reused its port and the close was lost, or that kernel dropped the entry along with
// its real server and hashed a mid-stream packet. Only in the first case does traffic continue.
func (t *Table) decideServer(row connsync.Entry, s stamp, u update) verdict {
	switch {
	case row.IsTemplate() || t.timedOut(row):
		return replace
	case s.lineage == disputed:
		return allow(replace, u.seen >= s.changed)
	}
	return allow(dispute, u.seen != seenUnknown)
}

// timedOut reports whether the kernels have dropped a row's entry.
func (t *Table) timedOut(row connsync.Entry) bool {
	return row.Timeout() <= uint32(t.now/time.Second)+grace
}

func allow(v verdict, ok bool) verdict {
	if ok {
		return v
	}
	return reject
}

// after returns the stamp of a row that w has written at revision rev.
func (s stamp) after(v verdict, e connsync.Entry, w writerID, rev int64) stamp {
	next := stamp{changed: rev, wrote: rev, before: s.foreign(w), writer: w}
	switch {
	case v == extend && s.lineage != disputed:
		next.changed, next.lineage = s.changed, s.lineage
	case v == insert && e.Over():
		next.lineage = orphan
	case v == replace:
		next.lineage = reused
	case v == dispute:
		next.lineage = disputed
	}
	return next
}

// merge applies a part that has updates for active-active VIPs, and returns how many it rejected.
func (t *Table) merge(from string, p part) (rejected int) {
	c := Change{Rev: t.rev, From: from, Entries: make([]byte, 0, len(p.entries)),
		fresh: make([]uint64, (p.count+63)/64)}
	w, m := writerOf(from), connsync.Entries(p.entries, p.count)
	for _, seen := range p.seen {
		e := m.Next()
		if seen != notActive {
			if !t.mergeOne(&c, update{e, seen}, w) {
				rejected++
			}
		} else if v := t.belongs(e); v == t.vips[0] {
			fresh, rerouted := t.put(v, e, t.storeOf(e).hash(e))
			c.add(e, fresh, rerouted)
		}
	}
	if c.Count > 0 {
		if rejected > 0 { // remember counts the length, not the capacity
			c.Entries = append([]byte(nil), c.Entries...)
		}
		t.remember(c)
	}
	return rejected
}

func (t *Table) mergeOne(c *Change, u update, w writerID) (accepted bool) {
	e, s := u.entry, t.storeOf(u.entry)
	hash := s.hash(e)
	place := s.find(e, hash)
	row, old := t.stamped(s, place)
	v := t.decide(row, old, u, w)
	if v == reject {
		return false
	}
	if v != dispute {
		rerouted := row != nil && (row.Server() != e.Server() || old.lineage == disputed)
		fresh, _ := t.put(t.belongs(e), e, hash)
		c.add(e, fresh, rerouted && sticks(e))
		if place < 0 && fresh {
			place = s.len() - 1
		}
	}
	if place >= 0 { // otherwise the table is full
		t.stampsOf(s).set(place, old.after(v, e, w, t.rev))
	}
	return true
}

// sticks reports whether a kernel that gets e keeps the real server of an entry that it has already
// (ip_vs_proc_conn).
func sticks(e connsync.Entry) bool { return e.IsTemplate() || e.Protocol() == protocolUDP }

func (c *Change) add(e connsync.Entry, fresh, rerouted bool) {
	c.note(c.Count, fresh, rerouted)
	c.Entries = connsync.AppendEntry(c.Entries, e)
	c.Count++
}

// expire removes a row whose deadline has passed, unless it is still needed to reject late updates.
func (t *Table) expire(s store, place int, now uint32) {
	if row, x := t.stamped(s, place); x != (stamp{}) && row.Closes() {
		if row.Over() && now < row.Timeout()+keepOver {
			return
		}
		t.history.forgotten, t.history.forgottenAt = max(t.history.forgotten, x.changed), t.now
	}
	t.remove(s, place)
}
