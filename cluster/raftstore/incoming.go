package raftstore

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
	"quorate/cluster/replica"
)

// What a member can cost this one, however it behaves:
//
//	connections       one for each group; a new one ends the one before
//	memory            one unfinished message of maxMessage, which only for the leader may be a snapshot, and one that waits for the store;
//	                  besides them its share of recvQueue, of at most smallMessage each
//	dials             to where the member list has it, or else to the host that its connection came from
const (
	// smallMessage is what may wait in numbers. A member with a larger message is not read before
	// the store has taken it.
	smallMessage = 64 << 10
	// maxEntries is how many entries raft can put into one message: they have four bytes at least,
	// see MaxSizePerMsg.
	maxEntries = 1 << 18
	// maxGuests is how many callers are answered that Authorize knows and our member list does not:
	// a leader that was elected while this member was away.
	maxGuests = 4
)

// parcel is a message on its way to the store.
type parcel struct {
	m       *raftpb.Message
	content replica.Content // of a snapshot: the store is not held up by reading it
	taken   chan struct{}   // closed when the store has it; nil: nobody waits
}

// handle serves an incoming connection until it ends. h is its hello, nil if that is still to be
// read.
func (t *transport) handle(conn net.Conn, h *hello) {
	defer func() { _ = conn.Close() }()
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		return
	}
	t.conns[conn] = 0
	t.wg.Add(1)
	t.mu.Unlock()
	defer func() {
		t.mu.Lock()
		id := t.conns[conn]
		delete(t.conns, conn)
		t.endGuest(id)
		if p := t.peers[id]; p != nil {
			p.wake() // does it live?
		}
		t.mu.Unlock()
		t.wg.Done()
	}()
	if err := t.serve(conn, h); err != nil && t.ctx.Err() == nil && !errors.Is(err, io.EOF) &&
		!errors.Is(err, errStranger) && t.mayLog() {
		t.log.Info("connection from member ended", "remote", remote(conn), "error", err)
	}
}

var errStranger = errors.New("not authorized")

// mayLog keeps those who are refused again and again from filling the log.
func (t *transport) mayLog() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if now.Sub(t.loggedAt) < time.Second {
		return false
	}
	t.loggedAt = now
	return true
}

func remote(c net.Conn) string {
	if a := c.RemoteAddr(); a != nil {
		return a.String()
	}
	return "unknown"
}

// unknownGroup is what a member is told that calls a group which is not here.
const unknownGroup = "the remote member is not running the requested service (store or connection sync)"

// readHello leaves a deadline for the answer.
func readHello(conn net.Conn) (h hello, err error) {
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return h, err
	}
	if err := readJSON(conn, kindHello, &h); err != nil {
		return h, fmt.Errorf("cannot read the handshake: %w", err)
	}
	return h, nil
}

func (t *transport) serve(conn net.Conn, said *hello) error {
	if said == nil {
		h, err := readHello(conn)
		if err != nil {
			return err
		}
		said = &h
	}
	h := *said
	// First noted, then judged: a removal in between finds the connection.
	t.mu.Lock()
	t.conns[conn] = h.From.ID
	t.mu.Unlock()
	a := t.owner.admit(h)
	listed, denied := t.owner.cfg.Authorize(conn, h.From)
	switch {
	case denied == nil:
	case a.Removed: // it is told so, though its key is worth nothing any more
		a = answer{Cluster: a.Cluster, From: cluster.Member{ID: a.From.ID}, Removed: true, Reason: a.Reason}
	default: // a stranger learns nothing of this member
		a = answer{Reason: denied.Error()}
	}
	if a.OK && !t.welcome(conn, h, listed) {
		a = answer{Reason: "too many connections from hosts that are not in the member list"}
	}
	if err := writeJSON(bufio.NewWriter(conn), kindAnswer, a); err != nil {
		return fmt.Errorf("cannot answer the handshake: %w", err)
	}
	if denied != nil {
		return errStranger // who authorizes tells of it
	}
	if !a.OK {
		return fmt.Errorf("refused member %d (%.64q): %s", h.From.ID, h.From.Name, a.Reason)
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	return t.read(conn, h)
}

// welcome prepares for a member that has called and was authorized: its older connections end, and
// it is called back. A joiner knows nobody's address but that of who calls, and a member that has
// moved is known under its old one until it has a leader to tell. Where it says to live is not
// believed but for the port: the host is the one that its connection comes from.
func (t *transport) welcome(conn net.Conn, h hello, listed string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for c, id := range t.conns {
		if id == h.From.ID && c != conn {
			_ = c.Close()
		}
	}
	p := t.peers[h.From.ID]
	from := callBack(conn.RemoteAddr(), h.From.Address)
	if p == nil {
		guests := 0
		for _, o := range t.peers {
			if o.isGuest() {
				guests++
			}
		}
		if t.closed || guests >= maxGuests {
			return false
		}
		if from == "" && listed == "" {
			return true // it is heard, but cannot be answered
		}
		p = t.addPeer(h.From.ID, cmp.Or(listed, from), true, false)
	}
	if p.address() == h.From.Address || from == "" {
		from = p.address()
	}
	p.greeted(h.Start, from)
	return true
}

// endGuest forgets a caller that is in no member list when its last connection has ended. t.mu is
// held.
func (t *transport) endGuest(id uint64) {
	p := t.peers[id]
	if p == nil || !p.isGuest() {
		return
	}
	for _, other := range t.conns {
		if other == id {
			return
		}
	}
	p.stop()
	delete(t.peers, id)
}

// callBack is the host that a connection comes from with the port that its owner claims to listen
// on; empty if there is none.
func callBack(from net.Addr, claimed string) string {
	tcp, ok := from.(*net.TCPAddr)
	_, port, err := net.SplitHostPort(claimed)
	if !ok || err != nil {
		return ""
	}
	return net.JoinHostPort(tcp.AddrPort().Addr().Unmap().String(), port)
}

// read passes on the messages of a member until its connection ends.
func (t *transport) read(conn net.Conn, h hello) error {
	r := bufio.NewReaderSize(conn, 64<<10)
	var parts [][]byte
	size := 0 // of them
	for {
		if err := conn.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
			return err
		}
		kind, b, err := readFrame(r, maxFrame)
		if err != nil {
			return err
		}
		t.heard(h.From.ID)
		switch kind {
		case kindPing:
			continue
		case kindPart:
			if len(b) != partBytes && len(b) != chunkBytes {
				return fmt.Errorf("the member sent a malformed message: one part has %d bytes "+
					"instead of %d", len(b), partBytes)
			}
			if size += len(b); size > maxSnapshot || size > maxMessage && !t.owner.leads(h.From.ID) {
				return fmt.Errorf("the message is too large: the limit is %d MiB from a follower and %d "+
					"MiB from the leader",
					maxMessage>>20, maxSnapshot>>20)
			}
			parts = append(parts, b)
			continue
		case kindBetween:
			if len(b) > smallMessage {
				return fmt.Errorf("the member sent a malformed message: it has %d bytes, but the limit "+
					"for its type is %d",
					len(b), smallMessage)
			}
		case kindMessage:
			if parts != nil {
				b, parts, size = slices.Concat(append(parts, b)...), nil, 0
			}
		default:
			return fmt.Errorf("unexpected %v", kind)
		}
		p, err := unpack(b)
		if err != nil {
			return err
		}
		if m := p.m; m.GetFrom() != h.From.ID || m.GetTo() != h.To {
			return fmt.Errorf("a %v message has the wrong sender or recipient: it says member %d to "+
				"member %d (expected %d to %d)", m.GetType(),
				m.GetFrom(), m.GetTo(), h.From.ID, h.To)
		}
		if p.m.GetType() == raftpb.MsgSnap && t.owner.leads(h.From.ID) {
			// What cannot be read is refused by the replica, which says so.
			if content, err := replica.ReadSnapshot(p.m.GetSnapshot(), t.owner.cfg.Machine()); err == nil {
				p.content = content
			}
		}
		if !t.owner.received(p) {
			return nil
		}
	}
}

// unpack reads a message. An entry takes two bytes on the wire and fifty times as many in memory,
// so they are counted first.
func unpack(b []byte) (parcel, error) {
	p := parcel{m: new(raftpb.Message)}
	if len(b) > smallMessage {
		p.taken = make(chan struct{})
		fields := 0
		for rest := b; len(rest) > 0; fields++ {
			_, _, n := protowire.ConsumeField(rest)
			if n < 0 || fields > maxEntries {
				return p, fmt.Errorf("the raft message (%d bytes) is malformed, or has too many "+
					"fields (%d read)", len(b),
					fields)
			}
			rest = rest[n:]
		}
	}
	if err := proto.Unmarshal(b, p.m); err != nil {
		return p, fmt.Errorf("the member sent a malformed message: %w", err)
	}
	return p, nil
}
