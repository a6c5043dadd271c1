package replica

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// Recover is the snapshot with which the last member of a cluster begins a new one, whose others
// are lost for good. id is that of the new cluster, so that a lost member that comes back after all
// is refused and refuses.
//
// Every entry of the log counts, also those that this member does not know to be committed: a write
// that was acknowledged may have been on this disk and on one that is lost. m is an empty state
// machine.
func Recover(id uint64, self cluster.Member, from State, m cluster.StateMachine) (*raftpb.Snapshot, error) {
	if from.Snapshot == nil {
		return nil, errors.New("this member has not received the cluster's data yet: there is nothing to " +
			"recover from")
	}
	md := from.Snapshot.GetMetadata()
	old, err := decodeState(from.Snapshot.GetData(), m)
	if err != nil {
		return nil, unloadable(md.GetIndex(), err, "This member's copy of the store is damaged. Run "+
			"clusterctl recover on another surviving member, or restore a backup with clusterctl snapshot "+
			"restore")
	}
	index, term := md.GetIndex(), md.GetTerm()
	for _, e := range from.Entries {
		if e.GetIndex() <= md.GetIndex() {
			continue
		}
		index, term = e.GetIndex(), e.GetTerm()
		if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
			continue
		}
		// what all members skip is skipped here too
		_, _ = m.Apply(cluster.Entry{Data: e.GetData(), Members: old.Members})
	}
	r := cluster.Roster{Cluster: id, Removed: old.Removed}
	for _, o := range old.Members {
		if o.ID != self.ID {
			r.Remove(o.ID)
		}
	}
	self.Learner = false
	r.Put(self)
	data, err := encodeState(&r, m)
	if err != nil {
		return nil, err
	}
	return &raftpb.Snapshot{
		Data: data,
		Metadata: &raftpb.SnapshotMetadata{Index: new(index), Term: new(term),
			ConfState: &raftpb.ConfState{Voters: []uint64{self.ID}}},
	}, nil
}
