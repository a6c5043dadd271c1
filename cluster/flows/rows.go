package flows

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"quorate/ipvs/connsync"
)

// rows keeps connections without options, which have one size.
type rows struct {
	size   int
	seed   uint64 // keeps clients from choosing ports that all end up in one place
	n      int
	chunks []chunk
	index  [shards][]slot // by hash
	used   [shards]int
}

// slot is where the index has a connection: 1 + its place, and most of its hash, so that neither a
// search nor a change of the index looks at others. 0: it is free.
type slot uint64

func slotOf(place int, h uint64) slot { return slot(h>>8<<32 | uint64(place+1)) }

func (s slot) place() int { return int(uint32(s)) - 1 }

// home is where it should be in a list.
func (s slot) home(mask int) int { return int(s>>32) & mask }

// chunk has the connections of a range of places.
type chunk struct {
	b      []byte
	frozen bool // a snapshot reads it: who writes makes a copy
}

const (
	chunkRows = 4096
	shards    = 256 // so that no index is large when it has to grow
	offTime   = 20  // of the deadline
)

// Where the key of a connection is, besides its protocol: ports of client and service, and behind
// offKey their addresses.
const (
	offPorts = 10
	offKey   = 24
)

func template(e []byte) byte { return e[6] & 0x10 } // connsync.Template

// hash is that of the key. It is private to this process. It reads the fields in place, whereas xxhash
// would need a copy of the key.
func (r *rows) hash(e connsync.Entry) uint64 {
	const odd1, odd2 = 0x9e3779b97f4a7c15, 0xd6e8feb86659fd93
	secret := r.seed*odd2 ^ odd1
	h := uint64(binary.LittleEndian.Uint32(e[offPorts:])) | uint64(e[1])<<32 | uint64(template(e))<<40
	h = fold(h^secret, uint64At(e[offKey:])^r.seed^odd2)
	if r.size == connsync.Size6 {
		h = fold(h^secret, uint64At(e[offKey+8:])^r.seed^odd2)
		h = fold(h^uint64At(e[offKey+16:])^secret, uint64At(e[offKey+24:])^r.seed^odd2)
	}
	return fold(h, odd1)
}

func uint64At(b []byte) uint64 { return binary.LittleEndian.Uint64(b) }

func fold(a, b uint64) uint64 {
	high, low := bits.Mul64(a, b)
	return high ^ low
}

// sameBase compares the keys of two entries of one family, without their options.
func sameBase(a, b []byte, size int) bool {
	if a[1] != b[1] || template(a) != template(b) || [4]byte(a[offPorts:]) != [4]byte(b[offPorts:]) {
		return false
	}
	if size == connsync.Size6 {
		return [32]byte(a[offKey:]) == [32]byte(b[offKey:])
	}
	return [8]byte(a[offKey:]) == [8]byte(b[offKey:])
}

func (r *rows) len() int { return r.n }

func (r *rows) at(place int) connsync.Entry {
	from := int(uint(place)%chunkRows) * r.size
	return r.chunks[uint(place)/chunkRows].b[from : from+r.size : from+r.size]
}

func (r *rows) change(place int) connsync.Entry {
	if c := &r.chunks[place/chunkRows]; c.frozen {
		*c = chunk{b: bytes.Clone(c.b)}
	}
	return r.at(place)
}

func (r *rows) find(e connsync.Entry, h uint64) (place int) {
	shard, at, ok := r.slot(e, h)
	if !ok {
		return -1
	}
	return r.index[shard][at].place()
}

// fetch has the processor get what find will look at. It gets that of several connections at a
// time, where find waits for the memory at each.
func (r *rows) fetch(h uint64) slot {
	list := r.index[h%shards]
	if len(list) == 0 {
		return 0
	}
	return list[slotOf(0, h).home(len(list)-1)]
}

// slot returns where the index has the connection, or where it would be.
func (r *rows) slot(e []byte, h uint64) (shard, at int, found bool) {
	shard = int(h % shards)
	list := r.index[shard]
	if len(list) == 0 {
		return shard, 0, false
	}
	mask, want := len(list)-1, slotOf(0, h)
	for at = want.home(mask); list[at] != 0; at = (at + 1) & mask {
		if x := list[at]; x>>32 == want>>32 && sameBase(r.at(x.place()), e, r.size) {
			return shard, at, true
		}
	}
	return shard, at, false
}

func occupy(list []slot, x slot) {
	mask := len(list) - 1
	at := x.home(mask)
	for list[at] != 0 {
		at = (at + 1) & mask
	}
	list[at] = x
}

func (r *rows) add(e connsync.Entry, h uint64) (place int) {
	shard := int(h % shards)
	if list := r.index[shard]; 3*(r.used[shard]+1) > 2*len(list) {
		larger := make([]slot, max(16, 2*len(list)))
		for _, x := range list {
			if x != 0 {
				occupy(larger, x)
			}
		}
		r.index[shard] = larger
	}
	place = r.n
	if place/chunkRows == len(r.chunks) {
		r.chunks = append(r.chunks, chunk{b: make([]byte, chunkRows*r.size)})
	}
	r.n++
	copy(r.change(place), e[:r.size])
	occupy(r.index[shard], slotOf(place, h))
	r.used[shard]++
	return place
}

func (r *rows) remove(place int) {
	shard, at, _ := r.slot(r.at(place), r.hash(r.at(place)))
	r.unindex(shard, at)
	r.n--
	if last := r.n; place != last {
		h := r.hash(r.at(last))
		shard, at, _ := r.slot(r.at(last), h)
		r.index[shard][at] = slotOf(place, h)
		copy(r.change(place), r.at(last))
	}
	for k := len(r.chunks) - 1; k > (r.n+chunkRows-1)/chunkRows; k-- { // one is kept for the next ones
		r.chunks[k] = chunk{}
		r.chunks = r.chunks[:k]
	}
}

// unindex frees a slot, and moves those behind it that were to be there.
func (r *rows) unindex(shard, at int) {
	list := r.index[shard]
	mask := len(list) - 1
	for next := (at + 1) & mask; list[next] != 0; next = (next + 1) & mask {
		if (next-list[next].home(mask))&mask >= (next-at)&mask {
			list[at] = list[next]
			at = next
		}
	}
	list[at] = 0
	r.used[shard]--
}

// freeze returns the connections as they are, for whoever reads them while others change.
func (r *rows) freeze() (chunks [][]byte) {
	for i := 0; i*chunkRows < r.n; i++ {
		r.chunks[i].frozen = true
		chunks = append(chunks, r.chunks[i].b[:min(chunkRows, r.n-i*chunkRows)*r.size])
	}
	return chunks
}

// digest is a number for a connection as all directors have it: it depends on everything but time.
func digest(row connsync.Entry) uint64 {
	var space [connsync.Size6]byte
	return digestInPlace(append(space[:0], row...))
}

// digestInPlace is digest, and overwrites the row's timeout.
func digestInPlace(row connsync.Entry) uint64 {
	row.SetTimeout(0)
	return xxhash.Sum64(row)
}
