package replica

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// patience is when this member calls an election: raft's own way (raft.go, tickElection), with a
// time-out that is drawn from Config.Jitter and not from crypto/rand.
type patience struct {
	leads  bool
	term   uint64
	vote   uint64
	waited int // ticks since the last sign of a leader, vote or change of state
	limit  int // of waited
}

// rewait begins to wait for a leader anew.
func (r *Replica) rewait() {
	r.patience.waited, r.patience.limit = 0, r.cfg.ElectionTicks+r.cfg.Jitter(r.cfg.ElectionTicks)
}

// tickRaft lets raft count a tick.
func (r *Replica) tickRaft() {
	p := &r.patience
	if p.leads {
		if r.rests() && r.ticks < r.beatAt+r.cfg.restingTicks() {
			r.rn.TickQuiesced() //nolint:staticcheck // as below, but for heartbeats
			return
		}
		r.beatAt = r.ticks
		r.rn.Tick()
		return
	}
	r.rn.TickQuiesced() //nolint:staticcheck // deprecated since it hides time from raft, which is the point
	if r.busy && r.rn.BasicStatus().RaftState == raft.StateCandidate {
		return // it has not asked anybody yet
	}
	if p.waited++; p.waited < p.limit && !r.turn() || !slices.Contains(r.conf.GetVoters(), r.cfg.Self.ID) {
		return
	}
	r.rewait()
	if err := r.rn.Campaign(); err != nil {
		r.report(LevelWarn, "cannot start an election", "error", err)
	}
}

// heard notes a message that only a leader sends.
func (r *Replica) heard(m *raftpb.Message) {
	if m.GetTerm() > r.successor.term {
		r.successor = successor{}
	}
	r.heardAt, r.ledAt, r.led = r.ticks, r.ticks, claim{m.GetFrom(), m.GetTerm()}
	r.grownAt = r.ticks
	if m.GetTerm() >= r.patience.term {
		r.patience.waited = 0
	}
}

// follow notes what raft has become: another state, term or vote begins a new wait.
func (r *Replica) follow(rd *raft.Ready) {
	p := &r.patience
	if s := rd.SoftState; s != nil {
		p.leads = s.RaftState == raft.StateLeader
		r.beatAt, r.workedAt = r.ticks, r.ticks
		r.rewait()
	}
	if hs := rd.HardState; !raft.IsEmptyHardState(hs) && (hs.GetTerm() != p.term || hs.GetVote() != p.vote) {
		if hs.GetTerm() != p.term { // raft has forgotten all reads
			r.readMark = 0
			for _, s := range r.senders {
				s.reads = 0
			}
		}
		p.term, p.vote = hs.GetTerm(), hs.GetVote()
		r.rewait()
	}
}

// successor is the member to which the leader hands over. Only the leader can name one, so a
// candidate that merely says that the leader wants it is refused.
type successor struct {
	id, term uint64 // the term is the old leader's
	until    uint64 // tick; raft gives up a transfer after an election time-out
}

// succeeds reports whether the leader has named this member as the next one.
func (r *Replica) succeeds(id uint64) bool {
	return r.successor.id == id && r.ticks < r.successor.until
}

// nameSuccessor is the word of the leader. raft has no message for it, and no other use for this
// type.
func nameSuccessor(from, to, term, next uint64) *raftpb.Message {
	return &raftpb.Message{Type: raftpb.MsgForgetLeader.Enum(), From: &from, To: &to, Term: &term,
		Context: binary.LittleEndian.AppendUint64(nil, next)}
}

// orphaned is what is remembered of a leader whose process has ended. Those who followed it vote
// at once, and call elections in turn, so that no two of them split the votes.
type orphaned struct {
	of    claim
	at    uint64 // tick
	place int    // of this member among the voters that are left
	left  int
	early *raftpb.Message // the question for a vote of somebody who has noticed it before
	asked uint64          // tick of that
}

// gone forgets the leader if that is whose process has ended. Should it be wrong, the others do not
// vote, for they hear the leader, and this member follows it again at the next heartbeat.
func (r *Replica) gone(id uint64) error {
	if r.leader != id || id == r.cfg.Self.ID {
		return nil
	}
	voters := slices.DeleteFunc(slices.Sorted(slices.Values(r.conf.GetVoters())),
		func(v uint64) bool { return v == id })
	o := &r.orphaned
	o.of, o.at, o.place, o.left = claim{id, r.patience.term}, r.ticks, slices.Index(voters, r.cfg.Self.ID),
		len(voters)
	r.led = claim{}
	if err := r.rn.ForgetLeader(); err != nil {
		return err
	}
	r.report(LevelInfo, "the leader's process has exited", "member", id)
	if m := o.early; m != nil && r.ticks-o.asked <= 1 {
		o.early = nil
		return r.rn.Step(m)
	}
	if o.place == 0 {
		return r.rn.Campaign()
	}
	return nil
}

// turn reports whether this member is to call an election now.
func (r *Replica) turn() bool {
	o := &r.orphaned
	since := r.ticks - o.at
	return r.leader == raft.None && o.left > 0 && since <= uint64(r.cfg.ElectionTicks) &&
		since%uint64(o.left) == uint64(o.place)
}
