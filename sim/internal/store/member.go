package store

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
	"quorate/cluster/replica"
	"quorate/sim/internal/kernel"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
)

// Owner is the user of a Member.
type Owner interface {
	// Act performs a replica's action other than Send and Answer.
	Act(replica.Action)
	// Idle is called when the replica has no more actions.
	Idle()
	// Electing reports whether a majority is connected, so that a leader will be elected.
	Electing() bool
	// Paused reports whether the member's process is stopped.
	Paused() bool
	// Peer returns the kernel of another member, or nil.
	Peer(id uint64) *kernel.Kernel
}

// Config describes a Member.
type Config struct {
	Group   uint64         // 0 for the store
	Size    int            // the number of directors
	Seed    *wire.Stream   // for election timeouts
	Replica replica.Config // NewMember sets the timing
}

// Member is a director's member of a raft group. It ends with its process.
//
// Each message is one TCP segment in raftstore's framing, whatever its size. Lost segments are not
// retransmitted: raft repeats what matters.
type Member struct {
	Replica   *replica.Replica
	ID, Group uint64

	sched *sched.Scheduler
	k     *kernel.Kernel
	owner Owner

	ended      bool
	working    bool
	synced     bool // a write has completed, and the replica has not been told
	inbox      []replica.Event
	asks       map[cluster.RequestID]func(replica.Answer)
	start, seq uint64 // the halves of a request ID

	timer  sched.Timer
	wakeAt time.Duration

	buf      []byte
	beats    []beat // recent heartbeats
	maxBeats int
	second   time.Duration // start of the current second of messageBudget
	sent     int           // messages in that second
}

// NewMember creates a member from its stored state. Call Start next.
func NewMember(s *sched.Scheduler, k *kernel.Kernel, owner Owner, c Config, from replica.State) (*Member, error) {
	rc := c.Replica
	rc.Tick, rc.ElectionTicks, rc.NoQuorumAfter, rc.SnapshotBytes = 100*time.Millisecond, 10, 2*time.Second, 1<<20
	rc.Jitter = func(n int) int { return int(c.Seed.Below(uint64(n))) }
	rep, err := replica.New(k.Mono(), rc, from)
	if err != nil {
		return nil, err
	}
	m := &Member{Replica: rep, ID: rc.Self.ID, Group: c.Group, sched: s, k: k, owner: owner, start: rc.Start,
		maxBeats: c.Size, asks: map[cluster.RequestID]func(replica.Answer){}}
	m.timer = sched.Timer{Kind: sched.RaftTimer, Host: k.Name(), Fire: m.tick}
	return m, nil
}

// Start performs the replica's first actions and lets it campaign.
func (m *Member) Start() error {
	m.work()
	if err := m.Replica.Campaign(); err != nil {
		return err
	}
	m.work()
	return nil
}

// End stops the member without telling its peers. Pending requests are not answered.
func (m *Member) End() {
	m.ended = true
	m.timer.Stop()
}

// Ended reports whether End was called.
func (m *Member) Ended() bool { return m.ended }

// inboxSize is how many messages wait for a paused member, like raftstore's recvQueue.
const inboxSize = 1024

// messageBudget is how many messages a member may send per second. An idle leader of four sends 30.
const messageBudget = 5_000

// requestTimeout is the same as in raftstore.
const requestTimeout = 5 * time.Second

// Feed passes an event to the replica, or queues it while the member is busy or paused.
func (m *Member) Feed(ev replica.Event) {
	if m.working || m.owner.Paused() {
		if _, tick := ev.(replica.Tick); !tick && len(m.inbox) < inboxSize {
			m.inbox = append(m.inbox, ev)
		}
		return
	}
	m.Replica.Step(m.k.Mono(), ev)
	m.work()
}

// Saved tells the replica that its write has been synced.
func (m *Member) Saved() {
	m.synced = true
	m.Resume()
}

// Resume processes the queued events and overdue ticks.
func (m *Member) Resume() {
	for steps := 0; !m.ended && !m.owner.Paused(); steps++ {
		switch {
		case steps > sched.MaxSteps:
			m.sched.RaiseStorm("the store on %s is stuck in a loop: it ran %d steps without time advancing",
				m.k.Name(), steps)
			return
		case m.synced:
			m.synced = false
			m.Replica.Step(m.k.Mono(), replica.Saved{})
		case len(m.inbox) > 0:
			ev := m.inbox[0]
			m.inbox = m.inbox[1:]
			m.Replica.Step(m.k.Mono(), ev)
		default:
			if at, _ := m.Replica.Deadline(); at > m.k.Mono() {
				m.Arm()
				return
			}
			m.Replica.Step(m.k.Mono(), replica.Tick{})
		}
		m.drain()
	}
}

// work performs the replica's actions, processes the events that arrived meanwhile, and schedules
// the next tick.
func (m *Member) work() {
	m.drain()
	switch {
	case m.ended:
	case len(m.inbox) > 0:
		m.Resume()
	default:
		m.Arm()
	}
}

// drain performs the replica's actions until there are none.
func (m *Member) drain() {
	m.working = true
	for acts := m.Replica.Ready(); len(acts) > 0; acts = m.Replica.Ready() {
		for _, a := range acts {
			switch a := a.(type) {
			case replica.Send:
				m.send(a.Whole())
			case replica.Answer:
				if done := m.asks[a.ID]; done != nil {
					delete(m.asks, a.ID)
					done(a)
				}
			default:
				m.owner.Act(a)
			}
			if m.ended {
				return
			}
		}
	}
	m.working = false
	m.owner.Idle()
}

// Arm schedules the next tick, unless it is scheduled already.
func (m *Member) Arm() {
	due, ok := m.Replica.Deadline()
	if !ok {
		return
	}
	if at := max(m.k.When(due), m.sched.Now()); at != m.wakeAt {
		m.wakeAt = at
		m.sched.Set(&m.timer, at)
	}
}

// ClockChanged schedules the next tick again.
func (m *Member) ClockChanged() {
	m.wakeAt = 0
	m.Arm()
}

func (m *Member) tick() {
	m.wakeAt = 0
	if m.owner.Paused() {
		return // Resume checks the deadline
	}
	m.Feed(replica.Tick{})
	if !m.ended && len(m.asks) > 0 && m.Replica.Lost() && !m.owner.Electing() {
		m.Feed(replica.GiveUp{Err: cluster.ErrNoQuorum})
	}
}

// Fail answers all pending requests with an error.
func (m *Member) Fail(err error) {
	for _, id := range slices.SortedFunc(maps.Keys(m.asks), func(a, b cluster.RequestID) int {
		return bytes.Compare(a[:], b[:])
	}) {
		done := m.asks[id]
		delete(m.asks, id)
		done(replica.Answer{ID: id, Err: err})
	}
}

// Ask submits a request. done is called once, unless the member ends first.
func (m *Member) Ask(request func(cluster.RequestID) replica.Event, done func(replica.Answer)) {
	m.seq++
	var id cluster.RequestID
	binary.BigEndian.PutUint64(id[:8], m.start)
	binary.BigEndian.PutUint64(id[8:], m.seq)
	m.asks[id] = done
	m.sched.After(requestTimeout, func() {
		if !m.ended && m.asks[id] != nil {
			delete(m.asks, id)
			done(replica.Answer{ID: id, Err: cluster.ErrTimeout})
		}
	})
	m.Feed(request(id))
}

// Read asks for a linearizable read. When done gets no error, the member's state is up to date.
func (m *Member) Read(done func(error)) {
	m.Ask(func(id cluster.RequestID) replica.Event { return replica.Read{ID: id} },
		func(a replica.Answer) { done(a.Err) })
}

// Frame types on the cluster port. FrameMessage is raftstore's kindMessage. raftstore gives other
// groups their own connections; here their messages are a FrameGroup that starts with the group's ID.
const (
	FrameMessage = 3
	FrameGroup   = 0xf1
)

// maxMessage is the largest message that fits into an IPv4 packet.
const maxMessage = 65000

func (m *Member) send(msg *raftpb.Message) {
	now := m.sched.Now()
	if now-m.second > time.Second {
		m.second, m.sent = now, 0
	}
	if m.sent++; m.sent > messageBudget {
		m.sched.RaiseStorm("%s has sent %d store messages within %s", m.k.Name(), m.sent, sched.Seconds(now-m.second))
	}
	b := append(m.buf[:0], 0, 0, 0, 0, FrameMessage)
	if m.Group != 0 {
		b[4] = FrameGroup
		b = binary.BigEndian.AppendUint64(b, m.Group)
	}
	b, err := proto.MarshalOptions{}.MarshalAppend(b, msg)
	bad := err != nil || wire.SegmentHeader+len(b) > maxMessage
	if msg.GetType() == raftpb.MsgSnap {
		m.inbox = append(m.inbox, replica.SnapshotSent{ID: msg.GetTo(), Failed: bad})
	}
	to := m.owner.Peer(msg.GetTo())
	if bad || to == nil {
		m.k.Drop("store message too large")
		return
	}
	m.buf = b
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	m.k.SendCluster(to, b)
}

// Decode parses a message for this member, or returns nil. Nearly all messages are repeated
// heartbeats and their responses, so those are cached.
func (m *Member) Decode(b []byte) *raftpb.Message {
	for i := range m.beats {
		if bytes.Equal(m.beats[i].encoded, b) {
			return m.beats[i].msg
		}
	}
	msg := new(raftpb.Message)
	if proto.Unmarshal(b, msg) != nil || msg.GetTo() != m.ID {
		return nil
	}
	if t := msg.GetType(); (t == raftpb.MsgHeartbeat || t == raftpb.MsgHeartbeatResp) &&
		len(msg.GetContext()) == 0 {
		if len(m.beats) == m.maxBeats {
			m.beats = m.beats[1:]
		}
		m.beats = append(m.beats, beat{bytes.Clone(b), msg})
	}
	return msg
}

// beat is a cached message with its encoding. raft does not modify the messages that it receives.
type beat struct {
	encoded []byte
	msg     *raftpb.Message
}
