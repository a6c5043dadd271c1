package raftstore

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"time"

	"quorate/cluster"
)

const (
	sendQueue        = 512 // messages per peer; raft repeats what does not fit
	recvQueue        = 1024
	handshakeTimeout = 5 * time.Second
	writeTimeout     = 5 * time.Second  // per chunk
	pingEvery        = 10 * time.Second // on an idle connection
	idleTimeout      = 35 * time.Second // without even a ping
	minBackoff       = 50 * time.Millisecond
	maxBackoff       = 2 * time.Second
)

// sending is one message in a peer's queue. Marshalling is done before it is queued: raft may reuse
// its slices.
type sending struct {
	data  []byte
	make  func() []byte // makes data when it is sent: a snapshot is large
	snap  bool          // its fate is reported to raft
	quick bool          // may overtake others
}

// report tells the loop what became of a peer.
type report struct {
	id      uint64
	snap    bool // about a snapshot
	failure bool
	removed bool // we are no member any more
	gone    bool // its process has ended
}

// transport moves messages between members over connections that the owner of the listener and
// Config.Dial provide.
//
// Each member dials each other and sends on that connection only (frame.go has the layout). A queue
// that is full drops: raft repeats. A peer that stops reading is dropped after a write deadline,
// one that says nothing, not even a ping, after a read deadline.
//
// A member is dialled where the member list has it. A joiner does not know the list yet, and a
// member that has moved is in it with its old address: who has called from elsewhere is called back
// at the host that the connection came from, on the port that it names. What one caller can cost is
// bounded, see incoming.go; what its messages may say is package replica's matter.
type transport struct {
	owner *Group
	log   *slog.Logger

	ctx  context.Context
	stop context.CancelFunc
	wg   sync.WaitGroup

	mu       sync.Mutex
	peers    map[uint64]*peer
	conns    map[net.Conn]uint64 // incoming, from whom; 0 before the hello
	closed   bool
	loggedAt time.Time // the last line about a refused connection
}

func newTransport(owner *Group) *transport {
	t := &transport{owner: owner, log: owner.log, peers: make(map[uint64]*peer), conns: make(map[net.Conn]uint64)}
	t.ctx, t.stop = context.WithCancel(context.Background())
	return t
}

// setPeer adds a peer or changes its address. A new one may not run yet.
func (t *transport) setPeer(id uint64, addr string, isNew bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed || addr == "" {
		return
	}
	if p := t.peers[id]; p != nil {
		p.setAddr(addr)
		if !isNew && p.arrived() {
			p.wake()
		}
		return
	}
	t.addPeer(id, addr, false, isNew)
}

// addPeer starts the connection to a member. t.mu is held.
func (t *transport) addPeer(id uint64, addr string, guest, isNew bool) *peer {
	p := &peer{link: link{known: time.Now()}, id: id, addr: addr, guest: guest, isNew: isNew,
		queue: make(chan sending, sendQueue), quick: make(chan sending, sendQueue),
		kick: make(chan struct{}, 1), t: t}
	if !isNew {
		p.kick <- struct{}{}
	}
	p.ctx, p.stop = context.WithCancel(t.ctx)
	t.peers[id] = p
	t.wg.Go(p.run)
	return p
}

// peer returns nil for an unknown member.
func (t *transport) peer(id uint64) *peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.peers[id]
}

// link returns the state of the connection to a member.
func (t *transport) link(id uint64) (l link, known bool) {
	p := t.peer(id)
	if p == nil {
		return link{}, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.link, true
}

// hangUp ends the connection to a member that has another key, unless that was shown already.
func (t *transport) hangUp(m cluster.Member) {
	p := t.peer(m.ID)
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c, ok := p.conn.(*tls.Conn)
	if !ok {
		return
	}
	shown := c.ConnectionState().PeerCertificates
	if k, ok := shown[0].PublicKey.(ed25519.PublicKey); !ok || !k.Equal(ed25519.PublicKey(m.Key[:])) {
		_ = c.Close()
	}
}

// removePeer ends the connections to and from a removed member. When it calls again the answer
// tells it why.
func (t *transport) removePeer(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c, from := range t.conns {
		if from == id {
			_ = c.Close()
		}
	}
	if p := t.peers[id]; p != nil {
		p.stop()
		delete(t.peers, id)
	}
}

// reachable reports for a peer whether its connection stands, and if not why.
func (t *transport) reachable(id uint64) (bool, string) {
	l, known := t.link(id)
	if !known {
		return false, "address unknown"
	}
	return l.up, l.why
}

// reads reports whether a member is connected and reads that version of commands.
func (t *transport) reads(id uint64, version int) bool {
	l, _ := t.link(id)
	return l.up && l.reads >= version
}

// justUp reports whether there was a connection to a member within the last second.
func (t *transport) justUp(id uint64) bool {
	l, _ := t.link(id)
	return l.up || time.Since(l.until) < time.Second
}

// heard notes that a member has said something, if only a ping.
func (t *transport) heard(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[id]; p != nil {
		p.heard = time.Now()
	}
}

// lastHeard is when it did so last; zero: never. A connection to a host whose cable was cut stands
// for long after that.
func (t *transport) lastHeard(id uint64) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.peers[id]; p != nil {
		return p.heard
	}
	return time.Time{}
}

// unreachedAfter is how long a connection may be down without a word about it.
const unreachedAfter = 5 * time.Second

// unreached says whether attempts to connect to a member have failed for a while.
func (t *transport) unreached(id uint64) bool {
	l, _ := t.link(id)
	return !l.up && l.why != "" && time.Since(l.until) > unreachedAfter && time.Since(l.known) > unreachedAfter
}

// send queues a message and reports whether it did. It never blocks.
func (t *transport) send(to uint64, s sending) bool {
	p := t.peer(to)
	if p == nil {
		return false
	}
	queue := p.queue
	if s.quick {
		queue = p.quick
	}
	select {
	case queue <- s:
		return true
	default:
		return false
	}
}

// calls reports whether there is a connection from that member.
func (t *transport) calls(id uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, from := range t.conns {
		if from == id {
			return true
		}
	}
	return false
}

// close ends all connections and waits for their goroutines.
func (t *transport) close() {
	t.mu.Lock()
	t.closed = true
	t.stop()
	for c := range t.conns {
		_ = c.Close()
	}
	t.mu.Unlock()
	t.wg.Wait()
}
