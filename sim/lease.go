package sim

import (
	"errors"
	"fmt"
	"time"

	"quorate/cluster"
	"quorate/cluster/replica"
)

// leasedKey is a key that a director keeps by a lease for as long as its daemon runs.
type leasedKey struct {
	holder *storeMember
	key    string
	id     cluster.LeaseID
	ttl    time.Duration
	until  time.Duration // the lease may not end before
	// what the judge has seen of the key: that it is there, and that it is gone
	written, ended bool
}

// keepAliveTimes is how many times within its time to live a lease is kept alive.
const keepAliveTimes = 3

// keepByLease makes a lease, writes the key with it, and goes on to keep it alive.
func (w *World) keepByLease(m *storeMember, op cluster.Op, ttl time.Duration, done func(error)) {
	c := &leasedKey{holder: m, key: op.Key, ttl: ttl, until: w.now + ttl} // a slow answer makes it no longer
	m.lease(cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: ttl}, func(id cluster.LeaseID, err error) {
		if err != nil {
			done(err)
			return
		}
		c.id, op.Lease = id, id
		m.txn(cluster.Txn{Then: []cluster.Op{op}}, func(_ cluster.TxnResult, err error) {
			if done(err); err == nil {
				w.judge.store.leased = append(w.judge.store.leased, c)
				w.after(ttl/keepAliveTimes, func() { w.keepAlive(c) })
			}
		})
	})
}

func (w *World) keepAlive(c *leasedKey) {
	m := c.holder
	if m.h.store != m || c.ended {
		return
	}
	if !m.paused() {
		asked := w.now
		m.lease(cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: c.id},
			func(_ cluster.LeaseID, err error) {
				switch {
				case err == nil:
					c.until = max(c.until, asked+c.ttl)
				case errors.Is(err, cluster.ErrLeaseNotFound):
					c.ended = true
				}
			})
	}
	w.after(c.ttl/keepAliveTimes, func() { w.keepAlive(c) })
}

// lease asks for a change of a lease.
func (m *storeMember) lease(l cluster.LeaseChange, done func(cluster.LeaseID, error)) {
	m.ask(func(id cluster.RequestID) replica.Event {
		return replica.Propose{ID: id, Data: cluster.Command{ID: id, Lease: l}.Encode()}
	}, func(a replica.Answer) {
		id, _ := a.Result.(cluster.LeaseID)
		done(id, a.Err)
	})
}

// leases looks, each time the common log has grown, whether a key has gone with its lease too
// early.
func (j *judge) leases() {
	for _, c := range j.store.leased {
		if kv, there := j.store.model.Get(c.key); there && kv.Lease == c.id {
			c.written = true
			continue
		}
		if !c.written || c.ended { // the answer may come before the judge has looked
			continue
		}
		c.ended = true
		j.w.note("", EventStore, c.key+" goes with the lease of "+c.holder.h.Name)
		// The clock that the leader counts by may be off by more than anybody's real one.
		if early := c.until - j.w.now; early > c.ttl/100 {
			j.violated("key %s was deleted %v before the lease of %s expired",
				c.key, early.Round(time.Millisecond),
				c.holder.h.Name)
		}
	}
}

// outlived finds a key that is still there although its holder is dead and somebody has led for
// longer than its lease lasts.
func (j *judge) outlived() string {
	const slack = 3 * time.Second // the leader counts whole seconds, and a lease begins with the next one
	terms := j.w.lanes.terms
	for _, c := range j.store.leased {
		if kv, there := j.store.model.Get(c.key); !there || kv.Lease != c.id ||
			c.holder.h.store == c.holder ||
			len(terms) == 0 {
			continue
		}
		if over := j.w.now - max(c.until, terms[len(terms)-1].at+c.ttl); over > slack {
			return fmt.Sprintf("key %s still exists %v after the lease of the dead "+
				"director %s expired", c.key,
				over.Round(time.Millisecond), c.holder.h.Name)
		}
	}
	return ""
}
