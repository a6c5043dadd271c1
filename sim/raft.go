package sim

import (
	"bytes"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
	"quorate/cluster/replica"
	"quorate/sim/wire"
)

// raftMember is a director's part of a raft group: the production machine of package replica,
// driven as package raftstore drives it. It lives and dies with the daemon.
//
// Messages are segments of TCP from and to the cluster's port with the frame that raftstore makes.
// One message is one segment whatever its size, and what gets lost on the wire is not sent again:
// raft itself repeats what matters. Directors know each other's MAC addresses.
type raftMember struct {
	h       *Host
	group   uint64 // 0: that of the store
	id      uint64
	start   uint64
	rep     *replica.Replica
	user    raftUser
	ended   bool
	working bool
	synced  bool // the disk has done a write, while the process was paused
	inbox   []replica.Event
	beats   []beat // read last, at most one for each member
	asks    map[cluster.RequestID]func(replica.Answer)
	seq     uint64
	wake    uint64
	wakeAt  time.Duration
	second  time.Duration // when the present second of the budget began
	inIt    int           // messages sent in it
}

// raftUser is what a group is for.
type raftUser interface {
	// act carries out what the replica wants, but for messages and answers.
	act(replica.Action)
	// rests is called when it wants nothing more for now.
	rests()
	// electing says that a majority sees each other, so that there will be a leader.
	electing() bool
	// whois finds the host of another member, nil: there is none.
	whois(id uint64) *Host
}

// storePort is where members listen: identity.DefaultPort.
const storePort = wire.PortRaft

// inboxSize is how many messages wait for a member whose process is paused, see raftstore's
// recvQueue.
const inboxSize = 1024

// storeBudget is how many messages a member may send in a second; an idle leader of four sends 30.
const storeBudget = 5_000

// requestTimeout is raftstore's.
const requestTimeout = 5 * time.Second

func (m *raftMember) paused() bool { return m.h.proc != nil && m.h.proc.paused }

// feed gives the replica an event, now or when the process lets it.
func (m *raftMember) feed(ev replica.Event) {
	if m.working || m.paused() {
		if _, tick := ev.(replica.Tick); !tick && len(m.inbox) < inboxSize {
			m.inbox = append(m.inbox, ev)
		}
		return
	}
	m.rep.Step(m.h.mono(), ev)
	m.work()
}

// proceed takes what has waited.
func (m *raftMember) proceed() {
	for steps := 0; !m.ended && !m.paused(); steps++ {
		switch {
		case steps > restingSteps:
			m.h.w.raiseStorm("the store on %s is still busy after %d steps without time advancing",
				m.h.Name, steps)
			return
		case m.synced:
			m.synced = false
			m.rep.Step(m.h.mono(), replica.Saved{})
		case len(m.inbox) > 0:
			ev := m.inbox[0]
			m.inbox = m.inbox[1:]
			m.rep.Step(m.h.mono(), ev)
		default:
			if at, _ := m.rep.Deadline(); at > m.h.mono() {
				m.arm()
				return
			}
			m.rep.Step(m.h.mono(), replica.Tick{})
		}
		m.drain()
	}
}

// work carries out what the replica wants, takes what has come meanwhile, and schedules the next
// tick.
func (m *raftMember) work() {
	m.drain()
	switch {
	case m.ended:
	case len(m.inbox) > 0:
		m.proceed()
	default:
		m.arm()
	}
}

// drain carries out the replica's actions until it rests.
func (m *raftMember) drain() {
	m.working = true
	for acts := m.rep.Ready(); len(acts) > 0; acts = m.rep.Ready() {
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
				m.user.act(a)
			}
			if m.ended {
				return
			}
		}
	}
	m.working = false
	m.user.rests()
}

// arm schedules the next tick.
func (m *raftMember) arm() {
	d, ok := m.rep.Deadline()
	if !ok {
		return
	}
	at := max(m.h.clock.when(d), m.h.w.now)
	if at == m.wakeAt {
		return
	}
	m.wake++
	m.wakeAt = at
	m.h.w.queue.push(task{at: at, kind: taskTick, host: m.h, member: m, gen: m.wake})
}

// tick is a wake-up.
func (m *raftMember) tick() {
	m.wakeAt = 0
	if m.paused() {
		return // proceed looks at the clock
	}
	m.feed(replica.Tick{})
	if !m.ended && len(m.asks) > 0 && m.rep.Lost() && !m.user.electing() {
		m.feed(replica.GiveUp{Err: cluster.ErrNoQuorum})
	}
}

// fail answers everything that waits.
func (m *raftMember) fail(err error) {
	for _, id := range slices.SortedFunc(maps.Keys(m.asks), func(a, b cluster.RequestID) int {
		return bytes.Compare(a[:], b[:])
	}) {
		done := m.asks[id]
		delete(m.asks, id)
		done(replica.Answer{ID: id, Err: err})
	}
}

// ask makes a request of the group's user. done is called once, unless the member ends.
func (m *raftMember) ask(request func(cluster.RequestID) replica.Event, done func(replica.Answer)) {
	m.seq++
	var id cluster.RequestID
	binary.BigEndian.PutUint64(id[:8], m.start)
	binary.BigEndian.PutUint64(id[8:], m.seq)
	m.asks[id] = done
	m.h.w.after(requestTimeout, func() {
		if !m.ended && m.asks[id] != nil {
			delete(m.asks, id)
			done(replica.Answer{ID: id, Err: cluster.ErrTimeout})
		}
	})
	m.feed(request(id))
}

// frameMessage is raftstore's kindMessage. Other groups have connections of their own in raftstore;
// here the number of the group stands before the message.
const (
	frameMessage = 3
	frameGroup   = 0xf1
)

// maxStoreMessage is what an IPv4 packet carries.
const maxStoreMessage = 65000

// send puts a message on the wire of the first segment.
func (m *raftMember) send(msg *raftpb.Message) {
	now := m.h.w.now
	if now-m.second > time.Second {
		m.second, m.inIt = now, 0
	}
	if m.inIt++; m.inIt > storeBudget {
		m.h.w.raiseStorm("%s has sent %d store messages within %s", m.h.Name, m.inIt,
			seconds(now-m.second))
	}
	head := wire.SegmentHeader + 5
	if m.group != 0 {
		head += 8
	}
	w := m.h.w
	w.segment = append(w.segment[:0], make([]byte, head)...)
	segment, err := proto.MarshalOptions{}.MarshalAppend(w.segment, msg)
	bad := err != nil || len(segment) > maxStoreMessage
	if msg.GetType() == raftpb.MsgSnap {
		m.inbox = append(m.inbox, replica.SnapshotSent{ID: msg.GetTo(), Failed: bad})
	}
	to := m.user.whois(msg.GetTo())
	if bad || to == nil {
		m.h.drops["store message too large"]++
		return
	}
	w.segment = segment // for its memory
	b := segment[wire.SegmentHeader:]
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	if b[4] = frameMessage; m.group != 0 {
		b[4] = frameGroup
		binary.BigEndian.PutUint64(b[5:], m.group)
	}
	h, n := m.h, m.h.nics[0]
	src, dst := n.base.Addr(), to.nics[0].base.Addr()
	h.storeSeq += uint32(len(b))
	wire.FillSegment(segment, src, dst, wire.TCP{Src: storePort, Dst: storePort, Seq: h.storeSeq,
		Flags: wire.PSH | wire.ACK})
	h.sendIP(n, to.nics[0].mac, wire.IP{TTL: 64, Protocol: wire.ProtoTCP, Src: src, Dst: dst}, segment)
}

// inputStore takes a segment to the cluster's port.
func (h *Host) inputStore(f wire.Frame) {
	_, b, err := wire.ParseTCP(f.IP.Src, f.IP.Dst, f.Payload)
	if err != nil {
		h.drops["tcp: "+err.Error()]++
		return
	}
	if len(b) > 5 && b[4] == frameStream && int(binary.BigEndian.Uint32(b)) == len(b)-4 {
		h.inputStream(f.IP.Src, b[5:])
		return
	}
	if len(b) > 13 && b[4] == frameGroup && int(binary.BigEndian.Uint32(b)) == len(b)-4 {
		h.inputGroup(f.IP.Src, binary.BigEndian.Uint64(b[5:]), b[13:])
		return
	}
	if h.store == nil {
		h.drops["no store"]++
		return
	}
	if len(b) < 5 || int(binary.BigEndian.Uint32(b)) != len(b)-4 || b[4] != frameMessage {
		h.drops["not a store message"]++
		return
	}
	msg := h.store.decode(b[5:])
	if msg == nil {
		h.drops["not a store message"]++
		return
	}
	h.store.feed(replica.Received{Message: msg})
}

// inputGroup takes a message of a group of connections.
func (h *Host) inputGroup(from netip.Addr, group uint64, b []byte) {
	if h.sharing == nil || h.sharing.group == nil || h.sharing.group.group != group {
		h.drops["no such group"]++
		return
	}
	m := h.sharing.group
	if msg := m.decode(b); msg != nil {
		m.met[msg.GetFrom()] = h.w.at(from)
		m.feed(replica.Received{Message: msg})
	}
}

// decode reads a message. Nearly all are heartbeats and their answers, each the same octets as the
// one before: those are read once.
func (m *raftMember) decode(b []byte) *raftpb.Message {
	for i := range m.beats {
		if bytes.Equal(m.beats[i].octets, b) {
			return m.beats[i].msg
		}
	}
	msg := new(raftpb.Message)
	if proto.Unmarshal(b, msg) != nil || msg.GetTo() != m.id {
		return nil
	}
	if t := msg.GetType(); (t == raftpb.MsgHeartbeat || t == raftpb.MsgHeartbeatResp) &&
		len(msg.GetContext()) == 0 {
		if len(m.beats) == len(m.h.w.members) {
			m.beats = m.beats[1:]
		}
		m.beats = append(m.beats, beat{bytes.Clone(b), msg})
	}
	return msg
}

// beat is a message and what it looks like on the wire; raft does not change what it is given.
type beat struct {
	octets []byte
	msg    *raftpb.Message
}
