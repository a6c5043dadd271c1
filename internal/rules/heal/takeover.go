package heal

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/internal/rules/forecast"
	"quorate/node"
	"quorate/node/directors"
)

const (
	// recoveredFor is for how long a backup must have been without a finding. When a fault that all directors share
	// ends, the owner may be the last to notice.
	recoveredFor = 15 * time.Second
	// A backup waits a turn longer for each one that a drain would choose before it. The turn must outlast the
	// difference between two backups' proofs. The owner confirms a fault of its link far more often than any other.
	linkTurn, hostTurn = 2500 * time.Millisecond, 7 * time.Second
	// lossPatience is for how long after its last report a backup waits for an owner that loses packets.
	lossPatience = time.Minute
)

// takeOver moves a unit to this director if the evidence allows it. replaced says that the cluster has moved it away
// from here. It reports whether it needs the unit's contrast test.
func (m *Machine) takeOver(u *unit, replaced bool) (testing bool) {
	owner, known := m.owner(u)
	if !known {
		return m.awaitLossyOwner(u)
	}
	e := m.gatherEvidence(u, owner)
	// A repaired director may have its VIP back during the pause, which then begins again.
	returns := replaced && u.moved.isRepaired(m.now)
	waits := u.pause.lasts(m.now) && !returns || replaced && u.moved.isUnrepaired(m.now)
	if e.finding == "" || waits || !m.mayReplace(u, owner) {
		return false
	}
	o := m.failover(owner, e.finding, e.text)
	if returns {
		o = m.returning(owner, recovered, e.text)
	}
	orders, possible := m.plan(u, o, false)
	if !possible {
		return false
	}
	m.want(&u.contrast, u, fitness.Test{Finding: e.finding, Peer: e.peer})
	if e.finding == fitness.Loss {
		u.lossUntil = owner.AskedAt + lossPatience
		m.alarm() // the owner's next alarms may not arrive
	}
	confirmed := u.contrast.contrasts(m.now, e.seenAt) || u.confirmedAt != 0 && u.contrast.proves(m.now)
	if !confirmed || m.now-e.seenAt >= evidenceLife {
		u.confirmedAt = 0
		return true
	}
	turn := hostTurn
	if fitness.OfLink(e.finding) {
		turn = linkTurn
	}
	if u.confirmedAt = cmp.Or(u.confirmedAt, m.now); m.now >= u.confirmedAt+time.Duration(m.turn(u, owner))*turn {
		m.orders, m.changed = orders, true
	}
	return true
}

// awaitLossyOwner keeps asking and testing while the reports of an owner that loses packets do not arrive. The next
// report is then enough for a move.
func (m *Machine) awaitLossyOwner(u *unit) (testing bool) {
	if u.contrast.test.Finding != fitness.Loss || m.now >= u.lossUntil {
		return false
	}
	u.confirmedAt = 0
	m.alarm()
	m.want(&u.contrast, u, fitness.Test{Finding: fitness.Loss})
	return true
}

// mayReplace reports whether this director is fit, and the owner has the unit by an ordinary election.
func (m *Machine) mayReplace(u *unit, owner Heard) bool {
	theirs := owner.status().Instance(u.name())
	ordered := theirs.Order != nil && theirs.Order.Kind() != node.OverrideHealing
	if ordered || !forecast.Yields(*theirs) || owner.Local || m.own.Local {
		return false
	}
	return isSuccessor(m.own, owner, m.heardInstance(u), u.wasSynced) &&
		(u.unfitAt == 0 || m.now-u.unfitAt >= recoveredFor)
}

// heardInstance returns the instance by which the unit's backups are judged. The owner's fault may drop the adverts
// of the others, which must not make every backup count as deaf.
func (m *Machine) heardInstance(u *unit) string {
	return cmp.Or(m.own.status().HeardInGroup(u.instances[0]), u.name())
}

// isSuccessor reports whether a backup has no bar, not even a fault that the owner shares, and is known to
// serve as well. An owner that loses packets cannot keep its connections confirmed, so then it is enough that
// they were. takeOver decides when a suspected director may return, so the overrides are left out.
func isSuccessor(backup, owner Heard, instance string, wasSynced bool) bool {
	s := forecast.Judge(backup.candidate(nil), owner.candidate(nil), nil, instance)
	own := s.Instance(instance).Fitness
	faultless := own != nil && own.Host.Len() == 0 && own.Check == ""
	lossy := fitness.MayLosePackets(owner.status().Instance(instance).Fitness)
	excused := lossy && wasSynced && s.Fitness.Reason == fitness.SyncUnconfirmed
	return s.Bar == forecast.NoBar && faultless && (s.Fitness.Verdict == fitness.Fit || excused)
}

// turn returns how many backups come before this director.
func (m *Machine) turn(u *unit, owner Heard) int {
	var backups []forecast.Director
	for _, h := range m.witnesses(u) {
		if isSuccessor(h, owner, m.heardInstance(u), true) {
			backups = append(backups, h.candidate(m.orders))
		}
	}
	slices.SortFunc(backups, func(a, b forecast.Director) int { return strings.Compare(a.Name, b.Name) }) // the same on all
	line := forecast.Successors(owner.candidate(m.orders), backups, m.heardInstance(u))
	return max(0, slices.IndexFunc(line, func(s forecast.Successor) bool { return s.Name == m.own.Name }))
}

func (m *Machine) failover(owner Heard, finding, why string) node.VIPOrder {
	return node.VIPOrder{Node: m.own.Name, By: "clusterd@" + m.own.Name, Time: m.own.Time.UTC(), Replaces: owner.Name,
		Finding: finding, Why: why}
}

// plan returns the overrides with a failover added, unless "clusterctl failover" would refuse it or warn of a lost route.
func (m *Machine) plan(u *unit, o node.VIPOrder, insist bool) (_ []node.VIPOrder, possible bool) {
	d := m.all()
	d.Insist = insist
	orders, moves, err := d.Failover(u.name(), o)
	return orders, err == nil && !slices.ContainsFunc(moves, func(mv directors.Move) bool { return d.LosesRoute(mv) })
}
