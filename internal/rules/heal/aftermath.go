package heal

import (
	"slices"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/serving"
	"quorate/node"
)

const (
	// trial is for how long after a move the probes can undo it. It covers scriptSettle and two more probes.
	trial = 150 * time.Second
	// fitFor is for how long the old owner must pass its test before the override ends.
	fitFor = time.Minute
	// returnFor is how long the override of a return lasts. Afterwards the priorities decide again.
	returnFor = 10 * time.Second
)

// The values of VIPOrder.Finding for a return to the old owner.
const (
	noBetter  = "no-better" // the move has not helped
	recovered = "recovered" // it is repaired, and the new owner fails
)

func isReturn(o node.VIPOrder) bool { return o.Finding == noBetter || o.Finding == recovered }

// aftermath is the last automatic failover of a unit.
type aftermath struct {
	order    node.VIPOrder
	at       time.Duration
	helped   bool     // a probe or a client has passed through the new owner
	repair   selfTest // on the old owner, for its own fault
	impaired bool     // the old owner had a finding at the last Look
}

// isVisible reports whether the old owner has seen its fault itself. If only the probes of others have found it,
// nothing but an operator can tell that it is over.
func (a *aftermath) isVisible() bool {
	return a.repair.failed || !fitness.Test{Finding: a.order.Finding}.Service().IsValid()
}

func (a *aftermath) isRepaired(now time.Duration) bool { return a.isVisible() && a.repair.proves(now) }

func (a *aftermath) isUnrepaired(now time.Duration) bool {
	return a.isVisible() && !a.repair.proves(now)
}

// counts reports whether a probe says anything about the move.
func (a *aftermath) counts(u *unit, p fitness.Probe) bool {
	cause := fitness.Test{Finding: a.order.Finding}.Service()
	return u.instanceOf(p.Service.Addr()) != nil && (p.Service == cause || !cause.IsValid())
}

func (m *Machine) inTrial(u *unit) bool { return u.moved.order.Node != "" && m.now-u.moved.at < trial }

// noteMove remembers an automatic failover that any director has made, and begins the pause.
func (m *Machine) noteMove(u *unit, o node.VIPOrder) {
	if u.moved.order.Same(o) {
		return
	}
	if u.moved.order.Time.Equal(o.Time) { // a drain has handed it to another director
		u.moved.order = o
		return
	}
	at := m.now
	if !u.seen && o.Time.Before(m.own.Time) { // it is older than this process, so the clocks must be compared
		at = m.own.instant(o.Time)
	}
	u.moved.order, u.moved.at, u.moved.helped = o, at, false
	u.moved.repair.reset()
	u.pause.extend(pause{since: at, long: o.Finding == noBetter, is: true})
}

// followMove is the old owner's part. It reports whether it has ended or replaced the override.
func (m *Machine) followMove(u *unit, o node.VIPOrder) bool {
	a, own := &u.moved, u.instances[0].Fitness
	impaired := own.Host.Len() > 0
	if a.impaired && !impaired { // the finding has just ended, so the minute need not wait for the back-off
		a.repair.dueAt, a.repair.pause = m.now, 0
	}
	m.want(&a.repair, u, fitness.Test{Finding: o.Finding})
	a.impaired = impaired
	if impaired {
		a.repair.passes, a.repair.failed = 0, true
	}
	if a.isRepaired(m.now) && m.now-a.repair.provenAt >= fitFor {
		m.orders, m.changed = slices.DeleteFunc(slices.Clone(m.orders), o.Same), true
		return true
	}
	a.helped = a.helped || slices.ContainsFunc(m.own.Probes, func(p fitness.Probe) bool {
		return p.Result == fitness.Passed && a.counts(u, p) && m.own.instant(p.Time) >= a.at
	})
	if !m.inTrial(u) || !u.heals() {
		return false
	}
	// This director has not probed while it was the owner. Only the others know what has worked before.
	m.raises = m.raises || !a.helped && slices.ContainsFunc(m.own.Probes, func(p fitness.Probe) bool {
		return p.Failures > 0 && u.instanceOf(p.Service.Addr()) != nil
	})
	owner, known := m.owner(u)
	if !known || owner.Name != o.Node || a.helped || !m.isNoBetter(u, owner) {
		return false
	}
	if theirs := owner.status().Instance(u.name()).Fitness; own.Host.Len() > 0 && theirs.Host.Len() > 0 {
		return false // the fault has reached both, and another move would not help either
	}
	orders, possible := m.plan(u, m.returning(owner, noBetter, "test connections failed on "+owner.Name+" too"), true)
	if possible {
		m.orders, m.changed = orders, true
	}
	return possible
}

// isNoBetter reports whether the probes through the new owner fail: those that have caused the move or, after a
// finding about the host, all that have worked before.
func (m *Machine) isNoBetter(u *unit, owner Heard) (down bool) {
	cause, took := fitness.Test{Finding: u.moved.order.Finding}.Service(), owner.instant(owner.status().Instance(u.name()).Since)
	witnesses := m.witnesses(u)
	if cause.IsValid() && len(witnesses) > 1 { // this director's own port is the suspect
		witnesses = slices.DeleteFunc(witnesses, func(h Heard) bool { return h.Name == m.own.Name })
	}
	for _, h := range witnesses {
		for _, p := range h.Probes {
			at, verdict := h.instant(p.Time), serving.Verdict(owner.clients(p.Service), p.Result)
			switch {
			case !u.moved.counts(u, p) || at < took:
			case verdict == fitness.Passed:
				u.moved.helped = true
				return false
			case p.Result == fitness.Down && verdict == fitness.Down && m.worked(u, p):
				down = down || at >= took+u.settle() && m.now-at < evidenceLife
			}
		}
	}
	return down
}

func (m *Machine) returning(owner Heard, finding, why string) node.VIPOrder {
	o := m.failover(owner, finding, why)
	o.Until = o.Time.Add(returnFor)
	return o
}
