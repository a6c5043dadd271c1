package agent

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/cluster/stream"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/memberkey"
)

// intruder has a key, of whomever, and speaks to a member's port as it likes.
type intruder struct{ id *identity.Identity }

// dial connects with the intruder's key and does not care who answers.
func (i intruder) dial(t *testing.T, to *member, proto string) net.Conn {
	t.Helper()
	id, err := identity.LoadIdentity(to.dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg := memberkey.ClientTLS(i.id.Cert, memberkey.Public(id.Key), proto,
		func() error { return errors.New("another key") })
	c, err := tlsDial(t.Context(), to.addr, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// idle returns an API connection that has served a request. Unlike a new one, the server would keep
// it open for minutes.
func (i intruder) idle(t *testing.T, to *member) net.Conn {
	t.Helper()
	c := i.dial(t, to, identity.ProtoHTTP)
	_, _ = io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: d1\r\n\r\n")
	if _, err := c.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return c
}

// client calls a member's API with the intruder's key.
func (i intruder) client(to *member) *api.Client {
	id, err := identity.LoadIdentity(to.dir)
	if err != nil {
		panic(err)
	}
	own := *i.id
	own.Roster = raftstore.Roster{Members: []cluster.Member{id.Self()}}
	all := fleet.Members{Self: func() *identity.Identity { return i.id }, Trust: identity.NewTrust(&own),
		Streams: stream.New(stream.Config{})}
	return all.Client(id.Self())
}

// hello opens a raft connection as the member of that id and name, and returns what the other side
// says to it. The frames are those of cluster/raftstore/frame.go.
func (i intruder) hello(t *testing.T, to *member, as cluster.Member) (net.Conn, map[string]any) {
	t.Helper()
	c := i.dial(t, to, identity.ProtoRaft)
	_ = c.SetDeadline(time.Now().Add(waitLimit))
	target, err := identity.LoadIdentity(to.dir)
	if err != nil {
		t.Fatal(err)
	}
	sendFrame(t, c, 1, cluster.JSON(map[string]any{"protocol": 1, "cluster": "0", "from": as,
		"to":    fmt.Sprint(target.ID),
		"start": "1", "fresh": false}))
	var head [5]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		return c, map[string]any{"ok": false} // the error is of this side
	}
	b := make([]byte, binary.BigEndian.Uint32(head[:])-1)
	if _, err := io.ReadFull(c, b); err != nil {
		t.Fatal(err)
	}
	var a map[string]any
	if err := json.Unmarshal(b, &a); err != nil {
		t.Fatal(err)
	}
	return c, a
}

func sendFrame(t *testing.T, c net.Conn, kind byte, b []byte) {
	t.Helper()
	if _, err := c.Write(append(append(binary.BigEndian.AppendUint32(nil, uint32(1+len(b))), kind),
		b...)); err != nil {
		t.Fatal(err)
	}
}

// closedSoon says whether the other side ends a connection by itself.
func closedSoon(c net.Conn) error { return closedWithin(c, 5*time.Second) }

func closedWithin(c net.Conn, limit time.Duration) error {
	_ = c.SetReadDeadline(time.Now().Add(limit))
	_, err := io.Copy(io.Discard, c)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errors.New("the connection is still open")
	}
	return nil
}

// realCluster makes directors d1 to dN with the embedded store.
func realCluster(t *testing.T, n int) []*member { return storedCluster(t, n, nil) }

// storedCluster makes directors d1 to dN with real stores, on an etcd if there is one.
func storedCluster(t *testing.T, n int, etcd *storage.EtcdAccess) []*member {
	t.Helper()
	testenv.Slow(t)
	base := t.TempDir()
	res, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t),
		StateDir: filepath.Join(base, "d1"),
		Uses:     n,
		Etcd:     etcd, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	ms := []*member{startMember(t, nil, filepath.Join(base, "d1"), nil)}
	for i := 2; i <= n; i++ {
		ms = append(ms, joinReal(t, res.Token, fmt.Sprint("d", i)))
	}
	voters(t, ms[0], n)
	settled(t, ms...)
	return ms
}

// settled waits until the members follow the same leader, have applied the same writes, and trust
// only the keys in the current member list.
func settled(t *testing.T, ms ...*member) {
	t.Helper()
	poll.Eventually(t, "the members are in sync", func() error {
		var first cluster.Status
		for i, m := range ms {
			st := m.server.nodeStatus().Store
			if i == 0 {
				first = st
			}
			if current := m.server.self.Trust.IsCurrent(); !current || !st.HasQuorum ||
				st.Leader != first.Leader || st.Applied != first.Applied {
				return fmt.Errorf("%s: current=%t, %+v; %s: %+v", m.name, current, st, ms[0].name, first)
			}
		}
		return nil
	})
}

// losesQuorum waits until a member has noticed that it has no quorum.
func losesQuorum(t *testing.T, m *member) {
	t.Helper()
	poll.Eventually(t, m.name+" has no quorum", func() error {
		n, err := m.Node(t.Context())
		if err == nil && n.Store.HasQuorum {
			err = fmt.Errorf("%+v", n.Store)
		}
		return err
	})
}

func joinReal(t *testing.T, token, name string) *member {
	t.Helper()
	o := enroll.JoinOptions{Token: token, Name: name, Address: freeAddress(t),
		StateDir: filepath.Join(t.TempDir(), name),
		Now:      time.Now, Timeout: waitLimit}
	if _, err := enroll.Join(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	return startMember(t, nil, o.StateDir, nil)
}

func voters(t *testing.T, of *member, n int) {
	t.Helper()
	poll.Eventually(t, fmt.Sprintf("%s has a quorum among %d voters", of.name, n), func() error {
		st, err := of.Node(t.Context())
		if err != nil {
			return err
		}
		for _, m := range st.Store.Members {
			if m.Learner {
				return fmt.Errorf("%s is a learner", m.Name)
			}
		}
		if len(st.Store.Members) != n || !st.Store.HasQuorum {
			return fmt.Errorf("%+v", st.Store)
		}
		return nil
	})
}

// A key that the member list does not have, or has for somebody else, gets nothing: neither on the
// raft port nor from the API, whether the store is open or not. It could end a cluster, or make
// every director run a script of its choice.
func TestStolenKeys(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := realCluster(t, 3)
	d1, d2, d3 := ms[0], ms[1], ms[2]
	if _, _, err := d1.push(t, request("a", "10.0.0.100")); err != nil {
		t.Fatal(err)
	}
	load := func(m *member) *identity.Identity {
		id, err := identity.LoadIdentity(m.dir)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	removed, present := intruder{load(d3)}, intruder{load(d2)}
	key, err := memberkey.New()
	if err != nil {
		t.Fatal(err)
	}
	cert, err := memberkey.Certificate(key, "d2")
	if err != nil {
		t.Fatal(err)
	}
	stranger := intruder{&identity.Identity{ID: 77, Name: "d2", Address: "127.0.0.1:1", Key: key, Cert: cert}}

	// What d3 holds open ends with its membership.
	d3.stop()
	https, raft := removed.idle(t, d1), net.Conn(nil)
	poll.Eventually(t, "d3's key opens a raft connection while it is a member", func() error {
		var a map[string]any
		if raft, a = removed.hello(t, d1, removed.id.Self()); a["ok"] != true {
			return fmt.Errorf("%v", a)
		}
		return nil
	})
	if _, err := removed.client(d1).Node(t.Context()); err != nil {
		t.Fatalf("d3 is a member: %v", err)
	}
	tok, err := d1.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d1.RemoveMember(t.Context(), "d3"); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]net.Conn{"API": https, "raft": raft} {
		if err := closedSoon(c); err != nil {
			t.Errorf("%s connection of the removed member: %v", name, err)
		}
	}
	// A token that it may know is worth nothing either.
	if _, err := enroll.Join(t.Context(), joinOptions(t, nil, tok.Token, "d9")); api.AsError(err) == nil ||
		api.AsError(err).Code != api.CodeDenied {
		t.Errorf("a token from before the removal: %v", err)
	}

	attack := func(t *testing.T, on *member) {
		for name, i := range map[string]intruder{"removed": removed, "stranger": stranger} {
			c := i.client(on)
			for what, err := range map[string]error{
				"node":       second(c.Node(t.Context())),
				"generation": second(c.Generation(t.Context(), 0)),
				"events":     second(c.Events(t.Context(), time.Time{})),
				"token":      second(c.CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})),
				"remove":     second(c.RemoveMember(t.Context(), "d2")),
				"push": second(c.Push(t.Context(), request("evil", "10.0.0.66"),
					func(api.PushEvent) {})),
			} {
				if e := api.AsError(err); e == nil || e.Code != api.CodeDenied {
					t.Errorf("%s key, %s: %v", name, what, err)
				}
			}
		}
		self, other := present.id.Self(), removed.id.Self()
		unknown := cluster.Member{ID: 4711, Name: "d4", Address: "127.0.0.1:1"}
		for _, tc := range []struct {
			name string
			i    intruder
			as   cluster.Member
		}{
			{"removed key under its own id", removed, other},
			{"removed key under a member's id", removed, self},
			{"removed key under an unknown id", removed, unknown},
			{"strange key under a member's id", stranger, self},
			{"member's key under the removed id", present, other},
			{"member's key under the id of the one that it talks to", present, load(d1).Self()},
			{"member's key under an unknown id", present, unknown},
		} {
			c, a := tc.i.hello(t, on, tc.as)
			if a["ok"] == true {
				t.Errorf("%s: accepted", tc.name)
			}
			if to := load(on); strings.Contains(fmt.Sprint(a), to.Address) ||
				strings.Contains(fmt.Sprint(a), to.Name) {
				t.Errorf("%s: learns who this is: %v", tc.name, a)
			}
			if err := closedSoon(c); err != nil {
				t.Errorf("%s: %v", tc.name, err)
			}
		}
	}
	t.Run("store open", func(t *testing.T) {
		attack(t, d1)
		if _, a := removed.hello(t, d1, removed.id.Self()); a["removed"] != true {
			t.Errorf("the removed member is not told so: %v", a)
		}
		if _, a := present.hello(t, d1, present.id.Self()); a["ok"] != true {
			t.Errorf("a member under its own id: %v", a)
		}
	})
	d1.stop()
	if err := os.Rename(local.RaftDir(d1.dir), local.RaftDir(d1.dir)+".away"); err != nil {
		t.Fatal(err)
	}
	d1 = startDamaged(t, d1.dir)
	t.Run("store closed", func(t *testing.T) {
		attack(t, d1)
		if g, err := present.client(d1).Generation(t.Context(), 0); err != nil || g.Number != 1 {
			t.Errorf("a member asks for the active generation: %+v %v", g, err)
		}
	})
	d1.stop()
	if err := os.Rename(local.RaftDir(d1.dir)+".away", local.RaftDir(d1.dir)); err != nil {
		t.Fatal(err)
	}
	d1 = startMember(t, nil, d1.dir, nil)
	voters(t, d1, 2)
	if g, err := d1.Generation(t.Context(), 0); err != nil || g.Number != 1 {
		t.Errorf("after all that: %+v %v", g, err)
	}
}

func second[A any](_ A, err error) error { return err }

// Without a key nothing but join and healthz is answered.
func TestStrangersAreRefused(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 1)
	for path, want := range map[string]string{"/healthz": "200 OK", "/api/v1/node": "403 Forbidden",
		"/api/v1/generations/active": "403 Forbidden"} {
		c, err := tlsDial(t.Context(), ms[0].addr, keyless(t, ms[0]))
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: d1\r\n\r\n")
		b, err := io.ReadAll(c)
		if err != nil || !bytes.HasPrefix(b, []byte("HTTP/1.1 "+want)) {
			t.Errorf("%s: %s %v", path, b, err)
		}
		_ = c.Close()
	}
}

// A member talks to nobody who does not hold the key of the member it wants: an address that was
// taken over gets neither the log nor a configuration to check.
func TestDialChecksTheKey(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	id, err := identity.LoadIdentity(ms[0].dir)
	if err != nil {
		t.Fatal(err)
	}
	all := fleet.Members{Self: func() *identity.Identity { return id }, Trust: identity.NewTrust(id)}
	all.Trust.Learn([]cluster.Member{{ID: 5, Name: "d5", Address: ms[1].addr, Key: cluster.Key{5}},
		{ID: 6, Name: "d6", Address: ms[1].addr}})
	for _, to := range []uint64{5, 6} {
		_, err := all.Dial(t.Context(), to, ms[1].addr, identity.ProtoHTTP)
		if err == nil || !strings.Contains(err.Error(), "does not hold the key of d") {
			t.Errorf("got %v", err)
		}
	}
	if _, err := all.Dial(t.Context(), 7, ms[1].addr, identity.ProtoHTTP); err == nil ||
		!strings.Contains(err.Error(), "not in the member list") {
		t.Errorf("got %v", err)
	}
}

// A director that was admitted and started much later finds the cluster, though its leader joined
// after it and the one that admitted it is gone.
func TestJoinerFindsNewMembers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ms := realCluster(t, 2)
	tok, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour, Uses: 2})
	if err != nil {
		t.Fatal(err)
	}
	late := joinOptions(t, nil, tok.Token, "d3")
	if _, err := enroll.Join(t.Context(), late); err != nil {
		t.Fatal(err)
	}
	d4 := joinReal(t, tok.Token, "d4")
	poll.Eventually(t, "d4 votes", func() error {
		st, err := d4.Node(t.Context())
		if err != nil {
			return err
		}
		for _, m := range st.Store.Members {
			if m.ID == st.Store.Self.ID && !m.Learner {
				return nil
			}
		}
		return fmt.Errorf("%+v", st.Store)
	})
	poll.Eventually(t, "d4 has caught up, so that d1 may go", func() error {
		_, err := ms[1].RemoveMember(t.Context(), "d1")
		return err
	})
	ms[0].stop()
	d2 := ms[1]
	poll.Eventually(t, "d4 leads", func() error {
		st, err := d4.Node(t.Context())
		if err != nil || st.Store.Leader == st.Store.Self.ID {
			return err
		}
		if st.Store.HasQuorum { // d2 leads: closing hands over
			d2.stop()
			d2 = startMember(t, nil, d2.dir, nil)
		}
		return fmt.Errorf("%+v", st.Store)
	})
	d3 := startMember(t, nil, late.StateDir, nil)
	voters(t, d3, 3)
	id, err := identity.LoadIdentity(late.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "the saved list is the cluster's", func() error {
		r, err := identity.LoadRoster(late.StateDir)
		if err != nil || len(r.Members) != 3 || len(r.Removed) != 1 {
			return fmt.Errorf("%+v %w", r, err)
		}
		return nil
	})
	if len(id.Roster.Members) == 0 {
		t.Error("no members saved")
	}
}

// The author of a push is who the director knows it to be. What the client says is a remark.
func TestAuthor(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	d2, err := identity.LoadIdentity(ms[1].dir)
	if err != nil {
		t.Fatal(err)
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	for i, tc := range []struct {
		c          *api.Client
		says, want string
	}{
		{ms[0].Client, "alice", me.Username + "@d1 (says alice)"},
		{ms[1].Client, me.Username, me.Username + "@d2"},
		{ms[0].Client, "bob@d9 (root)\x1b[2J\n", me.Username + "@d1 (says bob@d9 root[2J)"},
		{intruder{d2}.client(ms[0]), "root@d1", "member d2@d1 (says root@d1)"},
	} {
		r := immediate(fmt.Sprint(i), fmt.Sprintf("10.0.0.%d", 100+i))
		r.Author = tc.says
		last, err := tc.c.Push(t.Context(), r, func(api.PushEvent) {})
		if err != nil {
			t.Fatal(err)
		}
		if g, err := ms[0].Generation(t.Context(), last.Generation); err != nil || g.Author != tc.want {
			t.Errorf("%q: author %q, want %q (%v)", tc.says, g.Author, tc.want, err)
		}
	}
}

// Who is trusted, step by step: what the store says, and until it is current what was known before,
// never a removed one.
func TestTrust(t *testing.T) {
	dir := t.TempDir()
	m := func(id uint64) cluster.Member {
		return cluster.Member{ID: id, Name: fmt.Sprint("d", id), Address: fmt.Sprintf("10.0.0.%d:1", id),
			Key: cluster.Key{byte(id)}}
	}
	list := func(ids ...uint64) (ms []cluster.Member) {
		for _, id := range ids {
			ms = append(ms, m(id))
		}
		return ms
	}
	key, err := memberkey.New()
	if err != nil {
		t.Fatal(err)
	}
	tr := identity.NewTrust(&identity.Identity{ID: 1, Dir: dir, Key: key,
		Roster: raftstore.Roster{Members: list(1, 2, 3)}})
	for _, step := range []struct {
		what string
		do   func()
		want string
	}{
		{"as saved", func() {}, "d2 d3"},
		{"a store that was closed before it learned of d3", func() { tr.Set(raftstore.Roster{Members: list(1, 2)}) }, "d2 d3"},
		{"it catches up", func() { tr.Set(raftstore.Roster{Members: list(1, 2, 3, 4)}) }, "d2 d3 d4"},
		{"d3 is removed", func() { tr.Set(raftstore.Roster{Members: list(1, 2, 4), Removed: []uint64{3}}) }, "d2 d4"},
		{"somebody still names d3, and d5", func() { tr.Learn(list(3, 5)) }, "d2 d4 d5"},
		{"the store is current: it does not know d5", func() { tr.Settle() }, "d2 d4"},
		{"an older copy of the store", func() { tr.Set(raftstore.Roster{Members: list(1, 2, 3)}) }, "d2"},
	} {
		step.do()
		var got []string
		for id := uint64(1); id < 9; id++ {
			if h, ok := tr.Holder(cluster.Key{byte(id)}); ok {
				got = append(got, h.Name)
			}
		}
		if g := strings.Join(got, " "); g != step.want {
			t.Errorf("%s: %s are trusted, want %s", step.what, g, step.want)
		}
	}
	if _, ok := tr.Holder(cluster.Key{}); ok {
		t.Error("no key is somebody's key")
	}
	if err := tr.Save(); err != nil {
		t.Fatal(err)
	}
	if r, err := identity.LoadRoster(dir); err != nil || len(r.Members) != 2 || !r.WasRemoved(3) {
		t.Errorf("saved: %+v %v", r, err)
	}
}

// TestReplacedKeyIsKnown: also by a director that was off, or had not caught up, when it was
// replaced.
func TestReplacedKeyIsKnown(t *testing.T) {
	m := func(key byte) cluster.Member { return cluster.Member{ID: 2, Name: "d2", Key: cluster.Key{key}} }
	list := func(key byte) raftstore.Roster { return raftstore.Roster{Members: []cluster.Member{m(key)}} }
	key, err := memberkey.New()
	if err != nil {
		t.Fatal(err)
	}
	tr := identity.NewTrust(&identity.Identity{ID: 1, Dir: t.TempDir(), Key: key, Roster: list(10)})
	for _, k := range []byte{9, 10, 11, 12} { // the log is read again
		tr.Set(list(k))
	}
	tr.Settle()
	tr.Set(list(13))
	for k := byte(9); k < 13; k++ {
		if was, ok := tr.FormerHolder(cluster.Key{k}); !ok || was.Name != "d2" {
			t.Errorf("key %d: %+v", k, was)
		}
	}
	if was, ok := tr.FormerHolder(cluster.Key{13}); ok {
		t.Errorf("the present key: %+v", was)
	}
}

// A director reports a replaced key for exactly as long as it accepts that key.
func TestStaleKeys(t *testing.T) {
	list := func(key byte) raftstore.Roster {
		return raftstore.Roster{Members: []cluster.Member{{ID: 2, Name: "d2", Key: cluster.Key{key}}}}
	}
	tr := identity.NewTrust(&identity.Identity{ID: 1, Dir: t.TempDir(), Roster: list(1)})
	for _, step := range []struct {
		what     string
		do       func()
		old, now byte
		stale    bool
	}{
		{"a new key before the list is confirmed", func() { tr.Set(list(2)) }, 1, 2, true},
		{"the list is confirmed", tr.Settle, 1, 2, false},
		{"the store has a key that it has not passed on", func() {}, 2, 3, true},
		{"the store passes it on", func() { tr.Set(list(3)) }, 2, 3, false},
	} {
		step.do()
		_, accepted := tr.Holder(cluster.Key{step.old})
		names := tr.StaleKeys(list(step.now).Members)
		if accepted != step.stale || (strings.Join(names, " ") == "d2") != step.stale {
			t.Errorf("%s: old key accepted: %t, reported for %q", step.what, accepted, names)
		}
	}
}

// keyless is how somebody connects who has no key at all.
func keyless(t *testing.T, to *member) *tls.Config {
	t.Helper()
	id, err := identity.LoadIdentity(to.dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg := memberkey.ClientTLS(id.Cert, memberkey.Public(id.Key), identity.ProtoHTTP,
		func() error { return errors.New("another key") })
	cfg.Certificates = nil
	return cfg
}

func tlsDial(ctx context.Context, addr string, cfg *tls.Config) (net.Conn, error) {
	return (&tls.Dialer{Config: cfg}).DialContext(ctx, "tcp", addr)
}
