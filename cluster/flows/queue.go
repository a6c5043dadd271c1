package flows

import (
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// queue has what is to be said about the connections of one address: of each only the latest.
type queue struct {
	items map[string]*item // by key
	order [classes][]*item // the oldest first; those that are gone are skipped
	size  [classes]int
	all   *tally
	mine  bool // the table takes what is said here
}

// tally counts what is in all queues of a Relay.
type tally struct {
	size    [classes]int
	sayable int // in those that are mine
	due     int // see item
}

func (t *tally) total() (n int) {
	for _, size := range t.size {
		n += size
	}
	return n
}

// item is a connection on its way into the log.
type item struct {
	key    string
	entry  connsync.Entry
	past   *past         // nil unless the VIP is active-active
	at     time.Duration // when the kernel made the report
	class  class
	due    bool                 // a Flush waits for it
	tried  bool                 // it may have got into the log
	peeked bool                 // see scan
	gone   bool                 // from the queue, or it is in another place of the order
	space  [connsync.Size4]byte // for entry, which saves an allocation
}

// past is what preceded a report about an active-active VIP.
type past struct {
	seen int64 // see update
	// closes are unsent closes of earlier connections from the same port, one per real server. Without
	// them, the table could not tell port reuse from a misplaced packet.
	closes []update
}

const maxCloses = 3

// follow takes over the closes of an older report that will not be sent.
func (p *past) follow(older *item) {
	if p == nil || older == nil || older.past == nil {
		return
	}
	all := slices.Clone(older.past.closes)
	if older.entry.Closes() {
		all = append(all, update{slices.Clone(older.entry), older.past.seen})
	}
	all, p.closes = append(all, p.closes...), nil
	for _, u := range all {
		same := func(o update) bool { return o.entry.Server() == u.entry.Server() }
		if len(p.closes) < maxCloses && !slices.ContainsFunc(p.closes, same) {
			p.closes = append(p.closes, u)
		}
	}
}

// forget discards the revisions.
func (p *past) forget() {
	if p == nil {
		return
	}
	p.seen = seenUnknown
	for k := range p.closes {
		p.closes[k].seen = seenUnknown
	}
}

// class is how much it matters that something is said.
type class uint8

const (
	closing class = iota // else a closed connection lives on elsewhere
	fresh                // else it dies with this director
	refresh              // else it is forgotten a little early
	brief                // a new one that a packet has opened, or that closes already: floods are of these
	classes
)

func (q *queue) len() int { return len(q.items) }

func (q *queue) count(c class, by int) {
	q.size[c] += by
	q.all.size[c] += by
	if q.mine {
		q.all.sayable += by
	}
}

func (q *queue) setMine(mine bool) {
	if mine != q.mine {
		n := q.len()
		if !mine {
			n = -n
		}
		q.all.sayable += n
		q.mine = mine
	}
}

// put takes what was heard last. Something more important that has not been said yet stays so.
func (q *queue) put(key []byte, e connsync.Entry, c class, at time.Duration) *item {
	tried, due := false, false
	if old := q.items[string(key)]; old != nil {
		tried, due, old.peeked = old.tried, old.due, false
		if old.entry, old.at = append(old.entry[:0], e...), at; old.class <= c {
			return old
		}
		q.drop(old)
	}
	if q.items == nil {
		q.items = map[string]*item{}
	}
	i := &item{key: string(key), at: at, class: c, tried: tried}
	i.entry = append(i.space[:0], e...)
	q.items[i.key] = i
	if len(q.order[c]) > 2*q.size[c]+64 { // most have come and gone
		q.order[c] = slices.DeleteFunc(q.order[c], func(i *item) bool { return i.gone })
	}
	q.order[c] = append(q.order[c], i)
	q.count(c, 1)
	if due {
		q.await(i)
	}
	return i
}

// await makes a queued item due.
func (q *queue) await(i *item) {
	if !i.due {
		i.due = true
		q.all.due++
	}
}

// drop takes one out.
func (q *queue) drop(i *item) {
	i.gone = true
	delete(q.items, i.key)
	q.count(i.class, -1)
	if i.due {
		q.all.due--
	}
}

// again puts back what could not be said, unless there is something newer.
func (q *queue) again(list []*item) {
	for _, i := range list {
		queued := q.items[i.key]
		if queued != nil {
			queued.past.follow(i)
		} else {
			queued = q.put([]byte(i.key), i.entry, i.class, i.at)
			queued.past = i.past
		}
		if queued.tried = true; i.due {
			q.await(queued)
		}
	}
}

// pop returns the oldest of a class.
func (q *queue) pop(c class) *item {
	for len(q.order[c]) > 0 {
		i := q.order[c][0]
		q.order[c][0] = nil
		q.order[c] = q.order[c][1:]
		if !i.gone {
			q.drop(i)
			return i
		}
	}
	q.order[c] = nil
	return nil
}

// next returns what matters most, nil: there is nothing.
func (q *queue) next() *item {
	for c := range classes {
		if i := q.pop(c); i != nil {
			return i
		}
	}
	return nil
}

// filter drops what keep does not want, and returns how many that were.
func (q *queue) filter(keep func(*item) bool) (dropped uint64) {
	for _, i := range q.items {
		if !keep(i) {
			q.drop(i)
			dropped++
		}
	}
	return dropped
}
