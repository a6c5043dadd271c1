package replica

import (
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster"
)

// Config says who a replica is and how patient. Every field is required but the last two.
type Config struct {
	Self cluster.Member
	// Start tells this life of the member from its earlier ones: half of the ids of its own
	// requests. Its top bit is not used.
	Start uint64
	// Tick is the unit of raft's time. The leader sends a heartbeat every tick, or every half
	// ElectionTicks when nothing was written for a while.
	Tick time.Duration
	// ElectionTicks: a follower that hears nothing for one to two times as long calls an election.
	ElectionTicks int
	// Jitter returns a number in [0, n): the chance that keeps two members from calling an election
	// at the same time.
	Jitter func(n int) int
	// NoQuorumAfter: Lost is true once no leader was known for so long.
	NoQuorumAfter time.Duration
	// SnapshotEvery applied entries, or SnapshotBytes of them, make a snapshot. An entry also counts
	// with its cluster.Keyspace.ReplayCost, which limits how long a restart takes.
	SnapshotEvery uint64
	SnapshotBytes int
	// KeepEntries, but not more than a quarter of SnapshotBytes, stay in memory before a snapshot.
	KeepEntries uint64
	// Machine returns an empty state machine.
	Machine func() cluster.StateMachine
	// Volatile is for a group that forgets with its processes: nothing is to be saved or kept. Who
	// starts again is another member, with another id. Only the leader proposes changes of the
	// member list.
	Volatile bool
	// Verbose asks for what raft says about every vote and probe, as reports of LevelDebug.
	Verbose bool
}

// State is what a disk held.
type State struct {
	Snapshot  *raftpb.Snapshot  // nil: none yet
	HardState *raftpb.HardState // never nil
	Entries   []*raftpb.Entry   // those after the snapshot
}

// ErrRemoved is the Stop of a member that has been taken out of the cluster.
var ErrRemoved = errors.New("this member was removed from the cluster; to use the host again, move its " +
	"state directory away and join as a new member")

// Remedy is what to do about data that contradict themselves.
const Remedy = `This member's copy of the store is damaged. If the other members are healthy, remove this ` +
	`member (clusterctl member remove NAME) and join it again. For the steps, see "Rejoin a ` +
	`director" in docs/incidents.md`

// unloadable is the error for a local snapshot that cannot be decoded. remedy applies if it is damaged.
func unloadable(index uint64, err error, remedy string) error {
	if errors.Is(err, cluster.ErrVersion) {
		remedy = "Reinstall the newer release"
	}
	return fmt.Errorf("cannot load the snapshot at index %d: %w. %s", index, err, remedy)
}

// First is the snapshot that a new group begins with: its id, its first members, and the state that
// it never exists without.
func First(id uint64, members []cluster.Member, m cluster.StateMachine) (*raftpb.Snapshot, error) {
	r, conf := cluster.Roster{Cluster: id}, &raftpb.ConfState{}
	for _, o := range members {
		o.Learner = false
		r.Put(o)
		conf.Voters = append(conf.Voters, o.ID)
	}
	data, err := encodeState(&r, m)
	if err != nil {
		return nil, err
	}
	return &raftpb.Snapshot{
		Data:     data,
		Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(1)), Term: new(uint64(1)), ConfState: conf},
	}, nil
}
