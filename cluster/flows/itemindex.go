package flows

import (
	"bytes"

	"github.com/cespare/xxhash/v2"

	"quorate/ipvs/connsync"
)

// keyed is a report with the hash of its key, which serves the table and the queues alike. It is valid for
// one table.
type keyed struct {
	connsync.Entry
	hash uint64
}

func (t *Table) keyed(e connsync.Entry) keyed {
	rows := &t.rows[e[0]&1]
	k := keyed{e, rows.hash(e)}
	if len(e) > rows.size { // a client may have thousands of such templates
		k.hash ^= xxhash.Sum64(e[rows.size:])
	}
	return k
}

// sameKey reports whether two entries are about one connection, see appendKey.
func sameKey(a, b connsync.Entry) bool {
	size := connsync.Size4
	if a.Is6() {
		size = connsync.Size6
	}
	return a[0] == b[0] && sameBase(a, b, size) && bytes.Equal(a[size:], b[size:])
}

// itemIndex finds items by their key. A Go map would allocate each key and hash it again.
// An item is in one index at a time. The zero value is empty.
type itemIndex struct {
	buckets []*item // each is a list, see item.chain
	n       int
}

// keptBuckets is the size up to which an index stays allocated while it is empty.
const keptBuckets = 4096

func (x *itemIndex) bucket(hash uint64) **item { return &x.buckets[hash&uint64(len(x.buckets)-1)] }

func (x *itemIndex) find(k keyed) *item {
	if x.n == 0 {
		return nil
	}
	i := *x.bucket(k.hash)
	for i != nil && (i.hash != k.hash || !sameKey(i.entry, k.Entry)) {
		i = i.chain
	}
	return i
}

func (x *itemIndex) add(i *item) {
	if x.n >= len(x.buckets) {
		x.rebuild(max(16, 4*x.n), nil)
	}
	b := x.bucket(i.hash)
	i.chain, *b = *b, i
	x.n++
}

func (x *itemIndex) remove(i *item) {
	link := x.bucket(i.hash)
	for *link != i {
		link = &(*link).chain
	}
	*link, i.chain = i.chain, nil
	if x.n--; x.n == 0 && len(x.buckets) > keptBuckets {
		x.buckets = nil
	}
}

// rebuild moves the items into a power of two of buckets. With a table, it gives them that table's hashes.
func (x *itemIndex) rebuild(size int, t *Table) {
	old := *x
	*x = itemIndex{buckets: make([]*item, size)}
	old.each(func(i *item) {
		if t != nil {
			i.hash = t.keyed(i.entry).hash
		}
		x.add(i)
	})
}

// each calls f, which may remove its item, for all items.
func (x *itemIndex) each(f func(*item)) {
	for _, i := range x.buckets {
		for i != nil {
			next := i.chain
			f(i)
			i = next
		}
	}
}

// spare keeps the items of answered batches for the next reports, so that those cause no garbage.
type spare []*item

func (s *spare) take() *item {
	n := len(*s) - 1
	if n < 0 {
		return new(item)
	}
	i := (*s)[n]
	*s = (*s)[:n]
	return i
}

// give takes items to which nothing else refers.
func (s *spare) give(list ...*item) {
	*s = append(*s, list[:min(len(list), 2*backlogConns-len(*s))]...)
}
