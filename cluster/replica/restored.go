package replica

import (
	"math"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// What is said when the disks of members were put back to older copies, as of a virtual machine
// that goes back to its snapshot.
const (
	restoredOthers = "Either a majority of the members were restored from old disk copies, or the sender is faulty"

	waitThenRejoin = `wait a minute for a new leader to send the missing data. If the problem persists, ` +
		`rejoin %[1]s (see "Rejoin a director" in docs/incidents.md)`
	keepThenRejoin = `if you restored the other members from older copies, %[1]s may have a newer ` +
		`configuration than they do. Save it on %[1]s with clusterctl get --show-secrets, and then rejoin ` +
		`%[1]s (see "Rejoin a director" in docs/incidents.md). If you restored nothing, check the ` +
		`sender's log with journalctl -u clusterd`
)

// contradiction is a leader's message that cannot be true if all disks kept what was synced to
// them, which raft relies on. raft would abort over the first kind, and leave the second alone: two
// members would go on with different logs, or answer each other without pause.
//
// Either a disk went back or the leader lies, and from here nobody can tell. So the leader is not
// followed for the rest of its term. If this member's disk went back, the next leader begins with
// what is here and brings the rest: see unseat.
func (r *Replica) contradiction(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	why := r.contradicts(m, st.HardState.GetCommit())
	if why != nil {
		r.contradicted, r.unseatAt = claim{m.GetFrom(), m.GetTerm()}, math.MaxUint64
		if m.GetType() == raftpb.MsgHeartbeat { // something is missing here, and not there
			r.unseatAt = r.ticks
		}
	}
	return why
}

// unseat asks a leader that is not followed to have itself elected anew, with the answer by which
// raft ends a term (see reelection.go). A cluster may go on for months without an election, and
// this member counts for nothing until then. The answer may be lost.
func (r *Replica) unseat() {
	if r.ticks < r.unseatAt {
		return
	}
	r.unseatAt = r.ticks + uint64(r.cfg.ElectionTicks)
	r.send(&raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: &r.cfg.Self.ID, To: &r.contradicted.from,
		Term: new(r.contradicted.term + 1), Reject: new(true)})
}

// reconciled ends what was said of a leader, now that a later one is followed.
func (r *Replica) reconciled() {
	if s := r.sender(r.contradicted.from); s != nil && s.times > 0 {
		r.report(LevelInfo, "this member's copy of the cluster store has caught up with the leader", "member", s.id)
		s.times, s.why = 0, refusal{}
	}
	r.contradicted = claim{}
}

func (r *Replica) contradicts(m *raftpb.Message, commit uint64) *refusal {
	last := r.lastIndex()
	if m.GetType() == raftpb.MsgHeartbeat {
		// A leader counts as committed for a member only what that member has confirmed (raft 5.3),
		// which is after it was saved.
		if c := m.GetCommit(); c > last {
			return lie("%[1]s is missing store data (its log ends at entry %[3]d, but the sender expects "+
				"%[2]d). Either the disk of %[1]s was restored from an older copy, or the sender is faulty",
				r.cfg.Self.Name, c, last).todo(waitThenRejoin, r.cfg.Self.Name)
		}
		return nil
	}
	deny := func(index, term uint64) *refusal {
		// What is committed is in every later leader's log (raft 5.4.3). Of what was compacted,
		// terms are known to be no higher.
		known := max(index, r.Kept()-1)
		if index > commit {
			return nil
		}
		mine, ok := r.termAt(known)
		if ok && (term > mine || term < mine && known == index) {
			return lie("the sender's copy of the cluster store conflicts with the copy on %s (raft log "+
				"entry %d: the sender has term %d, the receiver has term %d). %s",
				r.cfg.Self.Name, index, term, mine, restoredOthers).todo(keepThenRejoin, r.cfg.Self.Name)
		}
		return nil
	}
	if why := deny(m.GetIndex(), m.GetLogTerm()); why != nil {
		return why
	}
	for _, e := range m.GetEntries() {
		if why := deny(e.GetIndex(), e.GetTerm()); why != nil {
			return why
		}
	}
	return nil
}

// termAt is the term of an entry, saved or not.
func (r *Replica) termAt(index uint64) (uint64, bool) {
	for _, list := range [][]*raftpb.Entry{r.unsaved, r.next.Entries, r.saving.Entries} {
		for i := len(list) - 1; i >= 0; i-- {
			if list[i].GetIndex() == index {
				return list[i].GetTerm(), true
			}
		}
	}
	term, err := r.storage.Term(index)
	return term, err == nil
}
