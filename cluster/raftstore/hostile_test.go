package raftstore

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// intruder speaks the port's frames with the rights of a member, whose host he has taken over.
type intruder struct {
	l    *lab
	self cluster.Member
	id   uint64 // the cluster's
}

// call opens a connection and says hello.
func (i *intruder) call(to *labMember, self cluster.Member) (*outgoing, answer, error) {
	conn, err := tls.Dial("tcp", to.self.Address, i.l.tls)
	if err != nil {
		i.l.t.Fatal(err)
	}
	c := newOutgoing(conn)
	a, err := c.shake(hello{Protocol: protocol(""), Cluster: i.id, From: self, To: to.self.ID, Start: 99})
	if err == nil && !a.OK {
		err = errors.New(a.Reason)
	}
	return c, a, err
}

// say sends messages on one connection and waits until they are read.
func (i *intruder) say(to *labMember, ms ...*raftpb.Message) {
	i.l.t.Helper()
	c, _, err := i.call(to, i.self)
	if err != nil {
		i.l.t.Fatal(err)
	}
	defer func() { _ = c.conn.Close() }()
	for _, m := range ms {
		m.From, m.To = &i.self.ID, &to.self.ID
		b, err := proto.Marshal(m)
		if err != nil {
			i.l.t.Fatal(err)
		}
		if err := c.write(b, false, true, nil); err != nil {
			return // thrown out
		}
	}
	_ = c.conn.(*tls.Conn).CloseWrite()
	_ = c.conn.SetReadDeadline(time.Now().Add(patience))
	_, _ = io.Copy(io.Discard, c.conn)
}

// hostileLab is a cluster of three, of which the third is an intruder's.
func hostileLab(t *testing.T, cfg func(*Config)) (*lab, []*labMember, *intruder) {
	l := newLab(t)
	l.cfg = cfg
	ms := l.members(3)
	i := &intruder{l: l, self: ms[2].self, id: ms[0].store.hello(2).Cluster}
	ms[2].stop()
	l.leader(ms[:2])
	return l, ms[:2], i
}

// unharmed checks that the other two write, now and after a restart.
func unharmed(l *lab, ms []*labMember, what string) {
	l.t.Helper()
	for _, restart := range []bool{false, true} {
		if restart {
			for _, m := range ms {
				m.stop()
			}
			for _, m := range ms {
				m.start()
			}
		}
		for _, m := range ms {
			poll.Eventually(l.t, fmt.Sprintf("%s: %s writes, restarted %v", what, m.self.Name, restart),
				func() error {
					if f := m.store.Status().Failed; f != "" {
						l.t.Fatalf("%s: the store of %s failed: %s", what, m.self.Name, f)
					}
					_, err := m.store.Txn(ctxT(l.t), put("/"+m.self.Name, what))
					return err
				})
		}
	}
}

// TestIntruder: a client that speaks the port's frames, with the rights of a member, neither stops
// the others nor gets anything into the log that a client could not write; and they say whose
// messages they refuse.
func TestIntruder(t *testing.T) {
	waits(t)
	l, ms, in := hostileLab(t, func(*Config) {})
	msg := func(typ raftpb.MessageType, term uint64) *raftpb.Message {
		return &raftpb.Message{Type: typ.Enum(), Term: &term}
	}
	term := ms[0].store.Status().Term
	falseCommit := msg(raftpb.MsgHeartbeat, term)
	falseCommit.Commit = new(uint64(1 << 40))
	forced := msg(raftpb.MsgVote, term+1)
	forced.Context, forced.Index, forced.LogTerm = []byte("CampaignTransfer"), new(uint64(1<<40)), &term
	ack := msg(raftpb.MsgHeartbeatResp, term)
	ack.Context = []byte{1}
	for what, m := range map[string]*raftpb.Message{
		"highest term":    msg(raftpb.MsgHeartbeat, math.MaxUint64),
		"false commit":    falseCommit,
		"another leader":  msg(raftpb.MsgHeartbeat, term+1),
		"forced election": forced,
		"odd answer":      ack,
		"garbage":         {Type: raftpb.MsgProp.Enum(), Entries: []*raftpb.Entry{{Data: []byte("garbage")}}},
		"garbage change": {Type: raftpb.MsgProp.Enum(),
			Entries: []*raftpb.Entry{{Type: raftpb.EntryConfChange.Enum(), Data: []byte("\x08\x99")}}},
	} {
		lead, was := l.leader(ms), ms[0].store.Status().Term
		for _, to := range ms {
			in.say(to, slices.Repeat([]*raftpb.Message{m}, 20)...)
		}
		if _, err := lead.store.Txn(ctxT(t), put("/k", what)); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if st := lead.store.Status(); st.Leader != lead.self.ID || st.Term != was {
			t.Errorf("%s: %s led in term %d, now %d does in term %d", what, lead.self.Name, was, st.Leader,
				st.Term)
		}
	}
	for _, m := range ms {
		if !slices.ContainsFunc(m.store.Status().Refused,
			func(r cluster.Refusal) bool { return r.Member == in.self.Name }) {
			t.Errorf("%s does not say whose messages it refuses: %+v", m.self.Name, m.store.Status().Refused)
		}
	}
	unharmed(l, ms, "after all")
}

// TestUnfinishedMessages: whoever begins large messages and ends none costs no more memory than one
// ordinary message.
func TestUnfinishedMessages(t *testing.T) {
	slow(t)
	l, ms, in := hostileLab(t, func(*Config) {})
	heap := func() uint64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return s.HeapAlloc
	}
	before, chunk := heap(), make([]byte, chunkBytes)
	for range 3 {
		c, _, err := in.call(ms[0], in.self)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.conn.Close() }()
		sent := 0
		for ; sent < 40; sent++ {
			if writeFrame(c.w, kindPart, chunk) != nil || c.w.Flush() != nil {
				break
			}
		}
		if sent == 40 {
			t.Errorf("%d MiB were taken from a member that does not lead", sent)
		}
	}
	c, _, err := in.call(ms[0], in.self)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.conn.Close() }()
	for range maxMessage/chunkBytes - 1 {
		if err := errors.Join(writeFrame(c.w, kindPart, chunk), c.w.Flush()); err != nil {
			t.Fatalf("an ordinary message: %v", err)
		}
	}
	time.Sleep(10 * testTick) // lets the member read the last one
	// The member may still be reading, but must not have closed the idle connection.
	for end := time.Now().Add(idleTimeout / 3); heap() > before+2*maxMessage; time.Sleep(10 * testTick) {
		if time.Now().After(end) {
			t.Fatalf("unfinished messages take %d MiB", (heap()-before)>>20)
		}
	}
	unharmed(l, ms, "unfinished messages")
}

// TestInventedMembers: ids that are in no member list cost nothing, and nobody is dialled where a
// caller says that it lives.
func TestInventedMembers(t *testing.T) {
	slow(t)
	victim, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = victim.Close() }()
	dialled := make(chan string, 100)
	go func() {
		for {
			c, err := victim.Accept()
			if err != nil {
				return
			}
			dialled <- c.RemoteAddr().String()
			_ = c.Close()
		}
	}()
	l, ms, in := hostileLab(t, func(c *Config) {
		c.Authorize = func(_ net.Conn, m cluster.Member) (string, error) {
			if m.ID > 10 {
				return "", errors.New("its key is not in the member list")
			}
			return "", nil
		}
	})
	elsewhere := in.self
	elsewhere.Address = victim.Addr().String()
	c, _, err := in.call(ms[0], elsewhere)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.conn.Close() }()
	goroutines := runtime.NumGoroutine()
	for id := range uint64(200) {
		m := cluster.Member{ID: 1000 + id, Name: strings.Repeat("x", 1000), Address: victim.Addr().String()}
		c, _, err := in.call(ms[0], m)
		_ = c.conn.Close()
		if err == nil || !strings.Contains(err.Error(), "not in the member list") {
			t.Fatalf("member %d: %v", m.ID, err)
		}
	}
	poll.Eventually(l.t, "the callers are forgotten", func() error {
		if n := runtime.NumGoroutine(); n > goroutines+10 {
			return fmt.Errorf("%d goroutines, %d before", n, goroutines)
		}
		return nil
	})
	// Those that Authorize lets in are few.
	admitted := 0
	for id := range uint64(6) {
		m := cluster.Member{ID: 4 + id, Name: fmt.Sprint("y", id), Address: victim.Addr().String()}
		c, _, err := in.call(ms[0], m)
		defer func() { _ = c.conn.Close() }()
		if err == nil {
			admitted++
		}
	}
	if admitted != maxGuests {
		t.Errorf("%d callers that are in no list were let in, want %d", admitted, maxGuests)
	}
	time.Sleep(200 * time.Millisecond)
	select {
	case from := <-dialled:
		t.Errorf("%s was dialled from %s, because a member said that it lives there", victim.Addr(), from)
	default:
	}
	unharmed(l, ms, "invented members")
}

func FuzzUnpack(f *testing.F) {
	for _, m := range []*raftpb.Message{
		{Type: raftpb.MsgApp.Enum(), Entries: []*raftpb.Entry{{Data: []byte("x")}, {}}},
		{Type: raftpb.MsgSnap.Enum(), Snapshot: &raftpb.Snapshot{Data: []byte("x"),
			Metadata: &raftpb.SnapshotMetadata{ConfState: &raftpb.ConfState{Voters: []uint64{1}}}}},
	} {
		b, err := proto.Marshal(m)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b, uint16(1))
		f.Add(b, uint16(math.MaxUint16))
	}
	f.Fuzz(func(t *testing.T, b []byte, times uint16) {
		if len(b) > 100 {
			return
		}
		p, err := unpack(slices.Repeat(b, int(times)))
		if err == nil && len(p.m.GetEntries()) > maxEntries {
			t.Fatalf("%d entries", len(p.m.GetEntries()))
		}
	})
}
