package flows

import (
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// queue has what is to be said about the connections of one address: of each only the latest.
type queue struct {
	items itemIndex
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
	spare   spare
}

func (t *tally) total() int { return t.size[closing] + t.size[fresh] + t.size[refresh] + t.size[brief] }

// item is a connection on its way into the log.
type item struct {
	hash   uint64 // see keyed
	chain  *item  // see itemIndex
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

func (q *queue) len() int { return q.items.n }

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

// put takes what was heard last. old is the queued item with its key, or nil. Something more important that has
// not been said yet stays so.
func (q *queue) put(k keyed, old *item, c class, at time.Duration) *item {
	tried, due := false, false
	if old != nil {
		tried, due, old.peeked = old.tried, old.due, false
		if old.entry, old.at = append(old.entry[:0], k.Entry...), at; old.class <= c {
			return old
		}
		q.drop(old)
	}
	i := q.all.spare.take()
	i.hash, i.past, i.at, i.class = k.hash, nil, at, c
	i.due, i.tried, i.peeked, i.gone = false, tried, false, false
	i.entry = append(i.space[:0], k.Entry...)
	q.items.add(i)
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
	q.items.remove(i)
	q.count(i.class, -1)
	if i.due {
		q.all.due--
	}
}

// again puts back what could not be said, unless there is something newer.
func (q *queue) again(list []*item) {
	for _, i := range list {
		k := keyed{i.entry, i.hash}
		queued := q.items.find(k)
		if queued != nil {
			queued.past.follow(i)
		} else {
			queued = q.put(k, nil, i.class, i.at)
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

// take moves items to a list, those that matter most first, for as long as wanted returns true for the last one.
func (q *queue) take(list []*item, wanted func(*item) (more bool)) []*item {
	for c := range classes {
		order := q.order[c]
		for k, i := range order {
			if i.gone {
				continue
			}
			q.drop(i)
			if list = append(list, i); !wanted(i) {
				clear(order[:k+1])
				q.order[c] = order[k+1:]
				return list
			}
		}
		if clear(order); cap(order) > backlogConns {
			order = nil
		}
		q.order[c] = order[:0]
	}
	return list
}

// filter drops what keep does not want, and returns how many that were.
func (q *queue) filter(keep func(*item) bool) (dropped uint64) {
	q.items.each(func(i *item) {
		if !keep(i) {
			q.drop(i)
			dropped++
		}
	})
	return dropped
}
