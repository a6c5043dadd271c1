package replica

import (
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
)

// Event is an input of Step.
type Event interface{ event() }

// Tick says that time has passed; Deadline tells when it is wanted.
type Tick struct{}

// Received is a message of another member. Content is that of its snapshot, if the driver has read
// it already, so that this one is not held up.
type Received struct {
	Message *raftpb.Message
	Content Content
}

// Propose asks for a command to be committed. Answer has its outcome; none comes if Live has become
// false before.
type Propose struct {
	ID cluster.RequestID
	// Data is what the state machine applies. It must differ from that of all other requests, which
	// the ID in it achieves: that is how it is recognised when it is applied.
	Data []byte
	Live func() bool // whether somebody still waits; nil: always
}

// Change asks for a change of the member list, see Propose. Only the leader removes a voter; see
// removal.go for when, and for what its Answer says.
type Change struct {
	ID     cluster.RequestID
	Kind   raftpb.ConfChangeType
	Member cluster.Member
	Live   func() bool
}

// Read asks for an Answer once everything is applied here that was acknowledged anywhere before.
type Read struct {
	ID   cluster.RequestID
	Live func() bool
}

// Unreachable says that a message to a member got lost.
type Unreachable struct{ ID uint64 }

// Gone says that the process of a member has ended, as its closed connections and port show. If it
// led there is no need to wait for a time-out.
type Gone struct{ ID uint64 }

// SnapshotSent says what became of a snapshot that was to be sent to a member.
type SnapshotSent struct {
	ID     uint64
	Failed bool
}

// Saved says that the disk has done the last Save.
type Saved struct{}

// Kept says that the disk has done the last Keep.
type Kept struct{}

// GiveUp fails every request that waits, with Err: the driver does so while Lost, unless it sees
// that a leader may soon be there.
type GiveUp struct{ Err error }

// Elect has this member call an election at once, as the first of a new cluster does.
type Elect struct{}

// Close asks for an end in order: a leader hands over first. Stop follows.
type Close struct{}

func (Tick) event()         {}
func (Received) event()     {}
func (Propose) event()      {}
func (Change) event()       {}
func (Read) event()         {}
func (Unreachable) event()  {}
func (Gone) event()         {}
func (SnapshotSent) event() {}
func (Saved) event()        {}
func (Kept) event()         {}
func (GiveUp) event()       {}
func (Elect) event()        {}
func (Close) event()        {}

// Action is something to be done, in the order in which Ready returns them.
type Action interface{ action() }

// Save is to be put on stable storage, the snapshot before the rest; what is not there must not be
// promised to anybody. The next one comes after Saved has said that this one is done. If the disk
// cannot, the replica must not be used any more.
type Save struct {
	Snapshot  *raftpb.Snapshot  // nil: none
	HardState *raftpb.HardState // nil: as it was. If only its commit index differs it may be written later
	Entries   []*raftpb.Entry
}

// Keep is the state, to be put on stable storage so that the log before it can be forgotten. That
// may take long, and Saves are done meanwhile. The next one comes after Kept has said that this one
// is done.
type Keep struct {
	snapshot *raftpb.Snapshot
	state    func() []byte
}

// Whole returns it with its data, which may take long too.
func (k Keep) Whole() *raftpb.Snapshot { return whole(k.snapshot, k.state) }

func whole(s *raftpb.Snapshot, state func() []byte) *raftpb.Snapshot {
	if state == nil {
		return s
	}
	return &raftpb.Snapshot{Data: state(), Metadata: s.GetMetadata()}
}

// Send is a message to another member. One of type MsgSnap wants a SnapshotSent, others an
// Unreachable if they are lost.
type Send struct {
	Message *raftpb.Message
	state   func() []byte
}

// Whole returns the message with the data of its snapshot, see Keep.
func (s Send) Whole() *raftpb.Message {
	if s.state == nil {
		return s.Message
	}
	m := proto.Clone(s.Message).(*raftpb.Message)
	m.Snapshot = whole(m.GetSnapshot(), s.state)
	return m
}

// Answer is the outcome of a Propose, Change or Read.
type Answer struct {
	ID     cluster.RequestID
	Result any // of a Propose: what StateMachine.Apply has returned
	Err    error
}

// Applied says that the revision of State has grown.
type Applied struct {
	Snapshot bool // the leader's snapshot has replaced the state
}

// Peers says that the member list has changed; Gone are ids that were in it and are no longer,
// Rekeyed those who have another key.
type Peers struct {
	Members []cluster.Member
	Gone    []uint64
	Rekeyed []cluster.Member
}

// Level says who wants to read a Report.
type Level uint8

// Levels.
const (
	_ Level = iota
	LevelDebug
	LevelInfo
	LevelWarn
	LevelError
)

// Report is for the log. Args are names and values in turn.
type Report struct {
	Level Level
	Text  string
	Args  []any
}

// Stop is the last action: because of Err or, if that is nil, of Close. Requests that wait get no
// Answer.
type Stop struct{ Err error }

func (Save) action()    {}
func (Keep) action()    {}
func (Send) action()    {}
func (Answer) action()  {}
func (Applied) action() {}
func (Peers) action()   {}
func (Report) action()  {}
func (Stop) action()    {}
