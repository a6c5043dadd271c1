package flows

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
)

// writerID identifies a director in a stamp.
type writerID uint32

func writerOf(name string) writerID { return writerID(xxhash.Sum64String(name)) }

// lineage is how a row of an active-active VIP reached its state.
type lineage uint8

const (
	original lineage = iota // nothing special
	reused                  // it replaced an earlier connection with the same addresses and ports
	orphan                  // it was over when first reported, so its real server may be a guess
	disputed                // its last writer has the connection on another real server
	lineages
)

// stamp is the write history of a row of an active-active VIP, in table revisions. Other rows have
// the zero stamp.
type stamp struct {
	changed int64 // last write that was more than a refresh
	wrote   int64 // last write
	before  int64 // last write by a director other than writer
	writer  writerID
	lineage lineage
}

const stampSize = 3*8 + 4 + 1 // in a snapshot

// foreign returns the revision of the last write by any director but w.
func (s stamp) foreign(w writerID) int64 {
	if s.writer == w {
		return s.before
	}
	return s.wrote
}

// changedBy reports whether w made the last change, and no other director has written since.
func (s stamp) changedBy(w writerID) bool { return s.changed > s.foreign(w) }

// stamps holds the stamps of one store, by place. It allocates nothing for zero stamps.
type stamps struct {
	chunks []stampChunk
	used   int // stamps that are not zero
}

type stampChunk struct {
	list   []stamp // nil: all zero
	frozen bool    // shared with a snapshot, so copied before a write
}

func (s *stamps) at(place int) stamp {
	if k := place / chunkRows; k < len(s.chunks) && s.chunks[k].list != nil {
		return s.chunks[k].list[place%chunkRows]
	}
	return stamp{}
}

func (s *stamps) set(place int, to stamp) {
	switch old := s.at(place); {
	case old == to:
		return
	case old == stamp{}:
		s.used++
	case to == stamp{}:
		s.used--
	}
	for len(s.chunks) <= place/chunkRows {
		s.chunks = append(s.chunks, stampChunk{})
	}
	c := &s.chunks[place/chunkRows]
	if c.list == nil || c.frozen {
		list := make([]stamp, chunkRows)
		copy(list, c.list)
		*c = stampChunk{list: list}
	}
	c.list[place%chunkRows] = to
}

// remove mirrors store.remove, which moves the last row to the freed place.
func (s *stamps) remove(place, last int) {
	s.set(place, s.at(last))
	s.set(last, stamp{})
	if keep := last/chunkRows + 2; s.used == 0 {
		s.chunks = nil
	} else if keep < len(s.chunks) {
		s.chunks = slices.Delete(s.chunks, keep, len(s.chunks))
	}
}

// history is the replicated state that only active-active VIPs need.
type history struct {
	stamps      [3]stamps     // in the order of Table.stores
	sweeps      [2]int64      // revisions of the last two sweeps, the older first
	forgotten   int64         // revision of the latest close whose row has expired
	forgottenAt time.Duration // when the last closed row expired
}

func (h *history) used() int { return h.stamps[0].used + h.stamps[1].used + h.stamps[2].used }

// empty reports whether snapshots omit the history. Releases without active-active VIPs can read those.
func (h *history) empty() bool { return h.used() == 0 && h.sweeps[1] == 0 }

// keepHistory is how long the history outlasts the last closed connection of an active-active VIP.
const keepHistory = 15 * time.Minute

// swept records a sweep.
func (h *history) swept(rev int64, now time.Duration) {
	h.sweeps = [2]int64{h.sweeps[1], rev}
	if h.used() == 0 && (h.forgotten == 0 || now >= h.forgottenAt+keepHistory) {
		*h = history{}
	}
}

func (t *Table) stampsOf(s store) *stamps {
	all := t.stores()
	return &t.history.stamps[slices.Index(all[:], s)]
}

// freezeHistory returns a function that appends the current history to a snapshot.
func (t *Table) freezeHistory() func([]byte) []byte {
	h := t.history
	if h.empty() {
		return func(b []byte) []byte { return b }
	}
	var rows [3]int
	for k, s := range t.stores() {
		chunks := h.stamps[k].chunks
		for i := range chunks {
			chunks[i].frozen = true
		}
		rows[k], h.stamps[k].chunks = s.len(), slices.Clone(chunks)
	}
	return func(b []byte) []byte {
		b = appendRevs(b, h.sweeps[0], h.sweeps[1], h.forgotten, int64(h.forgottenAt))
		for k, n := range rows {
			for place := range n {
				s := h.stamps[k].at(place)
				b = appendRevs(b, s.changed, s.wrote, s.before)
				b = append(binary.BigEndian.AppendUint32(b, uint32(s.writer)), byte(s.lineage))
			}
		}
		return b
	}
}

// historyBytes is the size of the history in a snapshot.
func (t *Table) historyBytes() int {
	if t.history.empty() {
		return 0
	}
	return 4*8 + t.Len()*stampSize
}

func appendRevs(b []byte, revs ...int64) []byte {
	for _, rev := range revs {
		b = binary.BigEndian.AppendUint64(b, uint64(rev))
	}
	return b
}

func (r *reader) rev() int64 { return int64(r.number()) }

// restoreHistory reads what freezeHistory wrote.
func (t *Table) restoreHistory(r *reader) {
	h := &t.history
	h.sweeps, h.forgotten, h.forgottenAt = [2]int64{r.rev(), r.rev()}, r.rev(), time.Duration(r.number())
	valid := true
	for k, s := range t.stores() {
		for place := 0; place < s.len() && r.err == nil; place++ {
			x := stamp{r.rev(), r.rev(), r.rev(), writerID(r.count()), lineage(r.take(1)[0])}
			valid = valid && x.lineage < lineages
			h.stamps[k].set(place, x)
		}
	}
	if r.err == nil && (!valid || h.empty()) {
		r.err = errors.New("its history of active-active connections is invalid")
	}
}
