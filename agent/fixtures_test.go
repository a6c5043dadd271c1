package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/api/remote"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node/host/generations"
	"quorate/node/host/statedir"
)

// fixture is an unpacked archive from testdata/state. scripts/state-fixtures describes its content.
type fixture struct {
	*testing.T
	dir string
	// skew sets the directors' clocks to the time when the archive was made, so it never expires.
	skew time.Duration
}

func openFixture(t *testing.T, commit string) *fixture {
	t.Helper()
	testenv.Slow(t)
	// The member addresses are part of the archive, so only one test on this host can use it.
	for end := time.Now().Add(5 * time.Minute); ; time.Sleep(50 * time.Millisecond) {
		lock, err := net.Listen("unix", "@quorate-state-fixture-"+commit)
		if err == nil {
			t.Cleanup(func() { _ = lock.Close() })
			break
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
	f := &fixture{T: t, dir: t.TempDir()}
	if out, err := exec.Command("tar", "-xzf", "testdata/state/"+commit+".tar.gz", "-C",
		f.dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var id identity.Identity
	if err := json.Unmarshal([]byte(f.read("d1/node.json")), &id); err != nil {
		t.Fatal(err)
	}
	f.skew = time.Until(id.Cluster.Created.Add(time.Hour))
	return f
}

func (f *fixture) now() time.Time { return time.Now().Add(f.skew) }

func (f *fixture) read(name string) string {
	f.Helper()
	b, err := os.ReadFile(filepath.Join(f.dir, name))
	if err != nil {
		f.Fatal(err)
	}
	return string(b)
}

// start is startMember for a state directory that may not be loadable before the worker has run.
func (f *fixture) start(name string) *member {
	f.Helper()
	m := &member{name: name, dir: filepath.Join(f.dir, name), vrrp: newFakeWorker("vrrp"),
		checker: newFakeWorker("checker")}
	self, err := statedir.Member(m.dir)
	if err != nil {
		f.Fatal(err)
	}
	m.addr = self.Address
	cfg := Config{StateDir: m.dir, RunDir: shortDir(f), Version: "test", VRRP: m.vrrp, Checker: m.checker,
		Now: f.now, Interfaces: func(string) (map[string][]netip.Prefix, error) {
			return map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("192.0.2.11/0")}}, nil
		}}
	m.run(f, cfg)
	poll.Eventually(f, name+" answers", func() error { return second(m.Node(f.Context())) })
	return m
}

// hasHistory checks that a director has the generations 1 to last as they were pushed.
func (f *fixture) hasHistory(m *member, last int64) {
	f.Helper()
	poll.Eventually(f, m.name+" has the history", func() error {
		list, err := m.Generations(f.Context())
		if err == nil && int64(len(list)) < last {
			err = fmt.Errorf("%d generations", len(list))
		}
		return err
	})
	for n := int64(1); n <= last; n++ {
		g, err := m.Generation(f.Context(), n)
		if err != nil {
			f.Fatalf("generation %d on %s: %v", n, m.name, err)
		}
		want := []string{f.read(fmt.Sprintf("pushed/%d/keepalived.conf", n)),
			f.read(fmt.Sprintf("pushed/%d/conf.d/web.conf", n))}
		if got := slices.Sorted(maps.Values(g.Files)); !slices.Equal(got, want) || g.Files[g.Main] != want[0] ||
			g.Message != fmt.Sprint("change ", n) || !strings.Contains(g.Author, "root") {
			f.Errorf("generation %d on %s is %+.1000v", n, m.name, g)
		}
	}
}

// pushes checks that a push through a director becomes generation n on the others.
func (f *fixture) pushes(via *member, n int64, to ...*member) {
	f.Helper()
	r := request(fmt.Sprint("push ", n), "")
	r.Files[r.Main] = fmt.Sprintf("# push %d\n", n) + strings.NewReplacer("@d", "# @d", "include conf.d/*.conf",
		f.read("pushed/1/conf.d/web.conf")).Replace(f.read("pushed/1/keepalived.conf"))
	r.IfRev = new(n - 1)
	// A push with the same ID takes effect once, and the directors may still be connecting.
	poll.Eventually(f, "push through "+via.name, func() error {
		last, _, err := via.push(f.T, r)
		if err == nil && last.Generation != n {
			f.Fatalf("push through %s: %+v, want generation %d", via.name, last, n)
		}
		return err
	})
	for _, m := range to {
		poll.Eventually(f, m.name+" saves the push", func() error {
			g, err := (&generations.Dir{Path: local.GenerationsDir(m.dir)}).Active()
			if err == nil && (g.Number != n || !maps.Equal(g.Files, r.Files)) {
				err = fmt.Errorf("generation %d is active", g.Number)
			}
			return err
		})
	}
}

// swapsVariable checks that a conditional write compares with the stored value of a variable.
func (f *fixture) swapsVariable(m *member) {
	f.Helper()
	if got, err := m.Variables(f.Context()); err != nil || !maps.Equal(got, api.Variables{"primary": "d1"}) {
		f.Errorf("the variables are %v: %v", got, err)
	}
	swap := api.VariableRequest{Name: "primary", Value: "d2", If: new("")}
	if _, err := m.SetVariable(f.Context(), swap); err == nil || api.AsError(err).Code != api.CodeConflict {
		f.Errorf("a write that expects no value: %v", err)
	}
	swap.If = new("d1")
	if got, err := m.SetVariable(f.Context(), swap); err != nil || got["primary"] != "d2" {
		f.Errorf("a write that expects d1 gives %v: %v", got, err)
	}
}

// agree checks that the directors are the only members, all vote and have the same store.
func (f *fixture) agree(ms ...*member) {
	f.Helper()
	poll.Eventually(f, "the directors agree", func() error {
		var want []cluster.Member
		revs := map[int64]bool{}
		for _, m := range ms {
			want = append(want, identityOf(f.T, m).Self())
		}
		for _, m := range ms {
			n, err := m.Node(f.Context())
			if err != nil {
				return err
			}
			if len(n.Store.Refused) > 0 {
				f.Fatalf("%s refuses %+v", m.name, n.Store.Refused)
			}
			if revs[n.Store.Rev] = true; !n.Store.HasQuorum || !slices.Equal(n.Store.Members, want) ||
				len(revs) > 1 {
				return fmt.Errorf("%s has %+v", m.name, n.Store)
			}
		}
		return nil
	})
}

// Every stored state directory opens, with all that its release could store.
func TestStateFixtures(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		commit            string
		tokens, rs, users bool // releases with users also have drain
		// schema is the least version: 6 if generation 3 has more than 16 MiB, 7 if it has "flows off" in a service,
		// 8 if it has keep_if_silent, 9 if it has heal.
		schema    int
		variables bool
		checks    bool // generation 3 has built-in checks, "primary" and an anycast route
	}{
		{commit: "506b534"},
		{commit: "cdc031ae", tokens: true, rs: true},
		{commit: "46d72796", tokens: true, rs: true},
		{commit: "93310452", tokens: true, rs: true, users: true},
		{commit: "47dc9c44", tokens: true, rs: true, users: true},
		{commit: "407ea95e", tokens: true, rs: true, users: true},
		{commit: "c5548a8c", tokens: true, rs: true, users: true},
		{commit: "c58fca19", tokens: true, rs: true, users: true, schema: 6},
		{commit: "25d85773", tokens: true, rs: true, users: true},
		{commit: "820346c2", tokens: true, rs: true, users: true, schema: 7},
		{commit: "b31e7201", tokens: true, rs: true, users: true, schema: 7, variables: true},
		{commit: "59830fb1", tokens: true, rs: true, users: true, schema: 7, variables: true, checks: true},
		{commit: "fa8ea598", tokens: true, rs: true, users: true, schema: 7, variables: true, checks: true},
		{commit: "7297d747", tokens: true, rs: true, users: true, schema: 8, variables: true, checks: true},
		{commit: "05ac1fe3", tokens: true, rs: true, users: true, schema: 9, variables: true, checks: true},
		{commit: "e3c885d8", tokens: true, rs: true, users: true, schema: 9, variables: true, checks: true},
		{commit: "cf5a36d3", tokens: true, rs: true, users: true, schema: 10, variables: true, checks: true},
		{commit: "6238b211", tokens: true, rs: true, users: true, schema: 11, variables: true, checks: true},
		{commit: "c2d9d1ed", tokens: true, rs: true, users: true, schema: 11, variables: true, checks: true},
		{commit: "87e3cb2c", tokens: true, rs: true, users: true, schema: 12, variables: true, checks: true},
		{commit: "fdc07796", tokens: true, rs: true, users: true, schema: 12, variables: true, checks: true},
	} {
		t.Run(tc.commit, func(t *testing.T) {
			t.Parallel()
			f := openFixture(t, tc.commit)
			for name, want := range map[string]int64{"d1": 4, "d3": 3} { // what VRRP boots from
				gens := generations.Dir{Path: local.GenerationsDir(filepath.Join(f.dir, name))}
				if g, err := gens.Active(); err != nil || g.Number != want {
					t.Errorf("%s boots from generation %d, want %d: %v", name, g.Number, want, err)
				}
			}
			ms := []*member{f.start("d1"), f.start("d2"), f.start("d3")}
			f.agree(ms...)
			for _, m := range ms {
				f.hasHistory(m, 4)
				if kv, _ := cluster.LocalKey(m.server.store.Current(), rules.KeyVersion); rules.VersionOf(kv) < tc.schema {
					t.Errorf("%s has schema version %s", m.name, kv.Value)
				}
			}
			saved := generations.Dir{Path: local.GenerationsDir(ms[2].dir)}
			f.pushes(ms[2], 5, ms...)
			if tc.rs {
				poll.Eventually(t, "d3 has the real server override", func() error {
					list, err := saved.Orders()
					if err == nil && (len(list) != 1 || list[0].Why != "new disk") {
						err = fmt.Errorf("it has %+v", list)
					}
					return err
				})
			}
			if tc.users {
				awaitDrains(t, ms[2], "d2")
				c, err := remote.LoadContext(filepath.Join(f.dir, "alice.context"))
				if err != nil {
					t.Fatal(err)
				}
				if me, err := contextClient(t, c).Me(t.Context()); err != nil || me.Role != api.Operator {
					t.Errorf("alice: %+v %v", me, err)
				}
			}
			if tc.variables {
				f.swapsVariable(ms[2])
			}
			if tc.checks {
				g, err := ms[0].Generation(t.Context(), 3)
				if err != nil {
					t.Fatal(err)
				}
				c, found := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: "d1"})
				if found.HasErrors() || len(c.Primaries()) != 1 || len(c.Cluster.RouteTracks()) != 1 ||
					c.Primaries()[0].KeepIfSilent.V != (tc.schema >= 8) {
					t.Errorf("generation 3 has lost its checks: %v", found)
				}
				if len(c.Cluster.Heal) > 0 != (tc.schema >= 9) {
					t.Errorf("generation 3 has the heal lines %v", c.Cluster.Heal)
				}
				if len(c.Cluster.ReleaseClients) > 0 != (tc.schema >= 11) {
					t.Errorf("generation 3 has the release_clients lines %v", c.Cluster.ReleaseClients)
				}
				if len(c.Cluster.DrainConnections) > 0 != (tc.schema >= 12) {
					t.Errorf("generation 3 has the drain_connections lines %v", c.Cluster.DrainConnections)
				}
				if got := c.Global.LVSExpireNoDest.V; (got == "off") != (tc.schema >= 10) {
					t.Errorf("generation 3 has lvs_expire_nodest_conn %q", got)
				}
			}
			if tc.tokens {
				voters(t, joinReal(t, f.read("token"), "d4"), 4)
			}
		})
	}
}

// tree returns the content of every file below a directory.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	if err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		b, err := os.ReadFile(path)
		files[path] = string(b)
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

// A state directory of a newer release is refused and stays as it is, even if the newer file looks
// damaged to this release and has an intact spare copy.
func TestNewerStateDirectory(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"node.json", "roster.json"} {
		_, ms := testCluster(t, 1)
		ms[0].stop()
		dir := ms[0].dir
		path := filepath.Join(dir, name)
		if !strings.Contains(tree(t, dir)[path], `"version": 1,`) {
			t.Errorf("%s has no version", name)
		}
		if err := os.WriteFile(path, []byte(`{"version": 2, "name": {}, "members": {}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		before := tree(t, dir)
		ctx, cancel := context.WithTimeout(t.Context(), waitLimit)
		err := Run(ctx, Config{StateDir: dir, RunDir: shortDir(t), Storage: newMemStorage()})
		cancel()
		want := path + " was written by a newer release (format version 2; this release reads up to 1)"
		if !errors.Is(err, statedir.ErrNewer) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", name, err)
		}
		if err := identity.CheckFree(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: init and join get %v", name, err)
		}
		if !maps.Equal(before, tree(t, dir)) {
			t.Errorf("%s: the directory has changed", name)
		}
	}
}
