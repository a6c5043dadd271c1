package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/sim/internal/invariant"
	"quorate/sim/internal/store"
	"quorate/sim/scenario"
	"quorate/sim/wire"
)

// Put writes a key without any condition: what a store does with it shows whether it executes every
// entry once. Once it is acknowledged every other director is asked for it.
func (b backend) Put(c scenario.Put) error {
	w, key := b.w, c.Key
	w.form()
	m := w.anyStore()
	if c.At != "" {
		h, err := b.host(c.At)
		if err != nil {
			return err
		}
		if h.d.disk == nil {
			return fmt.Errorf("%s is not a member of the cluster", h.Name)
		}
		if m = h.d.store; m == nil {
			return fmt.Errorf("the store is not running on %s", h.Name)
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
		if m.d.store != m {
			return
		}
		if c.Lease > 0 {
			w.keepByLease(m, t.Then[0], c.Lease, func(err error) {
				text := fmt.Sprintf("holds %s with a lease of %v", key, c.Lease)
				if err != nil {
					text = fmt.Sprintf("put %s: %v", key, err)
				}
				w.note(m.d.Name, EventStore, text)
			})
			return
		}
		m.txn(t, func(res cluster.TxnResult, err error) {
			if err != nil {
				w.note(m.d.Name, EventStore, fmt.Sprintf("put %s: %v", key, err))
				return
			}
			w.note(m.d.Name, EventStore, fmt.Sprintf("put %s: done, revision %d", key, res.Rev))
			w.readBack(m, w.check.Acknowledged(m.d.view, key, ""))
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
	switch d := h.d.disk; {
	case d == nil:
		return fmt.Errorf("%s has no store", h.Name)
	case c.Full:
		d.Full = true
	case c.OK:
		h.d.repair()
	case c.Crash != "":
		d.Fate = store.Fate(slices.Index(scenario.Fates(), c.Crash))
	default:
		d.Latency = wire.Range{Min: c.Slow, Max: c.Slow}
	}
	return nil
}

// keepAliveTimes is how many times within its time to live a lease is kept alive.
const keepAliveTimes = 3

// keepByLease makes a lease, writes the key with it, and goes on to keep it alive.
func (w *World) keepByLease(m *storeMember, op cluster.Op, ttl time.Duration, done func(error)) {
	c := &invariant.Lease{Key: op.Key, TTL: ttl, Until: w.Now() + ttl} // a slow answer makes it no longer
	m.lease(cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: ttl}, func(id cluster.LeaseID, err error) {
		if err != nil {
			done(err)
			return
		}
		c.ID, op.Lease = id, id
		m.txn(cluster.Txn{Then: []cluster.Op{op}}, func(_ cluster.TxnResult, err error) {
			if done(err); err == nil {
				m.keepsKey = true
				w.check.WatchLease(m.d.view, c)
				w.after(ttl/keepAliveTimes, func() { w.keepAlive(m, c) })
			}
		})
	})
}

func (w *World) keepAlive(m *storeMember, c *invariant.Lease) {
	if m.d.store != m || c.Ended {
		return
	}
	if !m.Paused() {
		asked := w.Now()
		m.lease(cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: c.ID},
			func(_ cluster.LeaseID, err error) {
				switch {
				case err == nil:
					c.Until = max(c.Until, asked+c.TTL)
				case errors.Is(err, cluster.ErrLeaseNotFound):
					c.Ended = true
				}
			})
	}
	w.after(c.TTL/keepAliveTimes, func() { w.keepAlive(m, c) })
}

// readBack reads from every member but the writer, and checks those that can answer.
func (w *World) readBack(writer *storeMember, check func(*invariant.Host)) {
	for _, d := range w.members {
		if m := d.store; m != nil && m != writer {
			m.Read(func(err error) {
				if err == nil {
					w.reads++
					check(d.view)
				}
			})
		}
	}
}
