package stream

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// lab is a cluster of members that reach each other on this host's loopback.
type lab struct {
	t         *testing.T
	members   []cluster.Member
	streams   []*Streams
	listeners []net.Listener
	mu        sync.Mutex
	heard     []map[string]string // by "member topic", of each member
	conns     []net.Conn
}

func newLab(t *testing.T, n int) *lab {
	t.Helper()
	l := &lab{t: t}
	for i := range n {
		ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		l.listeners = append(l.listeners, ln)
		l.members = append(l.members, cluster.Member{ID: uint64(i + 1), Name: fmt.Sprintf("d%d", i+1),
			Address: ln.Addr().String(), Key: cluster.Key{byte(i + 1)}})
		l.heard = append(l.heard, map[string]string{})
		l.streams = append(l.streams, nil)
	}
	for i := range n {
		l.start(i)
		go l.accept(i)
	}
	t.Cleanup(func() {
		for i := range n {
			_ = l.listeners[i].Close()
			l.stream(i).Close()
		}
	})
	return l
}

func (l *lab) stream(i int) *Streams {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.streams[i]
}

func (l *lab) start(i int) {
	s := New(Config{Self: l.members[i].ID, Dial: func(ctx context.Context, m cluster.Member) (net.Conn, error) {
		c, err := (&net.Dialer{}).DialContext(ctx, "tcp", m.Address)
		if err != nil {
			return nil, err
		}
		l.mu.Lock()
		l.conns = append(l.conns, c)
		l.mu.Unlock()
		_, err = c.Write([]byte{byte(i)}) // instead of TLS: who it is
		return c, err
	}, Answer: l.answer, Heard: func(from cluster.Member, topic string, data []byte) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.heard[i][from.Name+" "+topic] = string(data)
	}})
	l.mu.Lock()
	l.streams[i] = s
	l.mu.Unlock()
	s.SetMembers(l.members)
}

func (l *lab) accept(i int) {
	for {
		c, err := l.listeners[i].Accept()
		if err != nil {
			return
		}
		who := make([]byte, 1)
		if _, err := c.Read(who); err != nil {
			_ = c.Close()
			continue
		}
		go l.stream(i).Handle(c, l.members[who[0]])
	}
}

// until publishes again and again, as those do who use it, until a condition holds.
func (l *lab) until(what string, publish func(), ok func() bool) {
	l.t.Helper()
	poll.Eventually(l.t, what, func() error {
		if publish != nil {
			publish()
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if !ok() {
			return fmt.Errorf("heard %v", l.heard)
		}
		return nil
	})
}

// Every member hears every other one over one connection for each pair, also after connections
// broke and after one has started anew.
func TestEverybodyHears(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	round := 0
	all := func(what string) {
		t.Helper()
		round++
		l.until(what, func() {
			for i := range l.members {
				if err := l.stream(i).Publish("round", []byte(fmt.Sprint(round))); err != nil {
					t.Fatal(err)
				}
			}
		}, func() bool {
			for i := range l.heard {
				for _, m := range l.members {
					if m.ID != l.members[i].ID && l.heard[i][m.Name+" round"] != fmt.Sprint(round) {
						return false
					}
				}
			}
			return true
		})
	}
	all("at first")
	l.mu.Lock()
	if len(l.conns) != 3 {
		t.Errorf("%d connections between 3 members", len(l.conns))
	}
	for _, c := range l.conns {
		_ = c.Close()
	}
	l.mu.Unlock()
	all("after all connections broke")
	for i := range l.members {
		l.stream(i).Close()
		l.start(i)
		all(l.members[i].Name + " has started anew")
	}
}

// A member that is removed is cut off before SetMembers returns, and is not let in again.
func TestRemovedMember(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.until("d1 is heard", func() { _ = l.stream(0).Publish("x", []byte("1")) },
		func() bool { return l.heard[1]["d1 x"] == "1" })
	l.stream(1).SetMembers(l.members[1:])
	if c := l.stream(1).Connected(); len(c) != 0 {
		t.Errorf("still connected: %v", c)
	}
	l.mu.Lock()
	delete(l.heard[1], "d1 x")
	l.mu.Unlock()
	for range 30 { // it dials again after 0.1 and 0.2 s
		_ = l.stream(0).Publish("x", []byte("2"))
		time.Sleep(10 * time.Millisecond)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := l.heard[1]["d1 x"]; got != "" {
		t.Errorf("a removed member is heard: %q", got)
	}
}

// A slow line has the newest state and no queue.
func TestNewestWins(t *testing.T) {
	t.Parallel()
	l := newLine(nil)
	for i := range 1000 {
		l.put("a", []byte(fmt.Sprint(i)))
		l.put("b", nil)
	}
	if f, _ := l.next(); f.topic != "a" || string(f.data) != "999" || len(l.order) != 1 {
		t.Errorf("%s %s, %d more", f.topic, f.data, len(l.order))
	}
	for i := range 2 * maxTopics {
		l.put(fmt.Sprint(i), nil)
	}
	if len(l.order) != maxTopics || len(l.waiting) != maxTopics {
		t.Errorf("%d topics wait", len(l.order))
	}
}

// What cannot be sent is refused where it is published.
func TestPublishRefuses(t *testing.T) {
	t.Parallel()
	s := New(Config{Self: 1})
	defer s.Close()
	for _, topic := range []string{"", "a b", "a\n", strings.Repeat("a", MaxTopic+1)} {
		if s.Publish(topic, nil) == nil {
			t.Errorf("topic %q", topic)
		}
	}
	if s.Publish("a", make([]byte, MaxData+1)) == nil {
		t.Error("too much data")
	}
}

// A member that sends as fast as it can is slowed down to what is allowed, and a well-behaved one
// never waits.
func TestPace(t *testing.T) {
	t.Parallel()
	now := time.Unix(1000, 0)
	var flood, fair pace
	sent := 0
	for end := now.Add(10 * time.Second); now.Before(end); sent += MaxData {
		if wait := flood.after(now, MaxData); wait > 0 {
			now = now.Add(wait)
		}
	}
	if most := 11 * bytesPerSecond; sent > most || sent < most/2 {
		t.Errorf("%d bytes in 10 s", sent)
	}
	for range 1000 { // 100 pages every second
		now = now.Add(10 * time.Millisecond)
		if wait := fair.after(now, 30<<10); wait > 0 {
			t.Fatalf("waits for %v", wait)
		}
	}
}

// What is no frame ends the connection and costs no memory.
func TestGarbage(t *testing.T) {
	t.Parallel()
	for _, b := range [][]byte{
		binary.BigEndian.AppendUint32(nil, 1<<30),
		{0, 0, 0, 0, 0},
		{0, 0, 0, 3, byte(kindState), 9, 'a'},
		{0, 0, 0, 3, byte(kindState), 1, '\n'},
		{0, 0, 0, 9, byte(kindState), 1, 'a'},
	} {
		if _, err := readFrame(bytes.NewReader(append(b, 0, 0)[:max(len(b), 5)])); err == nil {
			t.Errorf("% x is a frame", b)
		}
	}
}

func FuzzFrame(f *testing.F) {
	var b bytes.Buffer
	w := bufio.NewWriter(&b)
	for _, fr := range []frame{{kind: kindState, topic: "checks/0", data: []byte("state")}, {kind: kindPing},
		{kind: kindHello}, {kind: kindQuestion, id: 7, more: true, data: []byte("what")},
		{kind: kindAnswer, id: 7, data: []byte{0, 1}}, {kind: kindCancel, id: 7}} {
		if err := writeFrame(w, fr); err != nil {
			f.Fatal(err)
		}
	}
	_ = w.Flush()
	f.Add(bytes.Clone(b.Bytes()))
	mixed, state := encoder{plain: w}, frame{kind: kindState, topic: "alarm"}
	if err := errors.Join(mixed.write(state, true), mixed.write(state, false), mixed.flush()); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, in []byte) {
		r := decoder{plain: bufio.NewReader(bytes.NewReader(in))}
		for {
			fr, err := r.read()
			if err != nil {
				return
			}
			var out bytes.Buffer
			w := bufio.NewWriter(&out)
			if err := errors.Join(writeFrame(w, fr), w.Flush()); err != nil {
				t.Fatal(err)
			}
			if again, err := readFrame(&out); err != nil || again.kind != fr.kind || again.topic != fr.topic ||
				again.id != fr.id || again.more != fr.more || !bytes.Equal(again.data, fr.data) {
				t.Fatalf("%+v %+v %v", fr, again, err)
			}
		}
	})
}
