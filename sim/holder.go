package sim

import (
	"fmt"
	"slices"
	"time"

	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/config"
	"quorate/node"
)

// leaseholder has the leases of a director (takeover quorum), for as long as its store runs.
type leaseholder struct {
	*holder.Holder
	seen int64 // revision of the keys that it knows
	lost bool  // whether nobody gives leases, as last told
	wait uint64
}

// wantLeases says what the vrrp worker wants, and again each second.
func (h *Host) wantLeases(a node.WantLeases) {
	again := h.want.Number == 0
	h.want = a.Want
	h.lease(h.want)
	if again {
		h.w.after(time.Second, h.wantAgain)
	}
}

func (h *Host) wantAgain() {
	if h.works() && h.want.Number != 0 {
		h.lease(h.want)
	}
	if m := h.store; m != nil && m.leases != nil && !m.paused() {
		if lost := m.nobodyLeads(); lost != m.leases.lost {
			m.leases.lost = lost
			h.lease(holder.Lost{Is: lost})
		}
	}
	h.w.after(time.Second, h.wantAgain)
}

// lease gives the machine an event.
func (h *Host) lease(ev holder.Event) {
	m := h.store
	if m == nil || m.paused() || h.want.Number == 0 {
		return
	}
	if m.leases == nil {
		m.leases = &leaseholder{Holder: holder.New(h.mono(), h.Name), seen: -1}
	}
	l := m.leases
	if rev := m.keys().Rev(); rev != l.seen {
		l.seen = rev
		l.Step(h.mono(), holder.Keys{List: m.keys().Range(holder.Prefix)})
	}
	l.Step(h.mono(), ev)
	for _, a := range l.Ready() {
		m.askStore(a)
	}
	l.wait++
	wait := l.wait
	if at, ok := l.Deadline(); ok {
		h.w.after(h.clock.when(at)-h.w.now, func() {
			if h.store == m && l.wait == wait {
				h.lease(holder.Tick{})
			}
		})
	}
}

func (m *storeMember) askStore(a holder.Action) {
	h := m.h
	var answer func(out holder.Answered)
	answer = func(out holder.Answered) {
		switch {
		case h.store != m:
		case m.paused(): // it waits in a socket
			h.w.after(100*time.Millisecond, func() { answer(out) })
		default:
			h.lease(out)
		}
	}
	late := func(id uint64) {
		h.w.after(holder.TTL/2, func() { answer(holder.Answered{ID: id, Err: cluster.ErrTimeout}) })
	}
	switch a := a.(type) {
	case holder.Grant:
		late(a.ID)
		m.lease(cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: holder.TTL},
			func(id cluster.LeaseID, err error) {
				answer(holder.Answered{ID: a.ID, Lease: id, Err: err})
			})
	case holder.KeepAlive:
		late(a.ID)
		m.lease(cluster.LeaseChange{Kind: cluster.LeaseKeepAlive, ID: a.Lease},
			func(_ cluster.LeaseID, err error) {
				answer(holder.Answered{ID: a.ID, Err: err})
			})
	case holder.Write:
		late(a.ID)
		m.txn(a.Txn, func(_ cluster.TxnResult, err error) { answer(holder.Answered{ID: a.ID, Err: err}) })
	case holder.Tell:
		if h.works() {
			h.feed(node.Leases{Holding: a.Holding})
		}
	}
}

// nobodyLeads says whether most directors are in touch and have no majority.
func (m *storeMember) nobodyLeads() bool {
	same := 0
	for _, h := range m.h.w.members {
		switch {
		case h.store == nil || h.store.paused() || h != m.h && !linked(m.h, h):
		case h.store.rep.Status().HasQuorum:
			return false
		default:
			same++
		}
	}
	return 2*same > len(m.h.w.members)
}

// owned is S2: of an address that needs a lease no two hosts are owner, not for an instant. Where
// nobody gives leases that may be up to VRRP.
func (j *judge) owned(p pair) {
	for _, h := range []*Host{p.a, p.b} {
		if h.conf == nil {
			return
		}
		i := slices.IndexFunc(h.conf.Instances, func(i *config.Instance) bool { return i.Has(p.vip) })
		if i < 0 {
			return
		}
		name, lost := h.conf.Instances[i].Name, h.store != nil && h.store.leases != nil && h.store.leases.lost
		if !h.conf.Cluster.Leases(name) || lost && h.conf.Cluster.LeaseLost(name) == config.WithoutQuorumVRRP {
			return
		}
	}
	j.unleased++
	j.w.note("", EventViolation,
		fmt.Sprintf("S2 VIOLATED: %v is held by both %s and %s, although the lease allows only one "+
			"owner [%s; %s]",
			p.vip, p.a.Name, p.b.Name, p.a.describe(), p.b.describe()))
}

// byLease sums up S2; empty: no instance needs a lease.
func (j *judge) byLease() (line string, ok bool) {
	if !slices.ContainsFunc(j.w.hosts, func(h *Host) bool { return h.want.Number != 0 }) {
		return "", true
	}
	return tally("S2 by lease", j.unleased)
}
