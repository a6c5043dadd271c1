package flows

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/ipvs/connsync"
)

// Kinds of entries in the log. Each begins with its kind and a cluster.RequestID.
const (
	kindNothing byte = iota + 1
	kindElapsed      // nanoseconds
	kindBatch        // from, then parts until the end
	kindClaim        // from, then address and epoch of each, until the end
	kindRelease      // as a claim
	kindMerge        // as a batch, but the part without an address ends with part.seen
)

const (
	entryHead  = 1 + len(cluster.RequestID{})
	maxEntry   = 1 << 20
	maxClaimed = 1024 // addresses at a time
	maxElapsed = time.Hour
	// maxConn is the size of a connection with all options that Clean leaves.
	maxConn = connsync.Size6 + 2 + 255 + 2 + 16
)

// elapsed says that so much time has passed.
type elapsed time.Duration

func (d elapsed) encode() []byte {
	return binary.BigEndian.AppendUint64(append(make([]byte, 0, entryHead+8), header(kindElapsed)...),
		uint64(d))
}

func header(kind byte) []byte { return append([]byte{kind}, make([]byte, entryHead-1)...) }

// batch is what a director's kernel has said.
type batch struct {
	from  string
	parts []part
}

// part is what a batch says about one address.
type part struct {
	vip        netip.Addr
	epoch, seq uint64
	count      int
	entries    []byte  // as in a message
	seen       []int64 // update.seen of each entry; nil if none belongs to an active-active VIP
}

// claim takes addresses, or releases them, if the epoch is still the one that the sender knows.
type claim struct {
	from    string
	release bool
	vips    []claimed
}

type claimed struct {
	addr  netip.Addr
	epoch uint64
}

func appendText(b []byte, s []byte) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

func (c claim) encode() []byte {
	kind := kindClaim
	if c.release {
		kind = kindRelease
	}
	b := appendText(header(kind), []byte(c.from))
	for _, v := range c.vips {
		b = binary.BigEndian.AppendUint64(appendText(b, v.addr.AsSlice()), v.epoch)
	}
	return b
}

func (t *batch) encode() []byte {
	size := entryHead + 2 + len(t.from)
	for _, p := range t.parts {
		size += 2 + 16 + 8 + 8 + 4 + 4 + len(p.entries) + 8*len(p.seen)
	}
	b := appendText(append(make([]byte, 0, size), header(kindBatch)...), []byte(t.from))
	for _, p := range t.parts {
		b = appendText(b, p.vip.AsSlice())
		b = binary.BigEndian.AppendUint64(b, p.epoch)
		b = binary.BigEndian.AppendUint64(b, p.seq)
		b = binary.BigEndian.AppendUint32(b, uint32(p.count))
		b = binary.BigEndian.AppendUint32(b, uint32(len(p.entries)))
		b = append(b, p.entries...)
		if p.seen != nil {
			b[0] = kindMerge
			b = appendRevs(b, p.seen...)
		}
	}
	return b
}

// reader takes an entry apart. After an error it returns zeros.
type reader struct {
	b   []byte
	err error
}

func (r *reader) take(n int) []byte {
	if r.err != nil || n > len(r.b) {
		r.err = errors.New("the data is truncated")
		return make([]byte, min(n, 8))
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

func (r *reader) text() []byte { return r.take(int(binary.BigEndian.Uint16(r.take(2)))) }

func (r *reader) addr() netip.Addr {
	b := r.text()
	a, ok := netip.AddrFromSlice(b)
	if !ok && len(b) > 0 && r.err == nil {
		r.err = fmt.Errorf("invalid connection sync data: an IP address is %d bytes long", len(b))
	}
	return a
}

func (r *reader) number() uint64 { return binary.BigEndian.Uint64(r.take(8)) }

func (r *reader) count() int { return int(binary.BigEndian.Uint32(r.take(4))) }

// read returns a *batch, a claim, an elapsed, or nil for an entry that does nothing.
func (t *Table) read(e cluster.Entry) (any, error) {
	if len(e.Data) < entryHead || len(e.Data) > maxEntry {
		return nil, fmt.Errorf("invalid connection sync message: its size of %d bytes is out of range", len(e.Data))
	}
	r := reader{b: e.Data[entryHead:]}
	var c any
	switch kind := e.Data[0]; kind {
	case kindNothing:
	case kindElapsed:
		d := elapsed(r.number())
		if d < 0 || time.Duration(d) > maxElapsed {
			return nil, fmt.Errorf("invalid connection sync message: it would age the synced connections "+
				"by %v, but the allowed range is 0 to 1h",
				time.Duration(d))
		}
		c = d
	case kindBatch, kindMerge:
		b := &batch{from: string(r.text())}
		for len(r.b) > 0 && r.err == nil {
			b.parts = append(b.parts, r.part(kind))
		}
		c = b
	case kindClaim, kindRelease:
		l := claim{from: string(r.text()), release: kind == kindRelease}
		for len(r.b) > 0 && r.err == nil {
			l.vips = append(l.vips, claimed{r.addr(), r.number()})
			if !l.vips[len(l.vips)-1].addr.IsValid() || len(l.vips) > maxClaimed {
				return nil, errors.New("invalid connection sync message: its VIP list is too long or has an " +
					"invalid address")
			}
		}
		c = l
	default:
		return nil, fmt.Errorf("the log entry (type %d) was %w", kind, cluster.ErrVersion)
	}
	if r.err == nil && len(r.b) > 0 {
		r.err = errors.New("unexpected trailing bytes")
	}
	return c, r.err
}

func (r *reader) part(kind byte) part {
	p := part{vip: r.addr(), epoch: r.number(), seq: r.number(), count: r.count()}
	p.entries = r.take(r.count())
	if r.err == nil {
		r.err = p.check()
	}
	if r.err == nil && kind == kindMerge && !p.vip.IsValid() {
		p.seen = make([]int64, p.count) // check has found that many entries
		for k := range p.seen {
			p.seen[k] = r.rev()
		}
	}
	return p
}

// add appends a report, after the closes that it has displaced from the queue.
func (p *part) add(i *item, now time.Duration) {
	u := update{i.entry, notActive}
	if i.past != nil {
		if p.seen == nil {
			p.seen = slices.Repeat([]int64{notActive}, p.count)
		}
		for _, c := range i.past.closes {
			if !i.entry.Closes() || c.entry.Server() != i.entry.Server() {
				p.addUpdate(c)
			}
		}
		u.seen = i.past.seen
	}
	p.addUpdate(u)
	connsync.Entry(p.entries[len(p.entries)-len(i.entry):]).SetTimeout(i.timeout(now))
}

func (p *part) addUpdate(u update) {
	p.entries = connsync.AppendEntry(p.entries, u.entry)
	p.count++
	if p.seen != nil {
		p.seen = append(p.seen, u.seen)
	}
}

func (p *part) check() error {
	m := connsync.Entries(p.entries, p.count)
	var last connsync.Entry
	for e := m.Next(); e != nil; last, e = e, m.Next() {
		if len(e) > maxConn {
			return fmt.Errorf("invalid connection sync message: the entry for %v is too large (%d bytes)",
				e.Virtual(), len(e))
		}
		if last != nil && sameVirtual(last, e) {
			continue
		}
		if p.vip.IsValid() && virtual(e) != p.vip {
			return fmt.Errorf("invalid connection sync message: a connection to %v does not belong to VIP %v",
				e.Virtual(), p.vip)
		}
	}
	return m.Err()
}
