package flows

import (
	"bytes"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// Place is where a Walk is. The zero value is where it begins.
type Place struct {
	store int // 1 + that of Table.stores
	left  int // of it
}

// Done says that the Walk has been everywhere.
func (p *Place) Done() bool { return p.store == 3 && p.left == 0 }

// Walk calls f with up to most connections that come next, each with the timeout that remains to
// it. f must not keep them. What is added or changed meanwhile is in Since.
func (t *Table) Walk(p *Place, most int, f func(connsync.Entry)) {
	stores := t.stores()
	var b connsync.Entry
	for most > 0 && !p.Done() {
		if p.left == 0 {
			p.left = stores[p.store].len()
			p.store++
			continue
		}
		s := stores[p.store-1]
		if p.left = min(p.left, s.len()); p.left == 0 {
			continue
		}
		most--
		p.left-- // from the end, since the last one takes the place of one that goes
		b = append(b[:0], s.at(p.left)...)
		if t.lasts(b) {
			f(b)
		}
	}
}

// latest returns what the table has by now of a connection, with the timeout that remains to it;
// nil: nothing any more.
func (t *Table) latest(e connsync.Entry) connsync.Entry {
	s := t.storeOf(e)
	place := s.find(e, s.hash(e))
	if place < 0 {
		return nil
	}
	e = bytes.Clone(s.at(place))
	if !t.lasts(e) {
		return nil
	}
	return e
}

// lasts replaces the deadline in the copy of a row by the timeout that remains, if there is one.
func (t *Table) lasts(row connsync.Entry) bool {
	now := uint32(t.now/time.Second) + grace
	if row.Timeout() <= now {
		return false
	}
	row.SetTimeout(row.Timeout() - now)
	return true
}

// Change is what a batch has said about one address.
type Change struct {
	Rev      int64 // of the table after the batch
	VIP      netip.Addr
	From     string
	Count    int
	Entries  []byte // as in a message
	fresh    []uint64
	rerouted []int
}

func (c *Change) note(k int, fresh, rerouted bool) {
	if fresh {
		c.fresh[k/64] |= 1 << (k % 64)
	}
	if rerouted {
		c.rerouted = append(c.rerouted, k)
	}
}

// New reports whether connection k was not in the table before, has been opened or closed since, or
// replaces another connection with the same addresses and ports.
func (c *Change) New(k int) bool { return c.fresh[k/64]&(1<<(k%64)) != 0 }

// Rerouted says whether connection k is a template or UDP flow that had another real server before.
func (c *Change) Rerouted(k int) bool {
	_, rerouted := slices.BinarySearch(c.rerouted, k)
	return rerouted
}

const (
	maxRecent      = 8192
	maxRecentBytes = 8 << 20
)

// Since returns what was changed after a revision; ok is false if that is too long ago.
func (t *Table) Since(rev int64) (changes []Change, ok bool) {
	if rev >= t.rev {
		return nil, rev == t.rev
	}
	at, _ := slices.BinarySearchFunc(t.recent, rev+1,
		func(c Change, rev int64) int { return int(c.Rev - rev) })
	return t.recent[at:], rev >= t.lost
}

func (t *Table) remember(c Change) {
	t.recent = append(t.recent, c)
	t.recentBytes += len(c.Entries)
	for len(t.recent) > maxRecent || t.recentBytes > maxRecentBytes {
		t.recentBytes -= len(t.recent[0].Entries)
		t.lost = t.recent[0].Rev
		t.recent[0] = Change{}
		t.recent = t.recent[1:]
	}
}
