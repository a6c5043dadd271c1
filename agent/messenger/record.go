package messenger

import (
	"bytes"
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"quorate/agent/alert"
	"quorate/cluster"
	"quorate/cluster/stream"
	"quorate/internal/base/durable"
)

// The record of sent notifications is saved on disk and shared with the other directors. An alert
// counts as sent once one receiver has it. The record lists the receivers that still lack it, so that
// the next sender can finish the delivery.

// pieceEvery is the time between two pieces of a large record. A stream keeps only the latest
// unsent piece.
const pieceEvery = 100 * time.Millisecond

// notePending records which receivers of this sender still lack alerts that count as sent.
func (m *Messenger) notePending() {
	m.pending = map[string]alert.Told{}
	for _, o := range m.boxes {
		opening := map[string]alert.Alert{} // by key: the last waiting alert that is not a resolve
		for _, l := range o.waiting() {
			if len(l.ids) > 0 && !slices.ContainsFunc(l.ids, func(id int) bool { return m.open[id] == 0 }) {
				continue // no receiver has it, so the next sender finds it in the status
			}
			for _, a := range l.m.Alerts {
				t := m.pending[a.Key]
				t.Alert, t.At, t.Backlog = a, a.Since, cmp.Or(t.Backlog, &alert.Backlog{})
				b := t.Backlog
				if !slices.Contains(b.Pending, o.id) {
					b.Pending = append(b.Pending, o.id)
				}
				if open, waits := opening[a.Key]; !a.Over {
					opening[a.Key] = a
				} else if waits {
					b.Opening = cmp.Or(b.Opening, &alert.Undelivered{Alert: open})
					if !slices.Contains(b.Opening.Pending, o.id) {
						b.Opening.Pending = append(b.Opening.Pending, o.id)
					}
				}
				m.pending[a.Key] = t
			}
		}
	}
}

// record returns what was sent, with the receivers that still lack it.
func (m *Messenger) record() []alert.Told {
	if m.sends {
		m.notePending()
	}
	list, rest := m.machine.Told(), maps.Clone(m.pending)
	for k, t := range list {
		list[k].Backlog = rest[t.Alert.Key].Backlog
		delete(rest, t.Alert.Key)
	}
	for _, key := range slices.Sorted(maps.Keys(rest)) {
		if rest[key].Alert.Over { // the machine has forgotten it, but a receiver still shows it as open
			list = append(list, rest[key])
		}
	}
	return list
}

// inherit takes the undelivered alerts from another sender's record. It must run before the machine
// gets that record.
func (m *Messenger) inherit(list []alert.Told) {
	var fresh []alert.Told
	for _, t := range list {
		switch known := m.machine.ToldAt(t.Alert.Key); {
		case m.sends:
			if t.At.After(known) {
				fresh = append(fresh, t)
			}
		case t.At.Before(known):
		case t.Backlog == nil:
			delete(m.pending, t.Alert.Key)
		default:
			m.pending[t.Alert.Key] = t
		}
	}
	m.resume(fresh)
}

// resume queues alerts for the receivers that an earlier sender did not reach.
func (m *Messenger) resume(list []alert.Told) {
	slices.SortFunc(list, func(a, b alert.Told) int {
		return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Alert.Key, b.Alert.Key))
	})
	for _, o := range m.boxes {
		queued := map[string]bool{} // these are newer
		for _, l := range o.waiting() {
			for _, a := range l.m.Alerts {
				queued[a.Key] = true
			}
		}
		var openings, latest alert.Message
		for _, t := range list {
			b := t.Backlog
			if b == nil || !slices.Contains(b.Pending, o.id) || queued[t.Alert.Key] {
				continue
			}
			if t.Alert.Over && b.Opening != nil && slices.Contains(b.Opening.Pending, o.id) {
				openings.Alerts = append(openings.Alerts, b.Opening.Alert)
			}
			latest.Alerts = append(latest.Alerts, t.Alert)
		}
		for _, msg := range []alert.Message{openings, latest} {
			if len(msg.Alerts) > 0 {
				m.sign(&msg)
				o.add(nil, msg)
			}
		}
	}
}

// share saves the record and publishes it, the latest changes first. The other pieces continue where
// the last round stopped, so that frequent changes do not starve the end of a large record.
func (m *Messenger) share() {
	m.shared = m.record()
	m.save(m.shared)
	if m.unshared <= 0 {
		m.cursor = 0
	}
	n := m.publish(m.shared)
	m.shared = m.shared[n:]
	m.unshared = len(m.shared)
	m.nextPiece = time.After(pieceEvery)
}

// A restarted director publishes its record a few times, while the others reconnect. In a rolling upgrade they
// may have restarted too, before they had saved its last change. An old record is not published, because it may
// list alerts that the others have resolved and forgotten.
const (
	repeatEvery  = 2 * time.Second
	repeatCount  = 4
	repeatWithin = time.Minute // of the last change
)

// planRepeats returns the timer of the first repetition, or nil, and their number.
func planRepeats(path string) (<-chan time.Time, int) {
	if st, err := os.Stat(path); err != nil || time.Since(st.ModTime()) > repeatWithin {
		return nil, 0
	}
	return time.After(repeatEvery), repeatCount
}

// publishPiece publishes the next piece of a large record.
func (m *Messenger) publishPiece() {
	if m.nextPiece = nil; m.unshared <= 0 {
		return
	}
	if m.cursor >= len(m.shared) {
		m.cursor = 0
	}
	n := m.publish(m.shared[m.cursor:])
	m.cursor, m.unshared, m.nextPiece = m.cursor+n, m.unshared-n, time.After(pieceEvery)
}

// publish sends as many entries as one frame holds, and returns their number.
func (m *Messenger) publish(list []alert.Told) (n int) {
	for size := len("[]"); n < len(list); n++ {
		if size += len(cluster.JSON(list[n])) + len(","); size > stream.MaxData && n > 0 {
			break
		}
	}
	if err := m.cfg.Publish(cluster.JSON(list[:n])); err != nil {
		m.cfg.Log.Warn("cannot tell the other directors which notifications were sent; some may "+
			"be sent again", "error", err)
	}
	return n
}

// save writes the record for the next process.
func (m *Messenger) save(list []alert.Told) {
	b := cluster.JSON(list)
	if len(list) == 0 || bytes.Equal(b, m.kept) {
		return
	}
	m.kept = b
	if err := durable.ReplaceFile(filepath.Join(m.cfg.Dir, fileName), b); err != nil {
		m.cfg.Log.Debug("cannot save the record of sent notifications", "error", err) // shown in status
	}
}
