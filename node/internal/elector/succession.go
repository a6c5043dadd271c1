package elector

import (
	"time"

	"quorate/node/internal/policy"
	"quorate/vrrp"
)

// A primary that was replaced calls itself the primary until it learns of its successor. Its check passes meanwhile,
// and all writes that it accepts are lost. Three rules keep the VIP with the successor:
//
//   - A director that is promoted while the owner is silent outranks that owner. A paused or cut-off owner may have no
//     sign of its absence, but it yields to a higher priority.
//   - An owner whose check has failed does not preempt when the check passes again, unless it was a replica meanwhile.
//   - While the owner's check hangs, only a director that is promoted meanwhile takes the VIP.

// replicaAfter is how long a "primary" script must have failed promptly until its host counts as a replica. A
// shorter failure may be a restart of the database, which a script cannot tell from a demotion.
const replicaAfter = time.Minute

// predecessorLife is how long a successor expects a silent owner to return. A hanging script does not lower its priority
// meanwhile, because that owner would win. The script's timeout still applies.
const predecessorLife = 5 * time.Minute

// updateSuccession runs when the verdict of a "primary" script has changed, before the instances learn of it.
func (t *tracker) updateSuccession(e *Elector) {
	passes := t.Health() == vrrp.HealthGood
	wasReplica := e.now-max(t.since, t.pace.lastSlow) >= replicaAfter && e.now-t.started <= t.pace.patience()
	followsHang := e.now-t.started > t.pace.patience()/2 || t.started-t.pace.lastSlow <= t.script.Interval.V
	for _, i := range e.instances {
		if !i.followsScript(e, t) {
			continue
		}
		if !passes {
			hadVIP := i.m.State() == vrrp.Master || t.pace.lost
			i.succession = policy.Succession{Deposed: i.succession.Deposed || hadVIP}
			continue
		}
		i.succession.Deposed = i.succession.Deposed && !wasReplica
		i.succession.Rival = i.succession.Deposed && followsHang
		i.rivalFrom = e.now + t.script.Interval.V + 2*t.pace.patience()
		otherOwns := i.rx.priority != vrrp.PriorityStop && i.rx.at >= i.tenure.Ended
		if otherOwns && i.m.State() == vrrp.Fault {
			i.succession.Outranks = max(i.rx.priority, i.m.Priority())
			i.awaitsPredecessor = e.now + predecessorLife
		}
	}
}

// hearPredecessor runs before an advert is handled. An owner that is heard before the takeover is not silent, so the
// file's priorities apply.
func (i *instance) hearPredecessor(e *Elector) {
	s, was := &i.succession, i.succession
	if i.m.State() == vrrp.Master || i.follows() == "" { // the predecessor yields, and must then hear this owner
		i.awaitsPredecessor = min(i.awaitsPredecessor, e.now+i.m.MasterDownInterval())
		return
	}
	s.Outranks = 0
	if i.m.State() == vrrp.Backup && i.rx.priority != vrrp.PriorityStop {
		s.OwnerWaits = i.rx.priority == 1
		s.Rival = s.Rival || !s.OwnerWaits && e.now >= i.rivalFrom
	}
	if *s != was {
		i.evaluate(e)
	}
}
