package replica

import (
	"errors"
	"fmt"
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// logStorage is raft's view of what is stored. Entries are in memory as well as on disk: what
// SnapshotEvery and KeepEntries leave of them is small. The state is there once, in the state
// machine: raft gets snapshots without data, which are made when they are sent or saved.
type logStorage struct {
	*raft.MemoryStorage
	r     *Replica
	state func() []byte // of the snapshot that raft was given last
}

// Snapshot is called by raft when a member needs one. It returns the state as applied now
// and not the one last saved, which may not know that member yet and would then be refused by it.
func (l *logStorage) Snapshot() (snap *raftpb.Snapshot, err error) {
	if snap, l.state, err = l.r.makeSnapshot(); err != nil {
		l.r.report(LevelError, "cannot create a snapshot for another member", "error", err)
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	return snap, nil
}

// ApplySnapshot keeps the state machine's data out of the log.
func (l *logStorage) ApplySnapshot(s *raftpb.Snapshot) error {
	return l.MemoryStorage.ApplySnapshot(&raftpb.Snapshot{Metadata: s.GetMetadata()})
}

func (r *Replica) makeSnapshot() (snap *raftpb.Snapshot, state func() []byte, err error) {
	if r.applied == 0 {
		return nil, nil, errors.New("this member's copy of the store has no data yet")
	}
	term, err := r.storage.Term(r.applied)
	if err != nil {
		return nil, nil, fmt.Errorf("internal error: cannot read raft log entry %d: %w", r.applied, err)
	}
	if state, err = freezeState(&r.roster, r.state); err != nil {
		return nil, nil, err
	}
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(r.applied), Term: new(term),
		ConfState: r.conf}}, state, nil
}

// snapshotDue says whether the state should be saved, so that the log before it can be forgotten.
func (r *Replica) snapshotDue() bool {
	most := r.cfg.SnapshotBytes
	if r.cfg.Volatile && r.rests() { // it costs nothing, and the memory is for nothing
		most /= 4
	}
	return r.applied-r.snapIndex >= r.cfg.SnapshotEvery || r.logBytes >= most && r.applied > r.snapIndex
}

// keep has the state saved when it should be.
func (r *Replica) keep() error {
	if r.keeping.index > 0 || !r.snapshotDue() {
		return nil
	}
	if r.cfg.Volatile {
		r.snapIndex, r.logBytes = r.applied, 0
		return r.compactMemory()
	}
	snap, state, err := r.makeSnapshot()
	if err != nil {
		return err
	}
	r.keeping = keeping{r.applied, r.logBytes}
	r.push(Keep{snapshot: snap, state: state})
	return nil
}

// keeping is a state that is being saved; index 0: none is.
type keeping struct {
	index uint64
	bytes int // of log before it
}

func (r *Replica) kept() error {
	k := r.keeping
	r.keeping = keeping{}
	if k.index <= r.snapIndex { // a leader has sent a later one meanwhile
		return nil
	}
	r.snapIndex, r.logBytes = k.index, r.logBytes-k.bytes
	r.report(LevelInfo, "saved a snapshot", "index", k.index)
	return r.compactMemory()
}

// compactMemory forgets the entries in memory that a member which is a little behind will not need.
func (r *Replica) compactMemory() error {
	first, err := r.storage.FirstIndex()
	if err != nil || first > r.snapIndex {
		return err
	}
	ents, err := r.storage.Entries(first, r.snapIndex+1, math.MaxUint64)
	if err != nil {
		return err
	}
	keep, size := 0, 0
	for keep < len(ents) && uint64(keep) < r.cfg.KeepEntries {
		if size += len(ents[len(ents)-1-keep].GetData()); size > r.cfg.SnapshotBytes/4 {
			break
		}
		keep++
	}
	if keep == len(ents) {
		return nil
	}
	return r.storage.Compact(r.snapIndex - uint64(keep))
}
