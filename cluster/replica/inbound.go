package replica

import (
	"encoding/binary"
	"errors"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
)

// What a member sends is input from a hostile network: its program may be broken, its disk an older
// copy, its host somebody else's. raft itself trusts members: it follows whoever says that it
// leads, and panics when data contradict each other. So every message is checked here first, and
// one that no well-behaved member would send never reaches raft.
//
//	type                     who may send it               what is checked besides
//	MsgApp                   the leader                    entries follow each other, terms never fall, nothing committed is contradicted
//	MsgHeartbeat             the leader                    commits nothing that is not here
//	MsgSnap                  the leader                    can be read, and its member list is the one that raft will use
//	MsgTimeoutNow            the leader of this term
//	MsgForgetLeader          the leader of this term       names who leads next
//	MsgReadIndexResp         the leader of this term       one id
//	MsgVote, MsgPreVote      anybody                       no hurry while a leader lives that has not asked for it
//	MsgVoteResp, …           anybody                       the term is one that was asked for
//	MsgAppResp               a member, to the leader       confirms nothing that the log does not have; a later term ends no term by itself
//	MsgHeartbeatResp         a member, to the leader       confirms no read that was not asked for
//	MsgProp                  a member, to the leader       one entry, which every member will apply, and which is the sender's to write (StateMachine.Check)
//	MsgReadIndex             a member, to the leader       one id, few at a time
//	all others               nobody
//
// What cannot be checked is whether a leader was elected, and whether a member has on disk what it
// confirms: raft has no proof of either. So the lead of one that lives is protected (see
// leaderLives), and whoever was elected is believed as far as its messages fit what is known.
//
// A check may also refuse an honest member after a fault. No such refusal may outlast the fault by
// more than a few election timeouts: every member must be current within ten (TestCatchUp).
var inbound = map[raftpb.MessageType]func(*Replica, *raftpb.Message, *raft.BasicStatus) *refusal{
	raftpb.MsgApp:           (*Replica).checkAppend,
	raftpb.MsgHeartbeat:     (*Replica).checkHeartbeat,
	raftpb.MsgSnap:          (*Replica).checkSnapshot,
	raftpb.MsgTimeoutNow:    (*Replica).checkFromLeader,
	raftpb.MsgForgetLeader:  (*Replica).checkFromLeader,
	raftpb.MsgReadIndexResp: (*Replica).checkFromLeader,
	raftpb.MsgVote:          (*Replica).checkCandidate,
	raftpb.MsgPreVote:       (*Replica).checkCandidate,
	raftpb.MsgVoteResp:      (*Replica).checkVote,
	raftpb.MsgPreVoteResp:   (*Replica).checkVote,
	raftpb.MsgAppResp:       (*Replica).checkAppended,
	raftpb.MsgHeartbeatResp: (*Replica).checkHeartbeatAnswer,
	raftpb.MsgProp:          (*Replica).checkProposal,
	raftpb.MsgReadIndex:     (*Replica).checkRead,
}

const (
	// claimTimeouts is how many election time-outs a member waits for a leader that it has voted
	// for. An election takes one to two.
	claimTimeouts = 3
	// maxTermJump is how far a message may be ahead of this member. A term is an election, so an
	// honest one is not that far away; and a liar needs longer than anybody lives to use up all
	// terms.
	maxTermJump = 1 << 16
	// plausibleTerm is believed whatever this member's term is, so that a member that missed more than
	// maxTermJump elections needs no witness. Honest members do not reach it in a century of elections.
	plausibleTerm = 1 << 32
	// maxNumber bounds terms and indexes, so that nothing that is added to them overflows.
	maxNumber = 1 << 62
	// maxReads is how many reads of one member may wait for an answer; it asks one at a time, and
	// again when an answer seems lost.
	maxReads = 64
	// maxIDBytes bounds what names a read.
	maxIDBytes = 64
	// transferred is what raft puts into a vote request that the old leader has asked for (raft.go,
	// campaignTransfer).
	transferred = "CampaignTransfer"
)

// receive passes a message on to raft, unless check has something against it.
func (r *Replica) receive(m *raftpb.Message) {
	if r.tooEarly(m) {
		return
	}
	if why := r.check(m); why != nil {
		r.refuse(m, why)
		if r.contradicted == (claim{m.GetFrom(), m.GetTerm()}) && m.GetType() == raftpb.MsgHeartbeat {
			r.unseat()
		}
		return
	}
	if s := r.sender(m.GetFrom()); s != nil {
		s.heard = r.ticks
	}
	r.take(m)
}

// tooEarly keeps proposals until this leader has applied what their sender may have seen: the state
// machine judges by that. A new leader learns what is committed with its first own entry. What
// follows one that waits does so too: proposals of a member stay in order.
func (r *Replica) tooEarly(m *raftpb.Message) bool {
	if m.GetType() != raftpb.MsgProp || !r.state.Judges() || len(r.early) == 0 && r.caughtUp() {
		return false
	}
	size := proto.Size(m) + 256 // and what it takes in memory
	if r.earlyBytes += size; r.earlyBytes > maxEarlyBytes {
		r.earlyBytes -= size // the proposer learns that it came to nothing
		return true
	}
	r.early = append(r.early, m)
	return true
}

// maxEarlyBytes has room for two of the largest commands.
const maxEarlyBytes = 2*cluster.MaxCommandBytes + 1<<20

// caughtUp is true of who does not lead: it drops proposals.
func (r *Replica) caughtUp() bool {
	st := r.rn.BasicStatus()
	return st.RaftState != raft.StateLeader || r.termSeen == st.HardState.GetTerm() &&
		r.applied >= st.HardState.GetCommit()
}

// receiveEarly takes what tooEarly has kept, and reports whether there was any.
func (r *Replica) receiveEarly() bool {
	if len(r.early) == 0 || !r.caughtUp() {
		return false
	}
	list := r.early
	r.early, r.earlyBytes = nil, 0
	for _, m := range list {
		r.receive(m)
	}
	return true
}

func (r *Replica) take(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap:
		r.heard(m)
		if m.GetTerm() > r.contradicted.term && r.contradicted.from != 0 && m.GetType() == raftpb.MsgApp &&
			len(m.GetEntries()) > 0 {
			r.reconciled()
		}
	case raftpb.MsgForgetLeader:
		r.successor = successor{binary.LittleEndian.Uint64(m.GetContext()), m.GetTerm(),
			r.ticks + 2*uint64(r.cfg.ElectionTicks)}
		return // raft goes on with the old leader until the new one asks for its vote
	}
	if err := r.rn.Step(m); err != nil && !errors.Is(err, raft.ErrProposalDropped) {
		r.report(LevelDebug, "raft refused a message", "from", m.GetFrom(), "type", m.GetType().String(),
			"error", err)
	}
}

// sent notes questions that other members may answer, and answers that they wait for.
func (r *Replica) sent(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgHeartbeat:
		if c := m.GetContext(); len(c) == 8 {
			r.readMark = max(r.readMark, binary.LittleEndian.Uint64(c))
		}
	case raftpb.MsgReadIndexResp:
		if s := r.sender(m.GetTo()); s != nil && s.reads > 0 {
			s.reads--
		}
	}
}

// check returns why a message must not reach raft, nil if it may.
func (r *Replica) check(m *raftpb.Message) *refusal {
	from, term, typ := m.GetFrom(), m.GetTerm(), m.GetType()
	st := r.rn.BasicStatus()
	own := st.HardState.GetTerm()
	check := inbound[typ]
	_, member := r.roster.Find(from)
	switch {
	case check == nil:
		return lie("message type %v is not allowed between members", typ)
	case m.GetTo() != r.cfg.Self.ID || from == r.cfg.Self.ID || from == raft.None || from > maxNumber<<1:
		return lie("the %v message has an invalid sender or recipient (from member %d to member %d)",
			typ, from, m.GetTo())
	case r.roster.WasRemoved(from):
		return lie("the sender was removed from the cluster")
	case !member && r.roster.Cluster != 0 && !fromStranger(typ):
		return lie("the sender is not a member")
	case len(m.GetResponses()) > 0 || typ != raftpb.MsgSnap && !raft.IsEmptySnap(m.GetSnapshot()):
		return lie("the sender's %v message is malformed: it has unexpected fields", typ)
	case typ != raftpb.MsgApp && len(m.GetEntries()) > 1, len(m.GetContext()) > maxIDBytes:
		return lie("the %v message is too large", typ)
	case (term == 0) != (typ == raftpb.MsgProp || typ == raftpb.MsgReadIndex):
		return lie("the sender's %v message is malformed: invalid election term %d", typ, term)
	case term > maxNumber || m.GetIndex() > maxNumber || m.GetCommit() > maxNumber ||
		m.GetLogTerm() > maxNumber:
		return lie("the sender's %v message is malformed: a value is out of range (term %d, index "+
			"%d, commit %d)", typ, term,
			m.GetIndex(), m.GetCommit())
	case term > max(own+maxTermJump, plausibleTerm) && r.roster.Cluster != 0 && !r.confirmedTerm(from, term):
		return lie("the sender's election term %d is implausibly far ahead of this member's term %d", term, own)
	case term > own && typ != raftpb.MsgPreVote && r.suspects(from) && st.RaftState != raft.StateLeader:
		return untimely("that member forced the raft leader to step down, and then interfered with the election")
	}
	return check(r, m, &st)
}

// fromStranger is what a member must take also from one that is not in its list: it may have been
// away while that one joined, and only a leader can tell it so (raft thesis 4.1).
func fromStranger(t raftpb.MessageType) bool {
	switch t {
	case raftpb.MsgApp, raftpb.MsgHeartbeat, raftpb.MsgSnap, raftpb.MsgVote, raftpb.MsgPreVote:
		return true
	}
	return false
}

// confirmedTerm believes a term that is far ahead once a second member is about as far: then it is
// this one that was away for long.
func (r *Replica) confirmedTerm(from, term uint64) bool {
	for _, s := range r.senders {
		if s.id == from {
			s.term = max(s.term, term)
		} else if s.term+maxTermJump >= term {
			return true
		}
	}
	return false
}

// leaderLives reports whether this member leads, or hears one that does. Nobody else can take the
// lead meanwhile but by an election that the leader has asked for.
func (r *Replica) leaderLives(st *raft.BasicStatus) bool {
	return st.RaftState == raft.StateLeader || st.Lead != raft.None &&
		r.ticks-r.heardAt < uint64(r.cfg.ElectionTicks)
}

// checkClaim judges the claim to lead that is in MsgApp, MsgHeartbeat and MsgSnap. Whoever voted
// for a leader follows it at once. Others, who cannot know whether it was elected, first wait for
// as long as an election takes: then the others have one that they know of.
func (r *Replica) checkClaim(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	from, term, own, vote := m.GetFrom(), m.GetTerm(), st.HardState.GetTerm(), st.HardState.GetVote()
	switch {
	case r.contradicted == claim{from, term}:
		return again
	case term < own, st.Lead == from: // raft tells the first that its time is over
	case st.Lead == raft.None && r.orphaned.of == claim{from, term}: // it lives after all
	case term > r.successor.term && r.succeeds(from): // its vote request may be on its way, or came before the word of the old leader
	case st.Lead != raft.None && (term == own || r.leaderLives(st)):
		return untimely("the sender claims to be leader in term %d, but member %d is leader in term %d",
			term, st.Lead, own)
	case !slices.Contains(r.conf.GetVoters(), r.cfg.Self.ID): // a joiner has to believe somebody
	case r.reelection.replaced: // the election took place without this member
	case term == own && (vote == from || vote == r.cfg.Self.ID && st.RaftState == raft.StateFollower): // which has lost its own election
	case r.ticks-r.heardAt < uint64(claimTimeouts*r.cfg.ElectionTicks):
		return untimely("the sender claims to be leader in term %d, but it never ran for election", term)
	}
	return nil
}

func (r *Replica) checkHeartbeat(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	if why := r.checkClaim(m, st); why != nil || m.GetTerm() < st.HardState.GetTerm() {
		return why
	}
	return r.contradiction(m, st)
}

func (r *Replica) checkAppend(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	if why := r.checkClaim(m, st); why != nil || m.GetTerm() < st.HardState.GetTerm() {
		return why
	}
	index, term := m.GetIndex(), m.GetLogTerm()
	for _, e := range m.GetEntries() {
		index++
		if e.GetIndex() != index || e.GetTerm() < max(term, 1) || e.GetTerm() > m.GetTerm() {
			return lie("the sender's log entries are out of order: entry %d of term %d follows entry %d of "+
				"term %d", e.GetIndex(), e.GetTerm(), index-1, term)
		}
		if term = e.GetTerm(); len(e.GetData()) > cluster.MaxCommandBytes {
			return lie("the sender's raft log entry %d is too large (%d bytes)", index, len(e.GetData()))
		}
	}
	if why := r.contradiction(m, st); why != nil {
		return why
	}
	r.unsaved = append(r.unsaved, m.GetEntries()...)
	return nil
}

func (r *Replica) checkSnapshot(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	if why := r.checkClaim(m, st); why != nil || m.GetTerm() < st.HardState.GetTerm() {
		return why
	}
	md := m.GetSnapshot().GetMetadata()
	if md.GetIndex() <= st.HardState.GetCommit() && md.GetIndex() > 0 {
		return nil // known already, raft says so
	}
	if md.GetIndex() == 0 || md.GetIndex() > maxNumber || md.GetTerm() == 0 || md.GetTerm() > m.GetTerm() {
		return lie("the sender's snapshot is malformed: invalid index or term (index %d, term %d)",
			md.GetIndex(), md.GetTerm())
	}
	next := r.offered
	if next.machine == nil {
		var err error
		if next, err = ReadSnapshot(m.GetSnapshot(), r.cfg.Machine()); err != nil {
			return lie("cannot read the sender's %v", err) // err begins with "snapshot at index"
		}
	}
	if r.roster.Cluster != 0 && next.roster.Cluster != r.roster.Cluster {
		return lie("the sender's snapshot belongs to cluster %x, not to this cluster (%x)",
			next.roster.Cluster, r.roster.Cluster)
	}
	if next.machine.Rev() < r.state.Rev() { // it is of a later entry, and revisions only grow
		r.contradicted = claim{m.GetFrom(), m.GetTerm()}
		return lie("the sender's snapshot (revision %d) is older than the data on %s (revision %d). %s",
			next.machine.Rev(), r.cfg.Self.Name, r.state.Rev(),
			restoredOthers).todo(keepThenRejoin, r.cfg.Self.Name)
	}
	r.arrived = next
	return nil
}

// checkFromLeader is for what only the present leader says, to those who follow it.
func (r *Replica) checkFromLeader(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	switch {
	case m.GetFrom() != st.Lead || m.GetTerm() != st.HardState.GetTerm():
		return untimely("received an unexpected %v for term %d; member %d is the leader in term %d",
			m.GetType(), m.GetTerm(), st.Lead,
			st.HardState.GetTerm())
	case m.GetType() == raftpb.MsgReadIndexResp && len(m.GetEntries()) != 1:
		return lie("the sender's read response is malformed: it has no request id")
	case m.GetType() == raftpb.MsgForgetLeader && len(m.GetContext()) != 8:
		return untimely("the leadership transfer does not name the new leader")
	}
	return nil
}

// checkCandidate: while a leader is heard nobody else is elected, unless the leader wants it (raft
// thesis 4.2.3). A candidate may say so, but only the leader knows whether it is true.
func (r *Replica) checkCandidate(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	from, binding := m.GetFrom(), m.GetType() == raftpb.MsgVote
	switch {
	case len(m.GetContext()) > 0 && (!binding || string(m.GetContext()) != transferred):
		return lie("the sender's %v message is malformed: invalid context %q", m.GetType(), m.GetContext())
	case m.GetLogTerm() > m.GetTerm():
		return lie("the sender's %v message is malformed: its election terms are inconsistent (%d and %d)",
			m.GetType(), m.GetTerm(), m.GetLogTerm())
	case !binding:
		if r.leaderLives(st) { // which raft believes
			r.orphaned.early, r.orphaned.asked = m, r.ticks
		}
	case r.succeeds(from):
	case st.RaftState == raft.StateLeader && st.LeadTransferee != from,
		st.RaftState != raft.StateLeader && from != r.led.from && r.led.from != raft.None &&
			r.ticks-r.ledAt < uint64(r.cfg.ElectionTicks):
		return untimely("the sender started a raft election while the cluster still had a working leader")
	}
	return nil
}

// checkVote: who grants a vote repeats the term that was asked for, and who refuses one may be
// ahead. A member that is no candidate has asked nothing.
func (r *Replica) checkVote(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	own := st.HardState.GetTerm()
	asked := own
	if m.GetType() == raftpb.MsgPreVoteResp && !m.GetReject() {
		asked++
	}
	candidate := st.RaftState == raft.StatePreCandidate || st.RaftState == raft.StateCandidate
	if m.GetTerm() > asked && (!m.GetReject() || !candidate) {
		return untimely("received an unexpected vote reply (%v) for election term %d; the current term is %d",
			m.GetType(), m.GetTerm(), own)
	}
	return nil
}

// checkAppended is for confirmations and their refusals. One of a later term would make raft step
// down, so it is only recorded: see reelection.go.
func (r *Replica) checkAppended(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	last := r.lastIndex()
	switch {
	case m.GetTerm() > st.HardState.GetTerm():
		s := r.sender(m.GetFrom())
		if st.RaftState != raft.StateLeader || s == nil {
			return late
		}
		r.noteAhead(s, m.GetTerm())
		return untimely("the sender (term %d) is trying to force the current leader (term %d) to step down",
			m.GetTerm(), st.HardState.GetTerm())
	case m.GetTerm() == st.HardState.GetTerm() && st.RaftState == raft.StateLeader && m.GetIndex() > last:
		return lie("the sender acknowledged entry %d, but this member's log ends at entry %d", m.GetIndex(), last)
	case m.GetReject() && m.GetRejectHint() > m.GetIndex():
		return lie("the sender's reply is malformed: its log positions are inconsistent (%d and %d)",
			m.GetIndex(), m.GetRejectHint())
	}
	return nil
}

func (r *Replica) checkHeartbeatAnswer(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	ctx := m.GetContext()
	switch {
	case m.GetTerm() > st.HardState.GetTerm():
		return lie("the sender's heartbeat response is invalid: it is for election term %d, but the "+
			"current term is %d",
			m.GetTerm(), st.HardState.GetTerm())
	case len(ctx) == 8 && st.RaftState != raft.StateLeader: // for this member before it started anew
	case len(ctx) != 0 && (len(ctx) != 8 || m.GetTerm() == st.HardState.GetTerm() &&
		binary.LittleEndian.Uint64(ctx) > r.readMark):
		return lie("the sender acknowledged a read request that was never sent")
	}
	return nil
}

func (r *Replica) checkRead(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	s := r.sender(m.GetFrom())
	switch {
	case len(m.GetEntries()) != 1 || len(m.GetEntries()[0].GetData()) == 0 ||
		len(m.GetEntries()[0].GetData()) > maxIDBytes:
		return lie("the sender's read request is malformed: it has no valid id")
	case st.RaftState != raft.StateLeader:
		return late // it asks again when it knows who leads
	case s.reads >= maxReads:
		return untimely("the sender has too many pending read requests; the limit is %d", maxReads)
	}
	s.reads++
	return nil
}

// checkProposal holds a member to what a client of this one is held to.
func (r *Replica) checkProposal(m *raftpb.Message, st *raft.BasicStatus) *refusal {
	if st.RaftState != raft.StateLeader {
		return late // the proposer learns from the next leader that this came to nothing
	}
	if len(m.GetEntries()) != 1 {
		return lie("the sender's write request is malformed: it must contain exactly one entry")
	}
	e := m.GetEntries()[0]
	by, _ := r.roster.Find(m.GetFrom())
	if e.GetType() == raftpb.EntryNormal {
		if err := r.state.Check(r.entry(&by, e.GetData())); err != nil {
			return lie("the sender's write request (%d bytes) failed validation: %v", len(e.GetData()), err)
		}
		return nil
	}
	if r.cfg.Volatile {
		return lie("only the leader may change the member list")
	}
	cc, ctx, err := readConfChange(e)
	if err != nil {
		return lie("the sender requested an invalid change: %v", err)
	}
	if cc.GetType() == raftpb.ConfChangeAddNode {
		return lie("only the leader may promote a member to voter")
	}
	if err := refuseChange(&r.roster, cc, ctx.Member); err != nil {
		return untimely("membership change rejected: %v", err) // it may have been right when it was sent
	}
	if err := r.refuseChange(&by, cc, ctx); err != nil {
		return lie("membership change rejected: %v", err)
	}
	if cc.GetType() == raftpb.ConfChangeRemoveNode {
		if err := r.MayRemove(cc.GetNodeId()); err != nil {
			return untimely("membership change rejected: %v", err)
		}
	}
	return nil
}
