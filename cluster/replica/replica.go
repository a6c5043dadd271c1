package replica

import (
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"quorate/cluster"
)

// Replica is one member of a replicated store. It has one caller.
type Replica struct {
	cfg     Config
	rn      *raft.RawNode
	storage *logStorage
	state   cluster.StateMachine
	roster  cluster.Roster
	conf    *raftpb.ConfState
	fresh   bool // nothing was ever stored: no log, no vote

	applied, snapIndex uint64
	termSeen           uint64 // highest term of an applied entry
	logBytes           int    // applied since the last snapshot, including their ReplayCost

	now        time.Duration
	tickAt     time.Duration // of the next tick
	ticks      uint64        // more than since New
	heardAt    uint64        // tick of the last message from the leader
	beatAt     uint64        // tick of the last heartbeat that this leader has sent
	workedAt   uint64        // tick of the last entry that was saved
	timedAt    uint64        // tick up to which the state machine knows of the time that this member has led
	grownAt    uint64        // last tick at which the log may have grown: a leader was heard, or this member led
	noLeaderAt uint64        // tick since which there has been none; 0: there is one
	lost       bool
	patience   patience
	leader     uint64

	held    []*request // to be proposed once there is a leader
	open    []*request // handed to raft and not answered, in that order
	reads   []*request // not asked for yet
	asked   readBatch  // on its way to the leader
	granted []readBatch
	ids     uint64 // of its own requests so far

	leaving  uint64 // tick at which this removed member stops; 0: it is none
	stopping uint64 // tick at which this closing leader stops even if nobody has taken over; 0: it is none

	saving      batch // what the disk is busy with, while it is
	busy        bool
	savingSince uint64 // tick
	keeping     keeping
	next        batch           // what it does then
	unsaved     []*raftpb.Entry // from a leader, which raft has not looked at yet
	arrived     Content         // of the last one that a leader has sent
	offered     Content         // of the message that is being judged, if the driver has read it

	senders      []*sender // by id
	contradicted claim     // a leader that is not followed, since what it says cannot be true
	unseatAt     uint64    // tick from which that one is asked to be elected anew
	led          claim     // the last leader that was heard
	ledAt        uint64    // tick of that
	successor    successor // whom it has named
	orphaned     orphaned
	reelection   reelection
	early        []*raftpb.Message // proposals that wait until they can be judged
	earlyBytes   int
	readMark     uint64 // the last question for reads in this term
	skipped      cluster.Refusal
	skippedAt    uint64 // tick
	actions      []Action
	ended        bool
}

// New brings a replica to where its disk says it was. now is the time as Step gets it. What the
// disk knows to be committed is applied by the first actions.
func New(now time.Duration, cfg Config, from State) (r *Replica, err error) {
	r = &Replica{cfg: cfg, state: cfg.Machine(), now: now, tickAt: now + cfg.Tick}
	r.fresh = from.Snapshot == nil && len(from.Entries) == 0 && raft.IsEmptyHardState(from.HardState)
	r.ticks = uint64(claimTimeouts * cfg.ElectionTicks) // whatever went on before, it has nobody to wait for
	r.grownAt = r.ticks                                 // those ticks have not passed, and must not count against leases
	r.storage = &logStorage{MemoryStorage: raft.NewMemoryStorage(), r: r}
	if from.Snapshot != nil {
		md := from.Snapshot.GetMetadata()
		roster, err := decodeState(from.Snapshot.GetData(), r.state)
		if err != nil {
			return nil, unloadable(md.GetIndex(), err, Remedy)
		}
		if err := r.storage.ApplySnapshot(from.Snapshot); err != nil {
			return nil, err
		}
		r.applied, r.snapIndex, r.conf = md.GetIndex(), md.GetIndex(), md.GetConfState()
		r.setRoster(roster)
	}
	if err := r.storage.SetHardState(from.HardState); err != nil {
		return nil, err
	}
	if err := r.storage.Append(from.Entries); err != nil {
		return nil, err
	}
	r.patience.term, r.patience.vote = from.HardState.GetTerm(), from.HardState.GetVote()
	r.rewait()
	defer recovered(&err)
	r.rn, err = raft.NewRawNode(&raft.Config{
		ID: cfg.Self.ID, ElectionTick: cfg.ElectionTicks, HeartbeatTick: 1,
		Storage: r.storage, Applied: r.applied,
		MaxSizePerMsg: 1 << 20, MaxCommittedSizePerReady: 16 << 20, MaxUncommittedEntriesSize: 128 << 20,
		MaxInflightMsgs: 256, MaxInflightBytes: 64 << 20, AsyncStorageWrites: true,
		CheckQuorum: true, PreVote: true, StepDownOnRemoval: true, Logger: raftLogger{r},
	})
	return r, err
}

// Campaign calls an election if there is nobody to wait for. It is for the moment when the first
// actions are done.
func (r *Replica) Campaign() (err error) {
	defer recovered(&err)
	if v := r.conf.GetVoters(); len(v) == 1 && v[0] == r.cfg.Self.ID {
		return r.rn.Campaign()
	}
	return nil
}

// State is what has been applied. It changes in Step and Ready only, and may be another one after
// them.
func (r *Replica) State() cluster.StateMachine { return r.state }

// Roster is the member list as applied.
func (r *Replica) Roster() *cluster.Roster { return &r.roster }

// Fresh reports that nothing was ever stored: neither a log nor a vote.
func (r *Replica) Fresh() bool { return r.fresh }

// Lost reports that there has been no leader for NoQuorumAfter.
func (r *Replica) Lost() bool { return r.lost }

// Kept is the index of the first log entry in memory.
func (r *Replica) Kept() uint64 {
	first, _ := r.storage.FirstIndex() // MemoryStorage has no errors
	return first
}

// Applied is the index of the last entry that State has.
func (r *Replica) Applied() uint64 { return r.applied }

// Leads reports whether this member is the leader, and the term as last saved or about to be.
func (r *Replica) Leads() (term uint64, leads bool) { return r.patience.term, r.patience.leads }

// Status is the present view of consensus.
func (r *Replica) Status() cluster.Status {
	b := r.rn.BasicStatus()
	st := cluster.Status{
		Leader: r.leader, Term: b.HardState.GetTerm(), Commit: b.HardState.GetCommit(), Applied: r.applied,
		HasQuorum: r.hasQuorum(), Rev: r.state.Rev(), Members: r.roster.ByName(), Self: r.cfg.Self,
		Refused: r.refusals(),
	}
	if m, ok := r.roster.Find(r.cfg.Self.ID); ok {
		st.Self = m
	}
	return st
}

func (r *Replica) push(a Action) { r.actions = append(r.actions, a) }

// end stops the replica.
func (r *Replica) end(err error) {
	if !r.ended {
		r.ended = true
		r.push(Stop{err})
	}
}

// Step takes one input.
func (r *Replica) Step(now time.Duration, ev Event) {
	if r.ended {
		return
	}
	r.now = now
	err := r.sleptThrough()
	if err == nil {
		err = r.step(ev)
	}
	if err != nil {
		r.end(err)
	}
}

func (r *Replica) step(ev Event) (err error) {
	defer recovered(&err)
	switch ev := ev.(type) {
	case Tick:
		return r.tick()
	case Received:
		r.offered = ev.Content
		r.receive(ev.Message)
		r.offered = Content{}
	case Propose:
		r.held = append(r.held, &request{id: ev.ID, data: ev.Data, live: ev.Live})
	case Change:
		r.held = append(r.held, &request{id: ev.ID, conf: &confRequest{kind: ev.Kind, member: ev.Member},
			live: ev.Live, lead: r.cfg.Volatile})
	case Read:
		r.reads = append(r.reads, &request{id: ev.ID, live: ev.Live})
	case Unreachable:
		r.rn.ReportUnreachable(ev.ID)
	case Gone:
		return r.gone(ev.ID)
	case SnapshotSent:
		status := raft.SnapshotFinish
		if ev.Failed {
			status = raft.SnapshotFailure
		}
		r.rn.ReportSnapshot(ev.ID, status)
	case Saved:
		return r.saved()
	case Kept:
		return r.kept()
	case GiveUp:
		r.giveUp(ev.Err)
	case Elect:
		r.elect()
	case Close:
		if !r.handOver() {
			r.stopping = r.ticks
		}
	}
	return nil
}

// Ready returns what is to be done now; nothing: the replica rests until the next event.
func (r *Replica) Ready() []Action {
	for !r.ended && len(r.actions) == 0 {
		more, err := r.work()
		if err != nil {
			r.end(err)
		}
		if !more {
			break
		}
	}
	acts := r.actions
	r.actions = nil
	return acts
}

// work does the next thing that follows from the inputs, and reports whether there may be more.
func (r *Replica) work() (more bool, err error) {
	defer recovered(&err)
	r.proposeHeld()
	r.askReads()
	if r.rn.HasReady() {
		return true, r.perform(r.rn.Ready())
	}
	if r.receiveEarly() {
		return true, nil
	}
	if err := r.keep(); err != nil {
		return false, err
	}
	if more, err := r.save(); more || err != nil {
		return more, err
	}
	succeeded := r.leader != r.cfg.Self.ID && r.leader != 0
	if r.stopping != 0 && (succeeded || r.ticks >= r.stopping) &&
		(!r.busy || r.ticks >= r.stopping+uint64(r.cfg.ElectionTicks)) { // a disk that hangs is not waited for
		r.end(nil)
	}
	return false, nil
}

// perform does what raft wants. What must wait for the disk is in its message to the local append
// thread, which goes into the next batch.
func (r *Replica) perform(rd raft.Ready) error {
	r.unsaved = nil
	r.follow(&rd)
	if s := rd.SoftState; s != nil && s.Lead != r.leader {
		r.leaderChanged(s.Lead)
	}
	for _, m := range rd.Messages {
		switch m.GetTo() {
		case raft.LocalAppendThread:
			at := m.GetSnapshot().GetMetadata().GetIndex()
			if at > 0 && r.arrived.index != at { // another one came after it, which raft did not take
				var err error
				if r.arrived, err = ReadSnapshot(m.GetSnapshot(), r.cfg.Machine()); err != nil {
					return err
				}
			}
			if r.next.add(m, r.arrived); at > 0 {
				r.arrived = Content{}
			}
		case raft.LocalApplyThread:
			r.apply(m.GetEntries())
			for _, done := range m.GetResponses() {
				if err := r.rn.Step(done); err != nil {
					return err
				}
			}
		case raft.None:
		default:
			if m.GetType() == raftpb.MsgVote { // raft would ask before its term is saved
				r.next.after = append(r.next.after, m)
				continue
			}
			r.send(m)
		}
	}
	for _, rs := range rd.ReadStates {
		if r.asked.readers != nil && string(rs.RequestCtx) == string(r.asked.id[:]) {
			r.asked.index = rs.Index
			r.granted = append(r.granted, r.asked)
			r.asked = readBatch{}
		}
	}
	r.serveReads()
	return nil
}

func (r *Replica) send(m *raftpb.Message) {
	r.sent(m)
	s := Send{Message: m}
	if m.GetType() == raftpb.MsgSnap {
		s.state = r.storage.state // nothing was applied since raft got it
	}
	r.push(s)
}

// hasQuorum is Status.HasQuorum. CheckQuorum makes a leader step down that lost its majority; a
// follower must look itself, because a learner never doubts its leader.
func (r *Replica) hasQuorum() bool {
	return r.leader != 0 && (r.leader == r.cfg.Self.ID || r.ticks-r.heardAt <= uint64(2*r.cfg.ElectionTicks))
}

// handOver makes the most advanced other voter the leader, so that a member that is closed in order
// costs the cluster no election time-out. It reports whether there is something to wait for.
func (r *Replica) handOver() bool {
	if !r.transferLead() {
		return false
	}
	r.stopping = r.ticks + uint64(max(r.cfg.ElectionTicks/2, 1))
	return true
}

// transferLead reports whether there is somebody to lead. The others are told who it is: they
// neither vote for nor follow anybody else while they hear a leader.
func (r *Replica) transferLead() bool {
	if r.leader != r.cfg.Self.ID {
		return false
	}
	best, _ := r.heir()
	if best == 0 {
		return false
	}
	for _, m := range r.roster.Members {
		if m.ID != best && m.ID != r.cfg.Self.ID {
			r.push(Send{Message: nameSuccessor(r.cfg.Self.ID, m.ID, r.patience.term, best)})
		}
	}
	r.rn.TransferLeader(best)
	return true
}

// heir is the other voter who has saved most of the log, and how much. A member that does not lead
// knows none.
func (r *Replica) heir() (best, match uint64) {
	r.rn.WithProgress(func(id uint64, typ raft.ProgressType, pr tracker.Progress) {
		if id == r.cfg.Self.ID || typ != raft.ProgressTypePeer || r.isSilent(id) {
			return
		}
		if pr.Match > match || pr.Match == match && id < best {
			best, match = id, pr.Match
		}
	})
	return best, match
}

// isSilent reports whether a member has sent nothing for an election timeout. Progress.RecentActive cannot
// tell, because raft clears it once per timeout, and it stays false until the member's next answer.
func (r *Replica) isSilent(id uint64) bool {
	s := r.sender(id)
	return s == nil || s.heard == 0 || r.ticks-s.heard >= uint64(r.cfg.ElectionTicks)
}

func (r *Replica) leaderChanged(to uint64) {
	r.leader, r.heardAt = to, r.ticks
	term := r.rn.BasicStatus().HardState.GetTerm()
	if to == 0 {
		r.report(LevelWarn, "cluster has no leader", "term", term)
		return
	}
	r.reelection.replaced = false
	if to == r.cfg.Self.ID {
		r.countElection()
	}
	m, _ := r.roster.Find(to)
	r.report(LevelInfo, "cluster has a leader", "member", to, "name", m.Name, "term", term, "self",
		to == r.cfg.Self.ID)
}
