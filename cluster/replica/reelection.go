package replica

import (
	"cmp"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// A member in a later term than the leader's cannot follow it, and answers its heartbeats with a
// MsgAppResp of that term. raft would step down at the first such answer, so any member could end
// every term. Instead, the leader collects the answers for a moment, and tells two cases apart:
//
//   - A majority is ahead. This leader was replaced, usually during a stall, and steps down. An
//     election now would only put it ahead of its successor.
//   - A minority is ahead, usually after an election whose vote requests were lost. The leader has
//     itself elected in a term that those members can follow, which takes one round trip.
//
// A faulty member can ask for the second case at will, and the leader cannot tell it from an honest
// one. The pause between such elections is therefore short enough for honest members, and the
// elections are protected instead: see suspects, and the checks of votes and claims in inbound.go.
type reelection struct {
	due       uint64 // tick of the planned election; 0: no member is ahead
	notBefore uint64 // tick at which the pause after the last one ends
	replaced  bool   // this member stepped down for a majority, and has known no leader since
}

const (
	// answerTicks is how long the leader waits for the other answers to the same heartbeat.
	answerTicks = 2
	// reelectTimeouts is the pause between two re-elections, in election timeouts. It is half of the
	// time within which every member must be current after a fault.
	reelectTimeouts = 5
	// suspectTimeouts is how long a member that caused a re-election cannot start a later term.
	suspectTimeouts = 2
)

// noteAhead records that a member has answered this leader from a later term.
func (r *Replica) noteAhead(s *sender, term uint64) {
	s.ahead = max(s.ahead, term)
	if e := &r.reelection; e.due == 0 {
		e.due = max(r.ticks+answerTicks, e.notBefore)
	}
}

// reelect runs every tick, and ends this leader's term if members are ahead and the time has come.
func (r *Replica) reelect() error {
	e := &r.reelection
	if e.due == 0 {
		return nil
	}
	st := r.rn.BasicStatus()
	ahead := slices.DeleteFunc(slices.Clone(r.senders), func(s *sender) bool { return s.ahead <= st.HardState.GetTerm() })
	byTerm := func(a, b *sender) int { return cmp.Compare(a.ahead, b.ahead) }
	switch {
	case st.RaftState != raft.StateLeader || len(ahead) == 0:
		r.forgetAhead()
	case r.isMajority(ahead):
		e.replaced = true
		return r.endTerm(slices.MinFunc(ahead, byTerm)) // the highest may be a lie
	case r.ticks >= e.due:
		e.notBefore = r.ticks + reelectTimeouts*uint64(r.cfg.ElectionTicks)
		for _, s := range ahead {
			s.forced = r.ticks
			m, _ := r.roster.Find(s.id)
			r.report(LevelInfo, "starting a raft election for a member that cannot follow this term", "member", s.id,
				"name", m.Name, "term", st.HardState.GetTerm(), "member_term", s.ahead)
		}
		if err := r.endTerm(slices.MaxFunc(ahead, byTerm)); err != nil {
			return err
		}
		r.elect()
	}
	return nil
}

func (r *Replica) isMajority(list []*sender) bool {
	voters, n := r.conf.GetVoters(), 0
	for _, s := range list {
		if slices.Contains(voters, s.id) {
			n++
		}
	}
	return 2*n > len(voters)
}

// endTerm passes a member's answer to raft, which steps down into that member's term.
func (r *Replica) endTerm(s *sender) error {
	answer := &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), From: &s.id, To: &r.cfg.Self.ID, Term: new(s.ahead)}
	r.forgetAhead()
	return r.rn.Step(answer)
}

func (r *Replica) forgetAhead() {
	r.reelection.due = 0
	for _, s := range r.senders {
		s.ahead = 0
	}
}

// suspects reports whether a member has just caused a re-election, which it must not win or disturb.
func (r *Replica) suspects(id uint64) bool {
	s := r.sender(id)
	return s != nil && s.forced != 0 && r.ticks-s.forced < suspectTimeouts*uint64(r.cfg.ElectionTicks)
}

// elect calls an election at once, in which the members that have followed this one vote for it.
func (r *Replica) elect() {
	if err := r.rn.Step(&raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum(), To: &r.cfg.Self.ID,
		Term: new(r.rn.BasicStatus().HardState.GetTerm())}); err != nil {
		r.report(LevelWarn, "cannot start an election", "error", err)
	}
}
