package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/api"
	"quorate/api/remote"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node/host/judge"
	"quorate/node/host/statedir"
)

// rights reads the table of docs/reference/api.md: by request, what stands in the columns.
func rights(t *testing.T) map[string][]string {
	t.Helper()
	doc, err := os.ReadFile("../docs/reference/api.md")
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]string{}
	for line := range strings.Lines(string(doc)) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		for _, m := range regexp.MustCompile("`((?:GET|POST|DELETE) /[^`]*)`").FindAllStringSubmatch(cells[0], -1) {
			if len(cells) == 5 {
				out[m[1]] = cells[1:]
			}
		}
	}
	return out
}

// newUser makes a user and returns the way in that his file has.
func newUser(t *testing.T, by *member, req api.UserRequest) *remote.Context {
	t.Helper()
	key, pem, err := remote.NewUserKey()
	if err != nil {
		t.Fatal(err)
	}
	req.Key = key
	u, err := by.AddUser(t.Context(), req)
	if err != nil {
		t.Fatal(err)
	}
	return remote.NewContext(u, pem)
}

func contextClient(t *testing.T, c *remote.Context) *api.Client {
	t.Helper()
	cl, err := c.Client()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// TestWhoMayDoWhat sends every request of the API as everybody whom docs/reference/api.md names, and
// gets what its table says.
func TestWhoMayDoWhat(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, ms := testCluster(t, 3)
	if _, _, err := ms[0].push(t, request("a", "10.0.0.100")); err != nil {
		t.Fatal(err)
	}
	certOf := func(c *remote.Context) []tls.Certificate {
		cert, err := c.Certificate()
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{cert}
	}
	director := func(m *member) []tls.Certificate {
		id, err := identity.LoadIdentity(m.dir)
		if err != nil {
			t.Fatal(err)
		}
		return []tls.Certificate{id.Cert}
	}
	type person struct {
		name   string
		column int // of the table
		certs  []tls.Certificate
	}
	people := []person{{"nobody", 0, nil}, {"a removed director", 0, director(ms[2])},
		{"a director", 3, director(ms[1])}}
	for k, role := range api.Roles {
		people = append(people,
			person{string(role), k + 1,
				certOf(newUser(t, ms[0], api.UserRequest{Name: string(role), Role: role}))})
	}
	removed := certOf(newUser(t, ms[0], api.UserRequest{Name: "removed", Role: api.Admin}))
	expired := certOf(newUser(t, ms[0], api.UserRequest{Name: "expired", Role: api.Admin,
		TTL: time.Nanosecond}))
	people = append(people, person{"a removed user", 0, removed}, person{"an expired user", 0, expired})
	if _, err := ms[0].RemoveUser(t.Context(), "removed"); err != nil {
		t.Fatal(err)
	}
	ms[2].stop()
	if _, err := ms[0].RemoveMember(t.Context(), "d3"); err != nil {
		t.Fatal(err)
	}
	table := rights(t)
	for _, q := range (&Server{}).routes() {
		if _, ok := table[q.Pattern]; !ok && q.Pattern != "/" {
			t.Errorf("docs/reference/api.md does not say who may send %s", q.Pattern)
		}
	}
	var wg sync.WaitGroup
	for _, p := range people {
		cfg := keyless(t, ms[0])
		cfg.Certificates = p.certs
		client := &http.Client{Transport: &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}}
		turn := make(chan struct{}, inbound.MaxOfMember/2)
		for pattern, columns := range table {
			if pattern == "POST /api/v1/join" { // which denies for want of a token
				continue
			}
			try := func() {
				says := strings.TrimSpace(columns[p.column])
				refused := says == "no" || says == "on that director" || says == "directors only" &&
					p.name != "a director"
				// No worker answers here, so that some requests which are allowed take longer than
				// this.
				limit := 3 * time.Second
				if refused {
					limit = time.Minute
				}
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				method, path, _ := strings.Cut(strings.NewReplacer("{n}", "1", "{hash}", "ff", "{name}",
					"nobody").Replace(pattern), " ")
				var content io.Reader
				if method == http.MethodPost {
					content = strings.NewReader("{}")
				}
				req, err := http.NewRequestWithContext(ctx, method, "https://"+ms[0].addr+path, content)
				if err != nil {
					t.Error(err)
					return
				}
				denied, body := false, []byte(nil)
				if res, err := client.Do(req); err == nil {
					denied = res.StatusCode == http.StatusForbidden
					body, _ = io.ReadAll(res.Body)
					_ = res.Body.Close()
				} else if ctx.Err() == nil {
					t.Errorf("%s as %s: %v", pattern, p.name, err)
				}
				if denied != refused {
					t.Errorf("%s as %s: denied: %t, and docs/reference/api.md says %q: %s", pattern, p.name,
						denied, says,
						body)
				}
			}
			if p.column > 0 {
				turn <- struct{}{}
				wg.Go(func() { try(); <-turn })
			} else {
				try() // many connections of strangers at a time are closed
			}
		}
	}
	wg.Wait()
}

// TestContext: a user's file leads to whichever director answers, shows no passwords, and follows
// the cluster. A new key makes the old one worthless.
func TestContext(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, ms := testCluster(t, 2)
	r := request("a", "10.0.0.100")
	for name, text := range r.Files {
		r.Files[name] = strings.Replace(text, "virtual_router_id",
			"authentication {\n auth_type PASS\n auth_pass s3cr3t\n }\nvirtual_router_id", 1)
	}
	if _, _, err := ms[0].push(t, r); err != nil {
		t.Fatal(err)
	}
	alice := newUser(t, ms[0], api.UserRequest{Name: "alice", Role: api.Operator})
	alice.Members = slices.Concat([]cluster.Member{{ID: 9, Name: "d9", Address: freeAddress(t),
		Key: cluster.Key{9}}, {ID: 8, Name: "d8", Address: ms[0].addr, Key: cluster.Key{8}}}, alice.Members)
	path := filepath.Join(t.TempDir(), "lab.context")
	if err := alice.Save(path); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v %v", info, err)
	}
	alice, err := remote.LoadContext(path)
	if err != nil {
		t.Fatal(err)
	}
	cl := contextClient(t, alice)
	g, err := cl.Generation(t.Context(), 0)
	if text := g.Files[g.Main]; err != nil || strings.Contains(text, "s3cr3t") ||
		!strings.Contains(text, "********") {
		t.Errorf("an operator reads %v %s", err, text)
	}
	list, err := cl.Generations(t.Context())
	if err != nil || g.Hash != "" || list[0].Hash != "" {
		t.Errorf("an operator could try passwords until the hash fits: %v %+v %s", err, list, g.Hash)
	}
	if now, err := remote.LoadContext(path); err != nil || len(now.Members) != 2 {
		t.Errorf("two of its directors do not exist: %+v %v", now, err)
	}
	r = immediate("b", "10.0.0.101")
	r.Author = "bob"
	if _, err := cl.Push(t.Context(), r, func(api.PushEvent) {}); err != nil {
		t.Fatal(err)
	}
	if g, err = ms[0].Generation(t.Context(), 0); err != nil ||
		!regexp.MustCompile(`^user alice@d[12] \(says bob\)$`).MatchString(g.Author) { // whichever answered first
		t.Errorf("the author is %q (%v)", g.Author, err)
	}
	// He goes back without knowing the passwords.
	r = api.PushRequest{ID: "c", Again: 1, Wait: time.Minute}
	if last, err := cl.Push(t.Context(), r, func(api.PushEvent) {}); err != nil || last.Generation != 3 {
		t.Fatal(last, err)
	}
	if g, err = ms[0].Generation(t.Context(), 0); err != nil || !strings.Contains(g.Files[g.Main], "s3cr3t") {
		t.Errorf("what runs again: %s %v", g.Files[g.Main], err)
	}

	key, pem, err := remote.NewUserKey()
	if err != nil {
		t.Fatal(err)
	}
	u, err := cl.Rekey(t.Context(), key)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cl.Node(t.Context()); api.AsError(err).Code != api.CodeDenied {
		t.Errorf("with the old key: %v", err)
	}
	if _, err := contextClient(t, remote.NewContext(u, pem)).Node(t.Context()); err != nil {
		t.Errorf("with the new key: %v", err)
	}
}

// TestPolicyRefusesPush: a file that names a program which root of a director does not allow
// changes nothing, and the pusher is told what to do.
func TestPolicyRefusesPush(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	path, err := statedir.WritePolicy(ms[1].dir, false)
	if err != nil {
		t.Fatal(err)
	}
	r := request("a", "10.0.0.100")
	r.Files[r.Main] = "vrrp_script chk {\n script \"/usr/bin/curl http://192.0.2.1/\"\n}\n" + r.Files[r.Main]
	r.DryRun = true
	var e *api.Error
	poll.Eventually(t, "the policy counts", func() error {
		_, _, err := ms[0].push(t, r)
		if e = api.AsError(err); err == nil {
			return errors.New("not yet")
		}
		return nil
	})
	if e.Code != api.CodeInvalid || !slices.ContainsFunc(e.Diagnostics, func(d config.Diagnostic) bool {
		return d.Code == judge.CodeForbidden && slices.Equal(d.Nodes, []string{"d2"}) &&
			strings.Contains(d.Hint, path+" as root on that director: run /usr/bin/curl")
	}) {
		t.Errorf("got %+v", e)
	}
}

// A host that joins a cluster with a script policy has one from its first generation on.
func TestPolicyOfJoiners(t *testing.T) {
	t.Parallel()
	for _, with := range []bool{true, false} {
		st, dir := newMemStorage(), t.TempDir()
		res, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t),
			StateDir: filepath.Join(dir, "d1"),
			Storage:  st,
			Now:      time.Now(), Policy: with})
		if err != nil {
			t.Fatal(err)
		}
		startMember(t, st, filepath.Join(dir, "d1"), nil)
		o := joinOptions(t, st, res.Token, "d2")
		if _, err := enroll.Join(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(statedir.PolicyPath(o.StateDir)); (err == nil) != with {
			t.Errorf("d1 has a policy: %t; d2: %v", with, err)
		}
	}
}

// What a user holds open, such as a stream of events, ends when he is removed.
func TestRemovedUserLosesConnections(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, ms := testCluster(t, 1)
	open := func(name string, protocol ...string) net.Conn {
		cert, err := newUser(t, ms[0], api.UserRequest{Name: name, Role: api.Viewer}).Certificate()
		if err != nil {
			t.Fatal(err)
		}
		cfg := keyless(t, ms[0])
		cfg.Certificates, cfg.NextProtos = []tls.Certificate{cert}, protocol
		c, err := tlsDial(t.Context(), ms[0].addr, cfg)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		_, _ = io.WriteString(c, "GET /api/v1/events?watch=true HTTP/1.1\r\nHost: d1\r\n\r\n")
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		return c
	}
	stays := open("alice", identity.ProtoHTTP)
	for name, goes := range map[string]net.Conn{"bob": open("bob", identity.ProtoHTTP), "carol": open("carol")} {
		if _, err := ms[0].RemoveUser(t.Context(), name); err != nil {
			t.Fatal(err)
		}
		if err := closedSoon(goes); err != nil {
			t.Errorf("%s, who was removed: %v", name, err)
		}
	}
	if err := closedSoon(stays); err == nil {
		t.Error("the other one has lost his connection as well")
	}
}

// A user is the same person with the same files on whichever director answers: what others have
// pushed meanwhile is not undone in silence.
func TestUserPushesByAnyDirector(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 2)
	alice := newUser(t, ms[0], api.UserRequest{Name: "alice", Role: api.Operator})
	push := func(by *member, id, vip string) error {
		one := remote.Context{User: "alice", Key: alice.Key,
			Members: slices.DeleteFunc(slices.Clone(alice.Members),
				func(m cluster.Member) bool { return m.Address != by.addr })}
		r := immediate(id, vip)
		r.Path = "/home/alice/k.conf"
		_, err := contextClient(t, &one).Push(t.Context(), r, func(api.PushEvent) {})
		return err
	}
	for k, by := range []*member{ms[0], ms[1], ms[0], ms[1]} {
		if err := push(by, fmt.Sprint(k), fmt.Sprint("10.0.0.", k+1)); err != nil {
			t.Fatalf("her own, by another director each time: %v", err)
		}
	}
	if _, _, err := ms[0].push(t, immediate("c", "10.0.0.102")); err != nil {
		t.Fatal(err)
	}
	if err := push(ms[0], "d", "10.0.0.103"); api.AsError(err) == nil ||
		api.AsError(err).Code != api.CodeConflict {
		t.Errorf("it undoes what somebody else has pushed: %v", err)
	}
}
