package sim

import (
	"fmt"
	"slices"

	"quorate/cluster"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// Put writes a key without any condition: what a store does with it shows whether it executes every
// entry once. Once it is acknowledged every other director is asked for it.
func (b backend) Put(c scenario.Put) error {
	w, key := b.w, c.Key
	w.form()
	var m *storeMember
	if c.At != "" {
		h, err := b.host(c.At)
		if err != nil {
			return err
		}
		if h.disk == nil {
			return fmt.Errorf("%s is not a member of the cluster", h.Name)
		}
		if m = h.store; m == nil {
			return fmt.Errorf("the store is not running on %s", h.Name)
		}
	}
	for _, h := range w.members {
		if h.store != nil && !h.store.paused() && (m == nil || c.At == "" && !m.electing() &&
			h.store.electing()) {
			m = h.store
		}
	}
	t := cluster.Txn{Then: []cluster.Op{{Key: key, Value: []byte(c.Value)}}}
	if err := t.Check(); err != nil {
		return err
	}
	if m == nil {
		w.note("", EventStore, "put "+key+": no director answers")
		return nil
	}
	w.after(0, func() {
		if m.h.store != m {
			return
		}
		if c.Lease > 0 {
			w.keepByLease(m, t.Then[0], c.Lease, func(err error) {
				text := fmt.Sprintf("keeps %s by a lease of %v", key, c.Lease)
				if err != nil {
					text = fmt.Sprintf("put %s: %v", key, err)
				}
				w.note(m.h.Name, EventStore, text)
			})
			return
		}
		m.txn(t, func(res cluster.TxnResult, err error) {
			if err != nil {
				w.note(m.h.Name, EventStore, fmt.Sprintf("put %s: %v", key, err))
				return
			}
			w.note(m.h.Name, EventStore, fmt.Sprintf("put %s: done, revision %d", key, res.Rev))
			w.judge.acknowledged(m, key, "")
			w.judge.readBack(m)
		})
	})
	return nil
}

// Disk hurts a director's disk.
func (b backend) Disk(c scenario.Disk) error {
	h, err := b.host(c.Node)
	if err != nil {
		return err
	}
	b.w.form()
	switch d := h.disk; {
	case d == nil:
		return fmt.Errorf("%s has no store", h.Name)
	case c.Full:
		d.full = true
	case c.OK:
		h.repair()
	case c.Crash != "":
		d.fate = fate(slices.Index(scenario.Fates(), c.Crash))
	default:
		d.latency = wire.Range{Min: c.Slow, Max: c.Slow}
	}
	return nil
}

// repair makes a disk good again and opens a store that has failed.
func (h *Host) repair() {
	h.disk.full, h.disk.latency, h.disk.fate = false, syncLatency, fateByChance
	if h.store == nil && h.on && (h.proc != nil || !h.ran) {
		h.openStore()
	}
}
