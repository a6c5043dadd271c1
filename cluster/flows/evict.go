package flows

import "quorate/ipvs/connsync"

// worth orders the entries of a full table: the lowest class goes first, and within it the entry that
// expires first.
type worth struct {
	class    worthClass
	deadline uint32
}

type worthClass uint8

const (
	worthNothing   worthClass = iota // finished, or timed out
	worthClosing                     // half closed or half open
	worthDatagrams                   // a UDP flow
	worthLongLived                   // an established connection or a template
)

func worthOf(e connsync.Entry, deadline uint32) worth {
	switch {
	case e.Over():
		return worth{worthNothing, deadline}
	case e.Closes() || e.Opens():
		return worth{worthClosing, deadline}
	case e.Protocol() == protocolUDP && !e.IsTemplate():
		return worth{worthDatagrams, deadline}
	}
	return worth{worthLongLived, deadline}
}

func (w worth) less(o worth) bool {
	return w.class < o.class || w.class == o.class && w.deadline < o.deadline
}

const (
	// evictAmong is how many short-lived entries makeRoom compares.
	evictAmong = 4
	// evictSamples bounds the search for them. It finds one almost surely if they fill a sixth of the table.
	evictSamples = 96
)

// makeRoom evicts the entry of least worth in a sample, unless the new entry is worth less. The sample
// depends only on replicated state, so all directors evict the same entry. It is spread over the table,
// because connections that were opened together are neighbours.
func (t *Table) makeRoom(s store, least worth) bool {
	victim := -1
	for k, found := uint64(0), 0; k < evictSamples && found < evictAmong; k++ {
		const golden = 0x9e3779b97f4a7c15 // multiples of the golden ratio are evenly spread
		place := int((t.full*evictSamples + k) * golden >> 32 * uint64(s.len()) >> 32)
		row := s.at(place)
		w := worthOf(row, row.Timeout())
		if t.timedOut(row) {
			w.class = worthNothing
		}
		if w.class < worthLongLived {
			found++
		}
		if w.less(least) {
			victim, least = place, w
		}
	}
	if t.full++; least.class == worthLongLived {
		t.displaced++
	}
	if victim >= 0 {
		t.remove(s, victim)
	}
	return victim >= 0
}
