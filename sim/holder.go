package sim

import (
	"time"

	"quorate/cluster"
	"quorate/cluster/holder"
	"quorate/node"
	"quorate/sim/internal/sched"
)

// leaseholder has the leases of a director (takeover quorum), for as long as its store runs.
type leaseholder struct {
	*holder.Holder
	seen int64 // revision of the keys that it knows
	lost bool  // whether nobody gives leases, as last told
	wake sched.Alarm

	prepared func() // continues an upgrade
}

// upgrade replaces all workers at one instant, after an owner has extended its leases.
func (d *daemon) upgrade() {
	p := d.proc
	var replace func()
	replace = func() {
		switch {
		case d.proc != p:
		case !d.works():
			d.w.after(100*time.Millisecond, replace)
		default:
			d.endProcess()
			d.inherits = true
			d.start()
		}
	}
	if d.store == nil || d.store.leases == nil {
		replace()
		return
	}
	d.store.leases.prepared = replace
	d.w.after(holder.PrepareTime, replace)
	d.lease(holder.Upgrading{})
}

// wantLeases says what the vrrp worker wants, and again each second.
func (d *daemon) wantLeases(a node.WantLeases) {
	again := d.want.Number == 0
	d.want = a.Want
	d.lease(d.want)
	if again {
		d.w.after(time.Second, d.wantAgain)
	}
}

func (d *daemon) wantAgain() {
	if d.works() && d.want.Number != 0 {
		d.lease(d.want)
	}
	if m := d.store; m != nil && m.leases != nil && !m.Paused() {
		if lost := m.nobodyLeads(); lost != m.leases.lost {
			m.leases.lost = lost
			d.lease(holder.Lost{Is: lost})
			d.w.check.Look()
		}
	}
	d.w.after(time.Second, d.wantAgain)
}

// lease gives the machine an event.
func (d *daemon) lease(ev holder.Event) {
	m := d.store
	if m == nil || m.Paused() || d.want.Number == 0 {
		return
	}
	if m.leases == nil {
		m.leases = &leaseholder{Holder: holder.New(d.k.Mono(), d.Name), seen: -1}
	}
	l := m.leases
	if rev := m.keys().Rev(); rev != l.seen {
		l.seen = rev
		l.Step(d.k.Mono(), holder.Keys{List: m.keys().Range(holder.Prefix)})
	}
	l.Step(d.k.Mono(), ev)
	for _, a := range l.Ready() {
		m.askStore(a)
	}
	if l.prepared != nil && l.Prepared() {
		d.w.after(0, l.prepared)
		l.prepared = nil
	}
	d.setAlarm(&l.wake, l.Deadline, func() {
		if d.store == m {
			d.lease(holder.Tick{})
		}
	})
}

func (m *storeMember) askStore(a holder.Action) {
	d := m.d
	var answer func(out holder.Answered)
	answer = func(out holder.Answered) {
		switch {
		case d.store != m:
		case m.Paused(): // it waits in a socket
			d.w.after(100*time.Millisecond, func() { answer(out) })
		default:
			d.lease(out)
		}
	}
	late := func(id uint64) {
		d.w.after(holder.TTL/2, func() { answer(holder.Answered{ID: id, Err: cluster.ErrTimeout}) })
	}
	switch a := a.(type) {
	case holder.Grant:
		late(a.ID)
		m.lease(cluster.LeaseChange{Kind: cluster.LeaseGrant, Time: a.TTL},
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
		if d.works() {
			d.feed(node.Leases{Holding: a.Holding})
		}
	}
}

// nobodyLeads says whether most directors are in touch and each has no majority or a full disk.
func (m *storeMember) nobodyLeads() bool {
	same := 0
	for _, d := range m.d.w.members {
		switch {
		case !d.storeRuns() || !m.d.reaches(d):
		case d.store.Replica.Status().HasQuorum && !d.store.full:
			return false
		default:
			same++
		}
	}
	return 2*same > len(m.d.w.members)
}
