package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/internal/program/scriptpolicy"
	"quorate/node/host/statedir"
)

func joinOptions(t *testing.T, st storage.Maker, token, name string) enroll.JoinOptions {
	t.Helper()
	return enroll.JoinOptions{Token: token, Name: name, Address: freeAddress(t),
		StateDir: filepath.Join(t.TempDir(), name),
		Storage:  st,
		Now:      time.Now, Timeout: waitLimit}
}

func TestJoin(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	poll.Eventually(t, "three nodes answer", func() error {
		s, err := health.Of(t.Context(), ms[2].Client)
		if err != nil {
			return err
		}
		for _, n := range s.Nodes {
			if n.State == "unreachable" {
				return errors.New(n.Error)
			}
		}
		if len(s.Nodes) != 3 || !s.Quorum || s.Cluster != "lab" {
			t.Errorf("%+v", s)
		}
		return nil
	})
	if n := len(st.list()); n != 3 || !st.list()[1].Learner {
		t.Errorf("members %+v", st.list())
	}
}

// Each refusal says what is wrong and what to do, and a failed join leaves nothing behind, here or
// in the cluster.
func TestJoinRefused(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 2)
	create := func(ttl time.Duration) identity.Token {
		c, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: ttl, Uses: 9, By: "test"})
		if err != nil {
			t.Fatal(err)
		}
		return mustParse(t, c.Token)
	}
	good := create(time.Hour)
	if len(good.Members) != 2 || good.Members[0].Address != ms[0].addr ||
		good.Members[1].Address != ms[1].addr {
		t.Errorf("token names %v", good.Members)
	}
	d1, d2 := good.Members[0], good.Members[1]
	wrong, pin, gone, half := good, good, good, good
	wrong.Secret[0] ^= 1
	pin.Members = []identity.TokenMember{{Address: d1.Address, Key: d2.Key}}
	gone.Members = []identity.TokenMember{{Address: freeAddress(t), Key: d1.Key},
		{Address: freeAddress(t), Key: d2.Key}}
	half.Members = []identity.TokenMember{{Address: freeAddress(t), Key: d1.Key},
		{Address: d1.Address, Key: d2.Key}, d2}
	revoked := create(time.Hour)
	if h, err := ms[1].RevokeToken(t.Context(), revoked.Hash()[:12]); err != nil || h != revoked.Hash() {
		t.Fatal(h, err)
	}
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	used := filepath.Join(t.TempDir(), "used")
	if _, err := enroll.Init(enroll.InitOptions{Name: "x", Address: "127.0.0.1:8470", StateDir: used,
		Storage: newMemStorage(),
		Now:     time.Now()}); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name       string
		token      string
		tune       func(*enroll.JoinOptions)
		code       api.Code
		want, hint string
	}{
		{"no token", "hello", nil, api.CodeUsage, `does not begin with "quorate1."`, "copy the whole line"},
		{"wrong secret", wrong.String(), nil, api.CodeDenied, "not known to this cluster", "clusterctl token create"},
		{"revoked", revoked.String(), nil, api.CodeDenied, "not known to this cluster", "clusterctl token create"},
		{"another key", pin.String(), nil, api.CodeDenied, "is not the member that issued the join " +
			"token", "intercepting"},
		{"nobody there", gone.String(), nil, api.CodeUnreachable, "tried " + gone.Members[0].Address + " (", "firewalls"},
		{"name taken", good.String(), func(o *enroll.JoinOptions) { o.Name = "d1" }, api.CodeConflict,
			`the name "d1" is taken by the member at ` + ms[0].addr,
			"d1 is running: choose another --name, such as d3"},
		{"bad name", good.String(), func(o *enroll.JoinOptions) { o.Name = "d 3" }, api.CodeUsage, `' ' is not a letter`, ""},
		{"address in use", good.String(), func(o *enroll.JoinOptions) { o.Address = busy.Addr().String() },
			api.CodeUsage, "cannot listen on", "is using the port"},
		{"foreign address", good.String(), func(o *enroll.JoinOptions) { o.Address = "203.0.113.1:8470" }, api.CodeUsage,
			"cannot listen on 203.0.113.1:8470", "--address that this host has"},
		{"state directory in use", good.String(), func(o *enroll.JoinOptions) { o.StateDir = used }, api.CodeConflict,
			"is in use: it belongs to x (127.0.0.1:8470)", "--state-dir"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			o := joinOptions(t, st, tc.token, "d3")
			if tc.tune != nil {
				tc.tune(&o)
			}
			_, err := enroll.Join(t.Context(), o)
			e := api.AsError(err)
			if e == nil {
				t.Fatal("joined")
			}
			if e.Code != tc.code || !strings.Contains(e.Message, tc.want) ||
				!strings.Contains(e.Hint, tc.hint) {
				t.Errorf("got %s: %s\nhint: %s\nwant %s: … %s\nhint: … %s", e.Code, e.Message, e.Hint,
					tc.code, tc.want,
					tc.hint)
			}
			if _, err := os.Stat(o.StateDir); o.StateDir != used && !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("state directory: %v", err)
			}
			if len(st.list()) != 2 {
				t.Errorf("members %+v", st.list())
			}
		})
	}
	t.Run("expired", func(t *testing.T) {
		c, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Nanosecond})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Millisecond)
		_, err = enroll.Join(t.Context(), joinOptions(t, st, c.Token, "d3"))
		if e := api.AsError(err); e == nil || e.Code != api.CodeDenied ||
			!strings.Contains(e.Message, "the join token expired at") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("the first address is dead, at the second is another member", func(t *testing.T) {
		if _, err := enroll.Join(t.Context(), joinOptions(t, st, half.String(), "d3")); err != nil {
			t.Error(err)
		}
	})
}

// To admit a director is no trouble: nobody calls it as a member while it still listens for the
// callback, or says that it is unreachable before it was started.
func TestJoinIsQuiet(t *testing.T) {
	testenv.Slow(t)
	testenv.Measure(t, 500*time.Millisecond, func() error { return joinQuietly(t) })
}

func joinQuietly(t *testing.T) error {
	dir := filepath.Join(t.TempDir(), "d1")
	res, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t), StateDir: dir, Uses: 2,
		Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	var text syncText
	d1 := startMember(t, nil, dir, func(c *Config, _ *member) {
		c.Logger = slog.New(slog.NewTextHandler(&text, nil))
	})
	o := joinOptions(t, nil, res.Token, "d2")
	if _, err := enroll.Join(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "d1 has called d2", func() error {
		if !strings.Contains(text.String(), "the new member is not running yet") {
			return errors.New(text.String())
		}
		return nil
	})
	began := time.Now()
	startMember(t, nil, o.StateDir, nil)
	voters(t, d1, 2)
	took := time.Since(began)
	joinReal(t, res.Token, "d3") // started at once
	voters(t, d1, 3)
	if strings.Contains(text.String(), "level=WARN") || strings.Contains(text.String(), "TLS handshake") {
		t.Errorf("d1 has logged\n%s", text.String())
	}
	if took > storage.JoinEnds {
		return fmt.Errorf("d2 votes %v after its start", took)
	}
	return nil
}

// A director whose disk refused after it was admitted can repeat the command: it replaces the
// learner that never ran.
func TestJoinAgainAfterHalfJoin(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 1)
	c, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	o := joinOptions(t, diskFull{st}, c.Token, "d2")
	_, err = enroll.Join(t.Context(), o)
	if e := api.AsError(err); e == nil || !strings.Contains(e.Message, "was admitted, but") ||
		!strings.Contains(e.Hint, "run the same join command again") {
		t.Fatalf("got %v", err)
	}
	before := st.list()[1].ID
	o.Storage = st
	id, err := enroll.Join(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	if len(st.list()) != 2 || st.list()[1].ID != id.ID || id.ID == before {
		t.Errorf("members %+v, this is %d, was %d", st.list(), id.ID, before)
	}
	// Once it votes, its name is its own.
	st.set(func() { st.members[1].Learner = false })
	o.StateDir = filepath.Join(t.TempDir(), "other")
	if _, err := enroll.Join(t.Context(), o); api.AsError(err) == nil ||
		api.AsError(err).Code != api.CodeConflict {
		t.Errorf("got %v", err)
	}
}

type diskFull struct{ *memStorage }

func (diskFull) InitMember(string, cluster.Member) error {
	return errors.New("no space left on device")
}

// A token admits as many hosts as it says, however many ask at once, and names them to the next.
func TestTokenIsSpent(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 1)
	for uses, name := range map[int]string{0: "one", 2: "two"} {
		c, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour, Uses: uses})
		if err != nil {
			t.Fatal(err)
		}
		const hosts = 5
		errs := make([]error, hosts)
		var wg sync.WaitGroup
		for i := range hosts {
			o := joinOptions(t, st, c.Token, fmt.Sprint(name, i))
			wg.Go(func() { _, errs[i] = enroll.Join(t.Context(), o) })
		}
		wg.Wait()
		admitted := 0
		for _, err := range errs {
			if err == nil {
				admitted++
			} else if e := api.AsError(err); e.Code != api.CodeDenied || !strings.Contains(e.Message,
				"is used up") {
				t.Errorf("got %v", err)
			}
		}
		if admitted != max(uses, 1) {
			t.Errorf("a token for %d hosts has admitted %d", uses, admitted)
		}
		ts, err := ms[0].Tokens(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if i := slices.IndexFunc(ts, func(r api.TokenRecord) bool { return r.Hash == c.Hash }); i < 0 ||
			ts[i].Left != 0 || len(ts[i].Admitted) != admitted {
			t.Errorf("listed as %+v", ts)
		}
	}
}

// A wrong token is told of in the log, with the address, and after some the sender has to wait.
func TestWrongTokens(t *testing.T) {
	t.Parallel()
	st := newMemStorage()
	dir := filepath.Join(t.TempDir(), "d1")
	res, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t), StateDir: dir,
		Storage: st,
		Now:     time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	var text syncText
	now := time.Now()
	startMember(t, st, dir, func(c *Config, _ *member) {
		c.Logger = slog.New(slog.NewTextHandler(&text, nil))
		c.Now = func() time.Time { return now } // so that the pause of one second does not end
	})
	wrong := mustParse(t, res.Token)
	wrong.Secret[0] ^= 1
	for range identity.FreeFailures + 1 {
		if _, err := enroll.Join(t.Context(),
			joinOptions(t, st, wrong.String(), "d2")); api.AsError(err) == nil ||
			!strings.Contains(err.Error(), "not known") {
			t.Fatalf("got %v", err)
		}
	}
	if _, err := enroll.Join(t.Context(),
		joinOptions(t, st, wrong.String(), "d2")); api.AsError(err) == nil ||
		!strings.Contains(err.Error(), "too many invalid join tokens") {
		t.Errorf("got %v", err)
	}
	if n := strings.Count(text.String(), "wrong token"); n != 1 ||
		!strings.Contains(text.String(), "from=127.0.0.1") {
		t.Errorf("%d lines about it:\n%s", n, &text)
	}
}

// The policy of a host is its root's: a newcomer hears of what others add to theirs, and gets none
// of it.
func TestJoinTellsOfThePolicy(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 1)
	path := statedir.PolicyPath(ms[0].dir)
	if err := os.WriteFile(path, []byte(scriptpolicy.Default+"run /opt/check # ours\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	c, err := ms[0].CreateToken(t.Context(), api.TokenRequest{TTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	o := joinOptions(t, st, c.Token, "d2")
	var lacks []string
	o.Lacks = func(rules []string) { lacks = rules }
	if _, err := enroll.Join(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(lacks, []string{"run /opt/check"}) ||
		slices.Contains(statedir.PolicyRules(o.StateDir), "run /opt/check") {
		t.Errorf("lacks %q, has %q", lacks, statedir.PolicyRules(o.StateDir))
	}
}
