package store

import (
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"quorate/cluster/replica"
	"quorate/sim/wire"
)

// Disk holds the synced state of a director's store and the one write in progress. After a crash
// that write is complete, partial or missing, as in a log that is written record by record.
type Disk struct {
	State   replica.State
	pending *replica.Save
	takes   time.Duration // the pending write
	Full    bool
	Latency wire.Range // of a sync
	Fate    Fate
	Chance  *wire.Stream
	Torn    int // number of torn writes
}

// Fate is what happens to a write when the power fails. The values follow scenario.Fates.
type Fate uint8

const (
	fateByChance Fate = iota
	fateKept
	fateTorn
	fateLost
)

// syncLatency is the duration of a sync on a healthy disk.
var syncLatency = wire.Range{Min: 200 * time.Microsecond, Max: 2 * time.Millisecond}

// NewDisk returns a disk that holds only the cluster's first snapshot.
func NewDisk(chance *wire.Stream, first *raftpb.Snapshot) *Disk {
	return &Disk{Latency: syncLatency, Chance: chance, State: InitialState(first)}
}

// InitialState is the state of a member that starts from a group's first snapshot.
func InitialState(first *raftpb.Snapshot) replica.State {
	md := first.GetMetadata()
	return replica.State{Snapshot: first,
		HardState: &raftpb.HardState{Term: new(md.GetTerm()), Vote: new(uint64(0)), Commit: new(md.GetIndex())}}
}

// Repair removes all faults.
func (d *Disk) Repair() { d.Full, d.Latency, d.Fate = false, syncLatency, fateByChance }

// Sound reports whether the disk is neither full nor slow. A repair does not speed up a write in progress.
func (d *Disk) Sound() bool {
	stuck := d.pending != nil && d.takes > syncLatency.Max
	return !d.Full && d.Latency == syncLatency && !stuck
}

// Write starts a write and returns how long it takes.
func (d *Disk) Write(s replica.Save) (time.Duration, error) {
	if d.Full {
		return 0, errors.New("disk full: no space left on device")
	}
	d.pending, d.takes = &s, d.Chance.Between(d.Latency)
	return d.takes, nil
}

// Sync completes the write in progress.
func (d *Disk) Sync() {
	if s := d.pending; s != nil {
		d.pending = nil
		d.put(s, len(s.Entries)+1)
	}
}

// SaveSnapshot stores a snapshot atomically.
func (d *Disk) SaveSnapshot(s *raftpb.Snapshot) {
	at := s.GetMetadata().GetIndex()
	if at <= d.State.Snapshot.GetMetadata().GetIndex() {
		return
	}
	d.put(&replica.Save{Snapshot: s}, 1)
}

// Crash keeps, tears or loses the write in progress.
func (d *Disk) Crash() {
	s := d.pending
	if s == nil {
		return
	}
	d.pending = nil
	f := d.Fate
	if f == fateByChance {
		f = fateKept + Fate(d.Chance.Below(3))
	}
	switch f {
	case fateKept:
		d.put(s, len(s.Entries)+1)
	case fateTorn:
		d.Torn++
		d.put(s, int(d.Chance.Below(uint64(len(s.Entries)+1))))
	}
}

// put stores the first records of a write: the entries, then term and vote. As in raftstore's Load,
// a snapshot counts only once its term is stored.
func (d *Disk) put(s *replica.Save, records int) {
	whole := records > len(s.Entries)
	if whole && s.Snapshot != nil {
		d.State.Snapshot = s.Snapshot
		at := s.Snapshot.GetMetadata().GetIndex()
		d.State.Entries = slices.DeleteFunc(slices.Clone(d.State.Entries),
			func(e *raftpb.Entry) bool { return e.GetIndex() <= at })
	}
	if !whole && s.Snapshot != nil {
		return // the entries are useless without the snapshot
	}
	if ents := s.Entries[:min(records, len(s.Entries))]; len(ents) > 0 {
		first := ents[0].GetIndex()
		keep := slices.IndexFunc(d.State.Entries, func(e *raftpb.Entry) bool { return e.GetIndex() >= first })
		if keep < 0 {
			keep = len(d.State.Entries)
		}
		// Clip, because a running store shares the slice that it loaded.
		d.State.Entries = append(slices.Clip(d.State.Entries[:keep]), ents...)
	}
	if whole && s.HardState != nil {
		d.State.HardState = s.HardState
	}
	// A snapshot can overtake the write of its commit index. raftstore then loads the previous snapshot, which
	// this disk does not keep.
	if hs, at := d.State.HardState, d.State.Snapshot.GetMetadata().GetIndex(); hs.GetCommit() < at {
		d.State.HardState = &raftpb.HardState{Term: new(hs.GetTerm()), Vote: new(hs.GetVote()), Commit: new(at)}
	}
}

// Has reports whether an entry is synced, or is covered by a synced snapshot.
func (d *Disk) Has(index, term uint64) bool {
	if index <= d.State.Snapshot.GetMetadata().GetIndex() {
		return true
	}
	e := d.Entry(index)
	return e != nil && e.GetTerm() == term
}

// Entry returns the synced entry at an index, or nil.
func (d *Disk) Entry(index uint64) *raftpb.Entry {
	if len(d.State.Entries) == 0 {
		return nil
	}
	first := d.State.Entries[0].GetIndex()
	if index < first || index >= first+uint64(len(d.State.Entries)) {
		return nil
	}
	return d.State.Entries[index-first]
}
