package flows

import (
	"time"

	"quorate/ipvs/connsync"
)

// A copy must outlast the owner's entry, whose timer every packet restarts. The kernel reports that only
// every ten seconds (net.ipv4.vs.sync_refresh_period), and the Relay skips most of those refreshes. So the
// Relay adds a margin to each timeout that it reports, and skips a refresh only while the margin covers it.
const (
	// silence covers the packets that the kernel does not report, and one step of the table's clock, which
	// advances every five seconds.
	silence = 15
	// maxLag is how far the table's clock may fall behind this host's before its rows are distrusted.
	maxLag = 8 * time.Second
	// overFor is the timeout of a finished connection. It lets a director that was briefly away learn of
	// the close.
	overFor = 20
)

// needed is how many seconds the copies of a reported entry must last.
func needed(e connsync.Entry) int64 { return int64(e.Timeout()) + silence }

// refreshed is the timeout of an entry that stays in use. The extra quarter is the time in which
// further refreshes are skipped.
func refreshed(e connsync.Entry) int64 { return needed(e) + int64(e.Timeout())/4 }

// timeout returns the timeout with which a queued report goes into the log.
func (i *item) timeout(now time.Duration) uint32 {
	e := i.entry
	seconds, over := int64(e.Timeout()), e.Over()
	switch {
	case seconds == 0: // the kernel's default for the state
		return 0
	case over && i.past == nil: // the rules for active-active VIPs need the whole timeout
		return min(e.Timeout(), overFor)
	case over || e.Opens():
	case i.class == refresh && !e.Closes():
		seconds = refreshed(e)
	default:
		seconds = needed(e)
	}
	return uint32(min(max(1, seconds-int64((now-i.at)/time.Second)), 1<<30))
}

// expired reports whether the kernel has dropped the entry of a queued report. A close never expires,
// because the table may still list the connection as open.
func (i *item) expired(now time.Duration) bool {
	return i.class != closing && i.entry.Timeout() != 0 && int64((now-i.at)/time.Second) > needed(i.entry)
}

// expireQueued drops expired reports while there is no quorum, so that they leave room for others.
func (r *Relay) expireQueued() {
	if r.joined || r.now < r.expiredAt+sweepEvery {
		return
	}
	r.expiredAt = r.now
	for _, a := range r.addresses() {
		a.filter(func(i *item) bool { return !i.expired(r.now) })
	}
}

// pace compares the table's clock with this host's. The table's clock stops without a leader, while the
// copies in the kernels keep ageing, so older rows then look fresher than their copies are.
type pace struct {
	offset time.Duration // the least difference between the clocks since distrust
	since  time.Duration // in the table's time; only rows written later are trusted
}

// observe reports whether the table's clock has jumped ahead. In etcd it does so after an outage, and that
// also ages the rows that were written since the outage ended.
func (p *pace) observe(now time.Duration, t *Table) (jumped bool) {
	jumped = p.offset-(now-t.now) > maxLag
	if p.offset = min(p.offset, now-t.now); now-t.now-p.offset > maxLag {
		p.distrust(now, t)
	}
	return jumped
}

// distrust lets the next refresh of every connection through.
func (p *pace) distrust(now time.Duration, t *Table) { *p = pace{offset: now - t.now, since: t.now} }

// covers reports whether the copies of a row make a refresh e unnecessary.
func (r *Relay) covers(row, e connsync.Entry) bool {
	if row == nil || !alike(row, e) {
		return false
	}
	if e.Over() {
		return !r.t.timedOut(row)
	}
	left := r.t.left(row)
	written := int64(r.t.now/time.Second) + left - refreshed(e) // at the earliest
	return written > int64(r.pace.since/time.Second) && left-int64(maxLag/time.Second) >= needed(e)
}

// left is how many seconds remain of a row's timeout, by the table's clock.
func (t *Table) left(row connsync.Entry) int64 {
	return int64(row.Timeout()) - grace - int64(t.now/time.Second)
}

// Aged returns a copy of the table as it would be after some time in which its clock was stopped. A
// director founds a new group with it: the other director of a pair may have been off for days.
func (t *Table) Aged(d time.Duration) (*Table, error) {
	aged, err := restored(t.Freeze()(), t.rows[0].seed)
	if err != nil {
		return nil, err
	}
	if d > 0 && aged.Len() > 0 {
		aged.elapse(d)
	}
	return aged, nil
}
