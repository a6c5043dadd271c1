package replica

import (
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
)

// confRequest is a change of the member list.
type confRequest struct {
	kind   raftpb.ConfChangeType
	member cluster.Member
	before cluster.Key // see confContext
}

// confContext travels with the change in the log.
type confContext struct {
	Request string         `json:"request"` // RequestID of who proposed it
	Member  cluster.Member `json:"member"`
	// Before is the key that Member.Key takes the place of. Without it the key stays.
	Before cluster.Key `json:"before,omitzero"`
}

// rekeys says whether the change gives a member another key.
func (c confContext) rekeys(kind raftpb.ConfChangeType, old cluster.Member) bool {
	return kind == raftpb.ConfChangeUpdateNode && c.Before == old.Key && c.Before != cluster.Key{} &&
		c.Member.Key != cluster.Key{}
}

func (c *confRequest) change(id cluster.RequestID) *raftpb.ConfChange {
	b, err := json.Marshal(confContext{Request: id.String(), Member: c.member, Before: c.before})
	if err != nil {
		panic(err) // strings and numbers
	}
	return &raftpb.ConfChange{Type: c.kind.Enum(), NodeId: new(c.member.ID), Context: b}
}

// applyConfChange executes a change of the member list. Its judgement depends on nothing but the
// log, so that all members come to the same.
func (rep *Replica) applyConfChange(e *raftpb.Entry) {
	cc, ctx, err := readConfChange(e)
	if err != nil {
		rep.skip(e, err)
		return
	}
	m := ctx.Member
	r := rep.roster
	refused := rep.refuseChange(nil, cc, ctx)
	old, _ := r.Find(m.ID)
	voted := cc.GetType() == raftpb.ConfChangeRemoveNode && !old.Learner
	if refused != nil && refuseChange(&r, cc, m) == nil {
		rep.skip(e, refused) // the state machine: no honest leader has let it through
	}
	if refused != nil {
		cc.NodeId = new(raft.None) // raft's way of saying that the change does not happen
	} else {
		switch cc.GetType() {
		case raftpb.ConfChangeRemoveNode:
			r.Remove(m.ID)
		default:
			m.Learner = cc.GetType() == raftpb.ConfChangeAddLearnerNode
			if old, known := r.Find(m.ID); known {
				m.Witness = old.Witness
				if !ctx.rekeys(cc.GetType(), old) || rep.state.CheckMember(rep.entry(nil, nil), m,
					false) != nil {
					m.Key = old.Key
				}
				if cc.GetType() == raftpb.ConfChangeUpdateNode {
					m.Learner = old.Learner
				}
			}
			r.Put(m)
		}
	}
	rep.conf = rep.rn.ApplyConfChange(cc)
	rep.setRoster(r)
	if refused == nil {
		rep.report(LevelInfo, "member list changed", "change", cc.GetType().String(), "member", m.ID, "name",
			m.Name, "address", m.Address)
	}
	if refused != nil || !voted || !rep.confirmRemoval(cc.GetContext()) {
		rep.answer(Answer{Err: refused}, cc.GetContext())
	}
	if refused == nil && cc.GetType() == raftpb.ConfChangeRemoveNode && m.ID == rep.cfg.Self.ID {
		// A leader that goes at once would leave the others not knowing that its removal is
		// committed.
		rep.leaving = rep.ticks + uint64(rep.cfg.ElectionTicks)/2
	}
}

// readConfChange reads an entry that changes the member list.
func readConfChange(e *raftpb.Entry) (*raftpb.ConfChange, confContext, error) {
	var cc raftpb.ConfChange
	var ctx confContext
	if e.GetType() != raftpb.EntryConfChange {
		return nil, ctx, fmt.Errorf("the membership change has unsupported entry type %v", e.GetType())
	}
	if len(e.GetData()) > maxConfChange {
		return nil, ctx, fmt.Errorf("the membership change is too large (%d bytes); the limit is %d",
			len(e.GetData()),
			maxConfChange)
	}
	if proto.Unmarshal(e.GetData(), &cc) != nil || json.Unmarshal(cc.GetContext(), &ctx) != nil {
		return nil, ctx, errors.New("cannot decode the membership change")
	}
	return &cc, ctx, nil
}

const (
	maxConfChange = 16 << 10
	maxMembers    = 64 // each has a connection to each other
)

// refuseChange says why a committed change does not happen.
func refuseChange(r *cluster.Roster, cc *raftpb.ConfChange, m cluster.Member) error {
	old, known := r.Find(m.ID)
	switch {
	case m.ID != cc.GetNodeId():
		return fmt.Errorf("the request names two different member ids (%d and %d)", cc.GetNodeId(), m.ID)
	case m.ID == 0:
		return errors.New("the request has no member id")
	case cc.GetType() == raftpb.ConfChangeRemoveNode:
		if !known {
			return fmt.Errorf("no member has id %d", m.ID)
		}
		if !old.Learner && r.Voters() == 1 {
			return onlyVoter(old)
		}
		return nil
	case cc.GetType() != raftpb.ConfChangeAddNode && cc.GetType() != raftpb.ConfChangeAddLearnerNode &&
		cc.GetType() != raftpb.ConfChangeUpdateNode:
		return fmt.Errorf("unknown membership change type %v", cc.GetType())
	case r.WasRemoved(m.ID):
		return fmt.Errorf("member ID %d cannot be reused, because it belonged to a removed member", m.ID)
	case cc.GetType() == raftpb.ConfChangeAddLearnerNode && known:
		return fmt.Errorf("%s is already a member", old.Name)
	case cc.GetType() != raftpb.ConfChangeAddLearnerNode && !known:
		return fmt.Errorf("no member has id %d", m.ID)
	}
	if !known && len(r.Members) >= maxMembers {
		return fmt.Errorf("the cluster already has the maximum of %d members", len(r.Members))
	}
	if err := cluster.CheckMember(m); err != nil {
		return err
	}
	if o, clash := r.Clash(m); clash {
		return fmt.Errorf("an existing member (%s at %s) already uses this name, address or key",
			o.Name, o.Address)
	}
	return nil
}

// refuseChange is that, with what the state machine says. by is the member that proposes the
// change, nil once it is committed.
func (rep *Replica) refuseChange(by *cluster.Member, cc *raftpb.ConfChange, ctx confContext) error {
	m := ctx.Member
	err := refuseChange(&rep.roster, cc, m)
	if old, known := rep.roster.Find(m.ID); known && (by == nil || !ctx.rekeys(cc.GetType(), old)) {
		m.Key = old.Key // the rest of the change happens even if the key stays
	}
	if err == nil && cc.GetType() != raftpb.ConfChangeRemoveNode {
		err = rep.state.CheckMember(rep.entry(by, nil), m, cc.GetType() == raftpb.ConfChangeAddLearnerNode)
	}
	return err
}

func onlyVoter(m cluster.Member) error {
	return fmt.Errorf("%s is the only voter, and a cluster needs at least one", m.Name)
}

// setRoster makes r current and tells the driver.
func (rep *Replica) setRoster(r cluster.Roster) {
	p := Peers{Members: r.Members}
	for _, m := range rep.roster.Members {
		if now, still := r.Find(m.ID); !still {
			p.Gone = append(p.Gone, m.ID)
		} else if now.Key != m.Key {
			p.Rekeyed = append(p.Rekeyed, now)
		}
	}
	rep.roster = r
	rep.keepSenders()
	rep.push(p)
}

// maintainMembers runs every tick: it promotes learners that have caught up, up to maxVoters, and
// tells the others if this member's address, name or key has changed since they last heard.
func (r *Replica) maintainMembers() {
	if r.leader == 0 || r.ticks%uint64(max(r.cfg.ElectionTicks/2, 1)) != 0 {
		return
	}
	if me, ok := r.roster.Find(r.cfg.Self.ID); ok && (me.Address != r.cfg.Self.Address ||
		me.Name != r.cfg.Self.Name || me.Key != r.cfg.Self.Key && me.Key != cluster.Key{}) &&
		!r.cfg.Volatile {
		m := r.cfg.Self
		m.Learner = me.Learner
		// A new key waits until the rules allow it. The leader would report a refusal as a fault.
		if m.Key == me.Key || r.state.CheckMember(r.entry(&me, nil), m, false) == nil {
			r.proposeSilently(&confRequest{raftpb.ConfChangeUpdateNode, m, me.Key})
			return
		}
	}
	if r.leader != r.cfg.Self.ID || r.roster.Voters() >= maxVoters {
		return
	}
	commit := r.rn.BasicStatus().HardState.GetCommit()
	var ready uint64
	r.rn.WithProgress(func(id uint64, typ raft.ProgressType, pr tracker.Progress) {
		if typ == raft.ProgressTypeLearner && pr.State == tracker.StateReplicate && pr.RecentActive &&
			pr.Match+promoteLag >= commit {
			if ready == 0 || id < ready {
				ready = id
			}
		}
	})
	if m, ok := r.roster.Find(ready); ok && ready != 0 {
		m.Learner = false
		r.proposeSilently(&confRequest{kind: raftpb.ConfChangeAddNode, member: m})
	}
}

// maxVoters is how many members vote; further ones wait until one of those is removed. Each write
// waits for a majority, and seven bear the loss of three.
const maxVoters = 7

// promoteLag is how many entries a learner may be behind when it becomes a voter.
const promoteLag = 64

// proposeSilently proposes without anybody waiting; maintainMembers repeats it if it comes to
// nothing.
func (r *Replica) proposeSilently(c *confRequest) {
	if err := r.rn.ProposeConfChange(c.change(r.ownID())); err != nil &&
		!errors.Is(err, raft.ErrProposalDropped) {
		r.report(LevelWarn, "cannot propose a membership change", "error", err)
	}
}
