package raftstore

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"quorate/cluster"
)

// slowConn is the sending end of a link that carries so many bytes a second.
type slowConn struct {
	*net.TCPConn
	rate int
	free time.Time // when the link has sent everything
}

func (c *slowConn) Write(b []byte) (int, error) {
	if now := time.Now(); c.free.Before(now) {
		c.free = now
	}
	c.free = c.free.Add(time.Duration(len(b)) * time.Second / time.Duration(c.rate))
	if wait := time.Until(c.free); wait > time.Millisecond {
		time.Sleep(wait)
	}
	return c.TCPConn.Write(b)
}

// throttled has members dial each other over links of that rate.
func throttled(l *lab, rate int) func(*Config) {
	return func(c *Config) {
		c.RequestTimeout = patience
		c.Dial = func(ctx context.Context, _ uint64, addr string) (net.Conn, error) {
			raw, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
			if err != nil {
				return nil, err
			}
			conn := tls.Client(&slowConn{TCPConn: raw.(*net.TCPConn), rate: rate}, l.tls)
			return conn, conn.HandshakeContext(ctx)
		}
	}
}

// TestLargeWritesKeepTheLeader: writes that take longer to send than an election time-out do not
// make the others believe that the leader is dead.
func TestLargeWritesKeepTheLeader(t *testing.T) {
	waits(t)
	l := newLab(t)
	// The race detector would spend as long on copying the largest value as the link on sending it.
	rate := 512 << 10
	if os.Getenv("QUORATE_SOAK") != "" {
		rate = 5 << 20
	}
	l.cfg = throttled(l, rate)
	ms := l.members(3)
	lead := l.leader(ms)
	term := lead.store.Status().Term
	value := strings.Repeat("x", 3*rate) // 3 s on the link, an election time-out is 1 to 2 s
	for n := range 2 {
		if _, err := lead.store.Txn(ctxT(t), put(fmt.Sprintf("/large/%d", n), value)); err != nil {
			t.Errorf("write %d: %v", n, err)
		}
	}
	for _, m := range ms {
		if st := m.store.Status(); st.Term != term || st.Leader != lead.self.ID {
			t.Errorf("%s: member %d leads in term %d, it was %d in term %d", m.self.Name, st.Leader, st.Term,
				lead.self.ID, term)
		}
	}
}

// TestLargeSnapshot: a new member gets a state that is larger than any single message, while the
// others write and keep their leader. In a soak it nearly fills the store.
func TestLargeSnapshot(t *testing.T) {
	slow(t)
	values, size := 20, 1<<20
	if os.Getenv("QUORATE_SOAK") != "" {
		values, size = cluster.MaxBytes/(15<<20), 15<<20
	}
	l := newLab(t)
	l.cfg = func(c *Config) {
		c.RequestTimeout, c.SnapshotEvery = patience, 1<<20
	}
	first := l.member(1)
	state, value := cluster.NewKeyspace(cluster.HistoryLimit{}, nil), make([]byte, size)
	for n := range values {
		state.Machine.Apply(cluster.Txn{Then: []cluster.Op{{Key: fmt.Sprintf("/%d", n), Value: value}}})
	}
	if err := BootstrapGroup(first.dir, first.self, state); err != nil {
		t.Fatal(err)
	}
	ms := []*labMember{first.start()}
	began := time.Now()
	for id := uint64(2); id <= 3; id++ {
		m := l.member(id)
		if err := InitMember(m.dir, m.self); err != nil {
			t.Fatal(err)
		}
		ms = append(ms, m.start())
		if err := first.store.AddMember(ctxT(t), m.self); err != nil {
			t.Fatal(err)
		}
		longest := time.Duration(0)
		for voter, n := false, 0; !voter; n++ {
			asked := time.Now()
			if _, err := first.store.Txn(t.Context(), put("/small", fmt.Sprint(n))); err != nil {
				t.Fatalf("while member %d gets the state: %v", id, err)
			}
			longest = max(longest, time.Since(asked))
			time.Sleep(testTick / 4) // a steady load is enough
			self, _ := m.store.LocalRange(fmt.Sprintf("/%d", values-1))
			voter = len(self) == 1 && !m.store.Status().Self.Learner
			if time.Since(began) > 5*time.Minute {
				t.Fatalf("member %d does not get the state: %+v", id, m.store.Status())
			}
		}
		t.Logf("member %d has %d MB after %v, the longest write took %v", id, values*size>>20, time.Since(began),
			longest)
	}
	if st := first.store.Status(); st.Leader != 1 || st.Term != 2 {
		t.Errorf("the leader changed: %+v", st)
	}
}
