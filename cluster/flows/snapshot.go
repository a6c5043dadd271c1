package flows

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/ipvs/connsync"
)

const snapshotMagic = "quorateFT\x01"

// Freeze implements cluster.StateMachine.
func (t *Table) Freeze() (snapshot func() []byte) {
	head := append([]byte(nil), snapshotMagic...)
	for _, n := range []uint64{uint64(t.now), uint64(t.swept), uint64(t.rev), t.full, t.epochs,
		uint64(len(t.vips))} {
		head = binary.BigEndian.AppendUint64(head, n)
	}
	for _, v := range t.vips {
		head = appendText(head, v.Addr.AsSlice())
		head = appendText(head, []byte(v.Owner))
		released := uint64(0)
		if v.Released {
			released = 1
		}
		for _, n := range []uint64{v.Epoch, v.Seq, released} {
			head = binary.BigEndian.AppendUint64(head, n)
		}
	}
	head = binary.BigEndian.AppendUint64(head, uint64(len(t.tellers)))
	for _, name := range slices.Sorted(maps.Keys(t.tellers)) {
		head = binary.BigEndian.AppendUint64(appendText(head, []byte(name)), t.tellers[name])
	}
	rows := [][][]byte{t.rows[0].freeze(), t.rows[1].freeze()}
	counts := []int{t.rows[0].n, t.rows[1].n}
	optioned := slices.Clone(t.optioned.list)
	appendHistory, size := t.freezeHistory(), t.Bytes()
	return func() []byte {
		b := slices.Grow(head, size+3*16)
		for k, chunks := range rows {
			b = appendConns(b, counts[k], func(b []byte) []byte {
				for _, c := range chunks {
					b = append(b, c...)
				}
				return b
			})
		}
		b = appendConns(b, len(optioned), func(b []byte) []byte { return appendEntries(b, optioned) })
		return appendHistory(b)
	}
}

// appendConns appends connections as in a message, behind their number and size.
func appendConns(b []byte, count int, conns func([]byte) []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(count))
	at := len(b)
	b = conns(append(b, make([]byte, 8)...))
	binary.BigEndian.PutUint64(b[at:], uint64(len(b)-at-8))
	return b
}

// appendEntries aligns them among themselves, wherever b ends.
func appendEntries(b []byte, list []connsync.Entry) []byte {
	var conns []byte
	for _, e := range list {
		conns = connsync.AppendEntry(conns, e)
	}
	return append(b, conns...)
}

// conns reads what appendConns has written.
func (r *reader) conns() connsync.Message {
	count, size := r.number(), r.number()
	if r.err == nil && (count > MaxConns || size > uint64(len(r.b))) {
		r.err = fmt.Errorf("its connection list has an invalid size (%d connections, %d bytes)", count, size)
	}
	if r.err != nil {
		return connsync.Message{}
	}
	return connsync.Entries(r.take(int(size)), int(count))
}

// Restore implements cluster.StateMachine.
func (t *Table) Restore(b []byte) error {
	n, err := restored(b, t.rows[0].seed)
	if err != nil {
		return fmt.Errorf("%w: %w", cluster.ErrCorrupt, err)
	}
	*t = *n
	return nil
}

func restored(b []byte, seed uint64) (*Table, error) {
	if len(b) < len(snapshotMagic) || string(b[:len(snapshotMagic)]) != snapshotMagic {
		return nil, fmt.Errorf("it does not begin with the header %q", snapshotMagic)
	}
	t := NewTable(seed)
	r := reader{b: b[len(snapshotMagic):]}
	t.now, t.swept, t.rev = time.Duration(r.number()), time.Duration(r.number()), int64(r.number())
	t.full, t.epochs = r.number(), r.number()
	t.lost, t.claimed, t.templates = t.rev, t.rev, t.rev
	if t.now < 0 || t.rev < 0 {
		return nil, errors.New("its time or revision is negative")
	}
	vips := r.number()
	if vips < 1 || vips > maxVIPs {
		return nil, fmt.Errorf("it has an invalid number of VIPs (%d)", vips)
	}
	t.vips = nil
	for k := range int(vips) {
		v := &VIP{Addr: r.addr(), Owner: string(r.text()), Epoch: r.number(), Seq: r.number(),
			Released: r.number() == 1}
		if k == 0 && v.Addr.IsValid() || k > 0 && r.err == nil && t.vips[k-1].Addr.Compare(v.Addr) >= 0 {
			return nil, errors.New("its VIPs are out of order")
		}
		t.vips = append(t.vips, v)
	}
	tellers := r.number()
	for range min(tellers, maxTellers) {
		t.tellers[string(r.text())] = r.number()
	}
	if r.err == nil && uint64(len(t.tellers)) != tellers {
		return nil, fmt.Errorf("it lists a director twice (%d entries, %d different names)",
			tellers, len(t.tellers))
	}
	for _, s := range t.stores() {
		if err := t.restore(s, r.conns()); err != nil {
			return nil, err
		}
	}
	if r.err == nil && len(r.b) > 0 {
		t.restoreHistory(&r)
	}
	if r.err == nil && len(r.b) > 0 {
		r.err = errors.New("unexpected trailing bytes")
	}
	return t, r.err
}

func (t *Table) restore(s store, m connsync.Message) error {
	for e := m.Next(); e != nil; e = m.Next() {
		if t.storeOf(e) != s {
			return fmt.Errorf("its entry for client %v and service %v is in the wrong connection list",
				e.Client(), e.Virtual())
		}
		if s.len() >= t.maxOf(s) {
			return fmt.Errorf("one of its connection lists exceeds the limit of %d entries", t.maxOf(s))
		}
		hash := s.hash(e)
		place := s.find(e, hash)
		if place >= 0 {
			return fmt.Errorf("duplicate connection from %v to %v", e.Client(), e.Virtual())
		}
		s.add(e, hash)
		v := t.belongs(e)
		v.Conns++
		v.Digest += digest(e)
	}
	return m.Err()
}
