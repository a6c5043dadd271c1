package raftstore

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/internal/harness/poll"
)

// tally is a state machine that is no key-value map: it adds up numbers.
type tally struct {
	n, sum int64
}

func (c *tally) Apply(e cluster.Entry) (any, error) {
	if err := c.Check(e); err != nil {
		return nil, err
	}
	if add := int64(e.Data[16]); add > 0 {
		c.n, c.sum = c.n+1, c.sum+add
	}
	return c.sum, nil
}

func (c *tally) Check(e cluster.Entry) error {
	if len(e.Data) != 17 {
		return errors.New("not a number")
	}
	return nil
}

func (c *tally) CheckMember(cluster.Entry, cluster.Member, bool) error { return nil }
func (c *tally) Judges() bool                                          { return false }
func (c *tally) Nothing(id cluster.RequestID) []byte                   { return append(id[:], 0) }
func (c *tally) Elapsed(time.Duration) []byte                          { return nil }
func (c *tally) Version() int                                          { return 1 }
func (c *tally) Rev() int64                                            { return c.n }

func (c *tally) Freeze() func() []byte {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(c.n)), uint64(c.sum))
	return func() []byte { return b }
}

func (c *tally) Restore(b []byte) error {
	if len(b) != 16 {
		return cluster.ErrCorrupt
	}
	c.n, c.sum = int64(binary.BigEndian.Uint64(b)), int64(binary.BigEndian.Uint64(b[8:]))
	return nil
}

// TestGroups: two groups with different states share the listeners of three members. One that ends
// does not disturb the other, and a member that joins one late gets its snapshot.
func TestGroups(t *testing.T) {
	waits(t)
	l := newLab(t)
	ms := l.members(3)
	var gs []*Group
	for i, m := range ms {
		cfg := m.config()
		cfg.Dir, cfg.Group, cfg.Machine = filepath.Join(m.dir, "tally"), "tally",
			func() cluster.StateMachine { return &tally{} }
		cfg.SnapshotEvery, cfg.KeepEntries = 5, 1
		if err := os.Mkdir(cfg.Dir, 0o700); err != nil {
			t.Fatal(err)
		}
		create := func() error { return InitMember(cfg.Dir, m.self) }
		if i == 0 {
			create = func() error { return BootstrapGroup(cfg.Dir, m.self, &tally{sum: 100}) }
		}
		if err := create(); err != nil {
			t.Fatal(err)
		}
		g, err := OpenGroup(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = g.Close() }()
		m.mu.Lock()
		m.more = []*Group{g}
		m.mu.Unlock()
		gs = append(gs, g)
		for range 10 {
			if _, err := gs[0].Propose(ctxT(t), func(id cluster.RequestID) []byte {
				return append(id[:], 1)
			}); err != nil {
				t.Fatal(err)
			}
		}
		if i > 0 {
			if err := gs[0].AddMember(ctxT(t), m.self); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i, g := range gs {
		poll.Eventually(l.t, "every member adds up the same", func() error {
			if err := g.Barrier(ctxT(t)); err != nil {
				return err
			}
			var sum int64
			g.View(func(m cluster.StateMachine) { sum = m.(*tally).sum })
			if sum != 130 {
				return fmt.Errorf("%s has %d", ms[i].self.Name, sum)
			}
			return nil
		})
	}
	if _, err := gs[1].Propose(ctxT(t), func(id cluster.RequestID) []byte { return id[:3] }); err == nil {
		t.Error("an entry that the state machine refuses was accepted")
	}
	for _, g := range gs {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	}
	for i, m := range ms {
		if _, err := m.store.Txn(ctxT(t), put(fmt.Sprint("/after/", i), "x")); err != nil {
			t.Errorf("the store without the other group: %v", err)
		}
	}
}

// TestHelloOfOldMembers: programs from before there were several groups say no group and mean the
// first. What this one says for the first group is what they know, and what it says for others they
// refuse.
func TestHelloOfOldMembers(t *testing.T) {
	t.Parallel()
	from := cluster.Member{ID: 7, Name: "d7", Address: "d7:1"}
	b, err := json.Marshal(hello{Protocol: protocol(""), Cluster: 5, From: from, To: 1, Start: 9, Reads: 2})
	const old = `{"protocol":1,"cluster":"5","from":{"id":"7","name":"d7","address":"d7:1"},"to":"1","start":"9","fresh":false`
	if err != nil || string(b) != old+`,"reads":2}` {
		t.Errorf("hello of the first group: %s, %v\nwant that to begin with %s", b, err, old)
	}
	if protocol("flows") == 1 {
		t.Error("an old member would take another group's messages for the first group's")
	}
	l := newLab(t)
	m := l.members(1)[0]
	id := m.store.hello(0).Cluster
	for _, c := range []struct{ hello, want string }{
		{strings.Replace(old+"}", `"5"`, fmt.Sprintf("%q", fmt.Sprint(id)), 1), ""},
		{`{"protocol":2,"group":"flows","cluster":"0","from":{"id":"7","name":"d7","address":"d7:1"},"to":"1","start":"9"}`, "not running the requested service"},
		{`{"protocol":2,"cluster":"0","from":{"id":"7","name":"d7","address":"d7:1"},"to":"1","start":"9"}`,
			"uses protocol version 2, but " + m.self.Name + " uses version 1"},
	} {
		for _, shared := range [][]*Group{nil, {}} { // with Group.HandleConn and with HandleConn
			m.mu.Lock()
			m.more = shared
			m.mu.Unlock()
			conn, err := tls.Dial("tcp", m.self.Address, l.tls)
			if err != nil {
				t.Fatal(err)
			}
			var a answer
			if err := writeJSON(bufio.NewWriter(conn), kindHello, json.RawMessage(c.hello)); err != nil {
				t.Fatal(err)
			}
			if err := readJSON(conn, kindAnswer, &a); err != nil || a.OK != (c.want == "") ||
				!strings.Contains(a.Reason, c.want) {
				t.Errorf("%s: %+v, %v", c.hello, a, err)
			}
			_ = conn.Close()
		}
	}
}
