package replica

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"quorate/cluster"
)

// A removed member may come back: its host is started again, or somebody has a copy of its disk.
// With members that do not know of the removal it could be a majority of the old member list, elect
// a leader and write. So two things hold for the removal of a voter:
//
//   - The leader refuses it unless a majority of those who stay lives and has the log.
//   - It is answered when a majority of those who stay knows on disk that it is committed. Of n old members at most n/2 (rounded down) are left
//     then, the removed one included, that do not know: no majority.
//
// A leader does not remove itself. It hands over, and the next one does it: the survivor of two
// must know what was committed.

// MayRemove says why this member does not remove another now: ErrNotLeader or a NeededError. A
// learner can always go.
func (r *Replica) MayRemove(id uint64) error {
	m, known := r.roster.Find(id)
	switch {
	case known && m.Learner:
		return nil
	case r.leader != r.cfg.Self.ID:
		return cluster.ErrNotLeader
	case !known:
		return nil
	case r.roster.Voters() == 1:
		return onlyVoter(m)
	}
	e := &cluster.NeededError{Member: m.Name}
	works := 0
	commit := r.rn.BasicStatus().HardState.GetCommit()
	r.rn.WithProgress(func(o uint64, typ raft.ProgressType, pr tracker.Progress) {
		if typ != raft.ProgressTypePeer || o == id {
			return
		}
		e.Stay++
		stays, _ := r.roster.Find(o)
		switch {
		case o == r.cfg.Self.ID:
			works++
		case r.isSilent(o):
			e.Silent = append(e.Silent, stays.Name)
		case pr.State != tracker.StateReplicate || pr.Match+promoteLag < commit:
			e.Behind = append(e.Behind, stays.Name)
		default:
			works++
		}
	})
	if works > e.Stay/2 {
		return nil
	}
	slices.Sort(e.Silent)
	slices.Sort(e.Behind)
	return e
}

// prepareRemoval judges a request that removes a voter, before it is proposed. One that is repeated
// after the removal was applied becomes its confirmation.
func (r *Replica) prepareRemoval(q *request) error {
	if q.conf != nil && q.conf.kind == raftpb.ConfChangeRemoveNode {
		id := q.conf.member.ID
		if err := r.MayRemove(id); err != nil {
			return err
		}
		if id == r.cfg.Self.ID {
			r.transferLead()
			return cluster.ErrNotLeader
		}
		if r.roster.WasRemoved(id) {
			r.confirm(q)
		}
	}
	if q.lead && r.leader != r.cfg.Self.ID {
		return cluster.ErrNotLeader
	}
	return nil
}

// confirm makes the request an empty command. The leader proposes it when the removal is applied,
// so that it is committed by a majority of those who stay. It reaches them with the commit index,
// which is saved with it.
func (r *Replica) confirm(q *request) {
	q.conf, q.lead = nil, true
	q.data = r.state.Nothing(q.id)
}

// confirmRemoval goes on with the request of a removal that was just applied. It reports false if
// the request is not of this member.
func (r *Replica) confirmRemoval(said []byte) bool {
	i := r.find(said)
	if i < 0 {
		return false
	}
	q := r.open[i]
	r.open = slices.Delete(r.open, i, i+1)
	r.confirm(q)
	r.held = slices.Insert(r.held, 0, q)
	return true
}
