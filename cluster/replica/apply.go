package replica

import (
	"math"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// install replaces the state by the leader's snapshot, which is saved.
func (r *Replica) install(snap *raftpb.Snapshot, content Content) error {
	m, roster := content.machine, content.roster
	if err := r.storage.ApplySnapshot(snap); err != nil {
		return err
	}
	r.applied = snap.GetMetadata().GetIndex()
	r.snapIndex, r.logBytes = r.applied, 0
	r.conf = snap.GetMetadata().GetConfState()
	r.state = m
	r.setRoster(roster)
	r.push(Applied{Snapshot: true})
	// Whether it contains what was proposed here cannot be seen in it.
	r.failOlder(math.MaxUint64, "this member fell behind the cluster and missed the result")
	r.report(LevelInfo, "installed a snapshot from the leader", "index", r.applied, "rev", m.Rev())
	return nil
}

// apply executes committed entries.
func (r *Replica) apply(ents []*raftpb.Entry) {
	rev := r.state.Rev()
	for _, e := range ents {
		if e.GetIndex() <= r.applied {
			continue
		}
		switch e.GetType() {
		case raftpb.EntryNormal:
			if len(e.GetData()) > 0 { // a new leader's first entry is empty
				r.execute(e)
			}
		case raftpb.EntryConfChange, raftpb.EntryConfChangeV2:
			r.applyConfChange(e)
		}
		r.applied = e.GetIndex()
		r.logBytes += len(e.GetData())
		if e.GetTerm() > r.termSeen {
			r.termSeen = e.GetTerm()
			r.failOlder(r.termSeen, "the leader changed")
		}
	}
	if r.state.Rev() != rev {
		r.push(Applied{})
	}
}

// costly is a state machine whose entries can take longer to apply than their size suggests.
type costly interface{ ReplayCost() int }

var _ costly = (*cluster.Keyspace)(nil)

// execute hands a committed command to the state machine, and the outcome to who has proposed it.
func (r *Replica) execute(e *raftpb.Entry) {
	result, err := r.state.Apply(r.entry(nil, e.GetData()))
	if m, ok := r.state.(costly); ok {
		r.logBytes += m.ReplayCost()
	}
	if err != nil {
		r.skip(e, err)
	} else if failed, ok := result.(error); ok {
		result, err = nil, failed
	}
	r.answer(Answer{Result: result, Err: err}, e.GetData())
}

// entry is what the state machine judges or applies. by is who proposes it, nil once it is
// committed.
func (r *Replica) entry(by *cluster.Member, data []byte) cluster.Entry {
	return cluster.Entry{Data: data, By: by, Members: r.roster.Members}
}
