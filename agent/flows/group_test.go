package flows

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"quorate/agent/identity"
	"quorate/cluster"
	"quorate/cluster/flows"
	"quorate/cluster/raftstore"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/memberkey"
	"quorate/ipvs/connsync"
)

func TestMain(m *testing.M) {
	flag.Parse()
	// The tests wait for elections, and use little CPU.
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("8")
	}
	goleak.VerifyTestMain(m)
}

// lab is several directors in this process, with one store.
type lab struct {
	testing.TB
	cluster.Store

	mu      sync.Mutex
	members []cluster.Member
	silent  []uint64
	dir     string
	keys    map[string]ed25519.PrivateKey
	ln      map[string]net.Listener
	groups  map[string]*Group
	kernels map[string]*teller
	wg      sync.WaitGroup
}

func (l *lab) Status() cluster.Status {
	st := l.Store.Status()
	l.mu.Lock()
	defer l.mu.Unlock()
	st.Members, st.Unreached = l.members, l.silent
	return st
}

func newLab(t testing.TB, directors ...string) *lab {
	testenv.Slow(t)
	dir := t.TempDir()
	self := cluster.Member{ID: 1, Name: "store", Address: "store"}
	if err := raftstore.Bootstrap(dir, self, nil); err != nil {
		t.Fatal(err)
	}
	st, err := raftstore.Open(raftstore.Config{Dir: dir, Self: self})
	if err != nil {
		t.Fatal(err)
	}
	l := &lab{TB: t, Store: st, dir: dir, keys: map[string]ed25519.PrivateKey{},
		ln:     map[string]net.Listener{},
		groups: map[string]*Group{}, kernels: map[string]*teller{}}
	for n, d := range directors {
		l.members = append(l.members, cluster.Member{ID: uint64(n) + 1, Name: d, Address: d})
		if l.keys[d], err = memberkey.New(); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range directors {
		l.start(d)
	}
	t.Cleanup(func() {
		for _, d := range directors {
			l.stop(d)
		}
		l.wg.Wait()
		_ = st.Close()
	})
	return l
}

// start starts a director, which has forgotten everything.
func (l *lab) start(name string) *Group {
	cert, err := memberkey.Certificate(l.keys[name], name)
	if err != nil {
		l.Fatal(err)
	}
	ln, err := tls.Listen("tcp", "127.0.0.1:0", identity.ServerTLS(cert))
	if err != nil {
		l.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("LABLOG") != "" {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("on", name)
	}
	g := OpenGroup(GroupConfig{Self: name, Templates: filepath.Join(l.dir, name),
		Store: func() cluster.Store { return l }, Logger: log,
		Dial: func(ctx context.Context, to string) (net.Conn, error) {
			l.mu.Lock()
			ln := l.ln[to]
			l.mu.Unlock()
			if ln == nil {
				return nil, errors.New("it is off")
			}
			cfg := memberkey.ClientTLS(cert, memberkey.Public(l.keys[to]), identity.ProtoRaft,
				func() error { return errors.New("another one answers") })
			return (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", ln.Addr().String())
		},
		Whose: func(c net.Conn) (string, error) {
			shown, _ := memberkey.PeerKey(c.(*tls.Conn).ConnectionState())
			for d, key := range l.keys {
				if memberkey.Public(key) == shown {
					return d, nil
				}
			}
			return "", errors.New("a stranger")
		}})
	l.mu.Lock()
	l.ln[name], l.groups[name], l.kernels[name] = ln, g, tell(g, name)
	run := l.kernels[name].run
	l.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	l.wg.Go(func() { run(ctx) })
	l.wg.Go(func() {
		defer cancel()
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			l.wg.Go(func() { raftstore.HandleConn(c, g.Find) })
		}
	})
	return g
}

// stop ends a director without a word to the others.
func (l *lab) stop(name string) {
	l.mu.Lock()
	g, ln := l.groups[name], l.ln[name]
	delete(l.groups, name)
	delete(l.ln, name)
	l.mu.Unlock()
	if g != nil {
		_ = ln.Close()
		_ = g.Close()
	}
}

// tell has a director tell of n connections. from is their first client.
func (l *lab) tell(name string, from, n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.kernels[name].hear(flows.Heard{Entries: entries(from, n), Count: n})
}

// entries are connections of different clients.
func entries(from, n int) (b []byte) {
	for k := range n {
		client := netip.AddrFrom4([4]byte{192, 0, 2, byte(from + k)})
		e, err := connsync.Conn{Protocol: 6, State: 1, Timeout: 900,
			Client:  netip.AddrPortFrom(client, uint16(1024+(from+k)>>8)),
			Virtual: netip.MustParseAddrPort("10.0.0.100:80"),
			Server:  netip.MustParseAddrPort("10.0.0.221:80")}.Entry()
		if err != nil {
			panic(err)
		}
		b = connsync.AppendEntry(b, e)
	}
	return b
}

// awaitVoters waits until the group survives the loss of any one director. Before that, a new group may begin without
// the last entries. A director then reads them from its kernel, which this lab lacks.
func (l *lab) awaitVoters() {
	l.Helper()
	poll.Eventually(l, "no director is a learner", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for name, g := range l.groups {
			if st, _ := g.Status(); slices.ContainsFunc(st.Members, func(m cluster.Member) bool { return m.Learner }) {
				return fmt.Errorf("%s has %+v", name, st.Members)
			}
		}
		return nil
	})
}

// whole waits until all directors work together, have n connections, and have said so.
func (l *lab) whole(n int) {
	l.Helper()
	poll.Eventually(l, fmt.Sprintf("all have %d connections", n), func() error {
		var fm flows.Formation
		kv, _ := cluster.LocalKey(l, flows.KeyGroup)
		_ = json.Unmarshal(kv.Value, &fm) // not yet written: nobody has said it
		l.mu.Lock()
		defer l.mu.Unlock()
		for name, g := range l.groups {
			has := 0
			g.View(func(t *flows.Table) { has = t.Len() })
			if st, _ := g.Status(); has != n || !g.Joined() || len(st.Members) != len(l.groups) ||
				fm.Lives[name] != (flows.Life{ID: st.Self.ID, In: fm.Group}) {
				return fmt.Errorf("%s has %d connections; joined: %v, %+v", name, has, g.Joined(), st)
			}
		}
		return nil
	})
}

// TestGroup: whoever starts again gets the whole table, also where most have.
func TestGroup(t *testing.T) {
	t.Parallel()
	l := newLab(t, "d1", "d2", "d3")
	l.whole(0)
	l.tell("d1", 0, 300)
	l.whole(300)
	restart := func(names ...string) {
		t.Helper()
		for _, n := range names {
			l.stop(n)
		}
		for _, n := range names {
			l.start(n)
		}
	}
	restart("d3")
	l.whole(300)
	l.awaitVoters()
	l.tell("d3", 300, 100)
	for _, d := range []string{"d1", "d2", "d3"} { // one of them leads
		restart(d)
		l.whole(400)
	}
	restart("d1", "d2")
	l.whole(400)
	restart("d1", "d2", "d3")
	l.whole(0)
}

// TestTwo: of two directors one is no majority.
func TestTwo(t *testing.T) {
	t.Parallel()
	l := newLab(t, "d1", "d2")
	l.whole(0)
	l.tell("d1", 0, 300)
	for _, d := range []string{"d1", "d2", "d1"} {
		l.whole(300)
		l.stop(d)
		l.start(d)
	}
	l.whole(300)
}

// TestTemplates: clients keep their servers when all directors were down.
func TestTemplates(t *testing.T) {
	t.Parallel()
	l := newLab(t, "d1", "d2")
	l.whole(0)
	l.tell("d1", 0, 10)
	e, err := connsync.Conn{Protocol: 6, Flags: connsync.Template, Timeout: 300,
		Client:  netip.MustParseAddrPort("192.0.2.1:0"),
		Virtual: netip.MustParseAddrPort("10.0.0.100:80"),
		Server:  netip.MustParseAddrPort("10.0.0.222:80")}.Entry()
	if err != nil {
		t.Fatal(err)
	}
	l.kernels["d1"].hear(flows.Heard{Entries: e, Count: 1})
	l.whole(11)
	var stopping sync.WaitGroup // together: a director that has lost its majority saves nothing
	stopping.Go(func() { l.stop("d1") })
	stopping.Go(func() { l.stop("d2") })
	stopping.Wait()
	l.start("d1")
	l.start("d2")
	l.whole(1)
}

// TestImpostor: a director speaks for its present life only.
func TestImpostor(t *testing.T) {
	t.Parallel()
	l := newLab(t, "d1", "d2")
	l.whole(0)
	was, _ := l.groups["d2"].Status()
	l.stop("d2")
	l.start("d2")
	l.whole(0)
	is, _ := l.groups["d2"].Status()
	other, _ := l.groups["d1"].Status()
	g := &Group{cfg: GroupConfig{Store: func() cluster.Store { return l },
		Whose: func(net.Conn) (string, error) { return "d2", nil }}}
	for _, c := range []struct {
		claimed cluster.Member
		ok      bool
	}{{is.Self, true}, {was.Self, false}, {other.Self, false},
		{flows.MemberOf("d2", other.Self.ID), false}, {flows.MemberOf("d1", is.Self.ID), false}} {
		if _, err := g.authorize(nil, c.claimed); (err == nil) != c.ok {
			t.Errorf("d2 speaks for %s, %d: %v", c.claimed.Name, c.claimed.ID, err)
		}
	}
}

// TestAged: a director that was alone for long does not tell the next one of connections that have
// timed out.
func TestAged(t *testing.T) {
	r, table := flows.NewRelay("d1"), flows.NewTable(1)
	for _, ev := range []flows.Event{flows.Joined{}, flows.Host{Fresh: true}, flows.Programmed{},
		flows.Heard{Entries: entries(0, 10), Count: 10}} {
		r.Step(time.Hour, table, ev)
		for _, a := range r.Ready() {
			if p, ok := a.(flows.Propose); ok {
				if _, err := table.Apply(cluster.Entry{Data: p.Entry(cluster.RequestID{1})}); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	for alone, want := range map[time.Duration]int{time.Minute: 10, 3 * time.Hour: 0} {
		g := &Group{log: slog.New(slog.DiscardHandler), workedAt: time.Now().Add(-alone)}
		if n := g.aged(table).Len(); n != want {
			t.Errorf("after %v there are %d connections of 10, want %d", alone, n, want)
		}
	}
}
