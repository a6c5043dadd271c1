package flows

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"quorate/ipvs/connsync"
)

const templatesMagic = "quorate templates 1\n"

// TemplatesRev is the revision of the last word about a template. While it stays, so does what a
// file of them has.
func (t *Table) TemplatesRev() int64 { return t.templates }

// Templates returns the persistence templates for a file, so that clients are sent to their servers
// after all directors have been down.
func (t *Table) Templates(now time.Time) []byte {
	var conns []byte
	count := 0
	for p := (Place{}); !p.Done(); {
		t.Walk(&p, t.Len()+1, func(e connsync.Entry) {
			if e.IsTemplate() {
				conns = connsync.AppendEntry(conns, e)
				count++
			}
		})
	}
	b := binary.BigEndian.AppendUint64([]byte(templatesMagic), uint64(now.Unix()))
	b = appendConns(b, count, func(b []byte) []byte { return append(b, conns...) })
	return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
}

// Recall puts the templates of a file into an empty table, from which the first group after a start
// of all directors is founded. A file that is damaged changes nothing.
func (t *Table) Recall(file []byte, now time.Time) error {
	if t.rev != 0 || t.Len() > 0 {
		return errors.New("the entries saved on disk were not loaded, because they could overwrite newer " +
			"ones from connection sync")
	}
	head, sum := len(templatesMagic), len(file)-8
	if sum < head || string(file[:head]) != templatesMagic ||
		binary.BigEndian.Uint64(file[sum:]) != xxhash.Sum64(file[:sum]) {
		return errors.New("the saved file is damaged, or from another version of quorate")
	}
	r := reader{b: file[head:sum]}
	away := max(0, now.Unix()-int64(r.number()))
	m := r.conns()
	var list []connsync.Entry
	for e := m.Next(); e != nil; e = m.Next() {
		if !e.IsTemplate() {
			return errors.New("the saved file is damaged: it has entries of the wrong type")
		}
		if left := int64(e.Timeout()) - away; left > 0 {
			e = append(connsync.Entry(nil), e...)
			e.SetTimeout(uint32(left))
			list = append(list, e)
		}
	}
	if err := errors.Join(r.err, m.Err()); err != nil {
		return fmt.Errorf("the saved file is damaged: %w", err)
	}
	t.rev = 1
	for _, e := range list {
		t.put(t.vips[0], e, t.storeOf(e).hash(e))
	}
	t.lost = t.rev
	return nil
}
