package replica

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// batch is what the disk is to do in one go, and what waits for it. Whatever raft wants stored
// while one is under way becomes the next, so that all proposals which came meanwhile share a sync.
//
// A candidate asks for votes when its disk has the new term. Otherwise it could lead, lose its
// power, and be elected in the same term again: who has voted for it would do so once more, and two
// logs would have different entries of one index and term.
type batch struct {
	Save
	content Content           // of the Snapshot, which a leader has sent
	after   []*raftpb.Message // votes, questions for them and confirmations, and raft's own notes
}

// add appends what raft wants stored and, after that, said.
func (b *batch) add(m *raftpb.Message, content Content) {
	b.after = append(b.after, m.GetResponses()...)
	if m.Term != nil {
		b.HardState = &raftpb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}
	}
	if !raft.IsEmptySnap(m.GetSnapshot()) { // which the log begins anew with
		b.Snapshot, b.content, b.Entries = m.GetSnapshot(), content, nil
	}
	ents := m.GetEntries()
	if len(ents) == 0 {
		return
	}
	// A new leader's entries replace those of the old one.
	keep := len(b.Entries)
	for keep > 0 && b.Entries[keep-1].GetIndex() >= ents[0].GetIndex() {
		keep--
	}
	b.Entries = append(b.Entries[:keep:keep], ents...)
}

// last is the index of the last entry in it, 0 if it has none.
func (b *batch) last() uint64 {
	if n := len(b.Entries); n > 0 {
		return b.Entries[n-1].GetIndex()
	}
	return b.Snapshot.GetMetadata().GetIndex()
}

// lastIndex is where the log ends, saved or not.
func (r *Replica) lastIndex() uint64 {
	if i := r.next.last(); i > 0 {
		return i
	}
	if i := r.saving.last(); i > 0 {
		return i
	}
	i, _ := r.storage.LastIndex() // MemoryStorage has no errors
	return i
}

// save gives the disk something to do, unless it is busy. It reports whether something else can be
// done now.
func (r *Replica) save() (more bool, err error) {
	if r.busy {
		return false, nil
	}
	r.saving, r.next = r.next, batch{}
	s := r.saving.Save
	if nothing := s.Snapshot == nil && s.HardState == nil && len(s.Entries) == 0; nothing || r.cfg.Volatile {
		return !nothing || len(r.saving.after) > 0, r.saved()
	}
	r.busy, r.savingSince = true, r.ticks
	r.push(r.saving.Save)
	return true, nil
}

// saved goes on with what depended on the disk.
func (r *Replica) saved() error {
	b := r.saving
	r.saving, r.busy = batch{}, false
	if b.Snapshot != nil {
		if err := r.install(b.Snapshot, b.content); err != nil {
			return err
		}
	}
	if b.HardState != nil {
		if err := r.storage.SetHardState(b.HardState); err != nil {
			return err
		}
	}
	if err := r.storage.Append(b.Entries); err != nil {
		return err
	}
	if len(b.Entries) > 0 {
		r.workedAt = r.ticks
	}
	r.fresh = r.fresh && b.last() == 0 && b.HardState == nil
	for _, m := range b.after {
		if m.GetTo() == r.cfg.Self.ID {
			_ = r.rn.Step(m) // of an earlier term, or of a member that was removed: nothing depends on it
		} else {
			r.send(m)
		}
	}
	return nil
}

// stuckTimeouts is how many election time-outs a leader waits for its disk before somebody else
// leads. The others write without it, but who asks here gets no answer.
const stuckTimeouts = 5

// yield hands over the lead if the disk hangs here and not elsewhere.
func (r *Replica) yield() {
	if !r.busy || r.ticks-r.savingSince < uint64(stuckTimeouts*r.cfg.ElectionTicks) {
		return
	}
	mine, _ := r.storage.LastIndex() // MemoryStorage has no errors
	if _, match := r.heir(); match > mine && r.transferLead() {
		r.savingSince = r.ticks // until it is tried again
		r.report(LevelWarn, "this member's disk is not responding: transferring raft leadership to another member")
	}
}
