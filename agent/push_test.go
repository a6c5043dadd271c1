package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/internal/local"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/internal/harness/poll"
	"quorate/internal/harness/testenv"
	"quorate/node"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// conf is a configuration for the directors d1 to d3; content makes one differ from the next.
func conf(vip string) map[string]string {
	return map[string]string{"k.conf": fmt.Sprintf(`vrrp_instance VI_1 {
    interface eth0
    virtual_router_id 51
    @d1 priority 110
    @d2 priority 100
    @d3 priority 90
    virtual_ipaddress {
        %s
    }
}
`, vip)}
}

func request(id, vip string) api.PushRequest {
	return api.PushRequest{ID: id, Author: "alice", Main: "k.conf", Files: conf(vip), Wait: time.Minute}
}

// immediate is request for a push that is not provisional, and so is not watched for seconds.
func immediate(id, vip string) api.PushRequest {
	r := request(id, vip)
	r.Watch = new(time.Duration(0))
	return r
}

// push pushes and returns the last event and all steps as lines.
func (m *member) push(t *testing.T, r api.PushRequest) (api.PushEvent, []string, error) {
	t.Helper()
	var steps []string
	last, err := m.Push(t.Context(), r, func(e api.PushEvent) {
		steps = append(steps, strings.TrimSpace(fmt.Sprintf("%s %s %t %s", e.Step, e.Node, e.OK, e.Detail)))
	})
	return last, steps, err
}

func wantCode(t *testing.T, err error, code api.Code, text string) {
	t.Helper()
	e := api.AsError(err)
	if e == nil || e.Code != code || !strings.Contains(e.Message, text) {
		t.Errorf("got %v, want %s: … %s", err, code, text)
	} else if e.Hint == "" {
		t.Errorf("%v: no hint", e)
	}
}

func TestPushReachesEveryDirector(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	last, steps, err := ms[1].push(t, request("a", "10.0.0.100"))
	if err != nil || last.Result != "active" || last.Generation != 1 {
		t.Fatalf("%+v %v\n%s", last, err, strings.Join(steps, "\n"))
	}
	for _, want := range []string{"render  true", "ask d1 true", "ask d2 true", "ask d3 true", "commit  true",
		"apply d1 true done", "apply d3 true done"} {
		if !strings.Contains(strings.Join(steps, "\n"), want) {
			t.Errorf("no %q in\n%s", want, strings.Join(steps, "\n"))
		}
	}
	for _, m := range ms {
		g, err := (&generations.Dir{Path: local.GenerationsDir(m.dir)}).Active()
		if err != nil || g.Number != 1 || !strings.HasSuffix(g.Author, " (says alice)") ||
			g.Files["k.conf"] != conf("10.0.0.100")["k.conf"] {
			t.Errorf("%s: on disk %+v %v", m.name, g, err)
		}
	}
	// The same again, from elsewhere and with another id, is no change.
	if last, _, err := ms[2].push(t, request("b", "10.0.0.100")); err != nil || last.Result != "unchanged" ||
		last.Generation != 1 {
		t.Errorf("%+v %v", last, err)
	}
	rev := st.rev()
	zero := request("c", "10.0.0.101")
	zero.IfRev = new(int64)
	_, _, err = ms[0].push(t, zero)
	wantCode(t, err, api.CodeConflict, "the push expects generation 0, but generation 1 is active")
	dry := request("d", "10.0.0.101")
	dry.DryRun = true
	if last, _, err := ms[0].push(t, dry); err != nil || last.Result != "checked" {
		t.Errorf("%+v %v", last, err)
	}
	if st.rev() != rev {
		t.Error("a refused or dry push changed the store")
	}
}

// A push whose answer is lost, at the store or on the way to the pusher, takes effect once.
func TestPushRetryFindsItsOwn(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	st, ms := testCluster(t, 2)
	st.set(func() { st.lossy = 1 })
	last, _, err := ms[0].push(t, request("a", "10.0.0.100"))
	if err != nil || last.Generation != 1 {
		t.Fatalf("%+v %v", last, err)
	}
	// The pusher did not see that and repeats, at another member, after someone else has pushed
	// too.
	if _, _, err := ms[0].push(t, request("x", "10.0.0.101")); err != nil {
		t.Fatal(err)
	}
	last, steps, err := ms[1].push(t, request("a", "10.0.0.100"))
	if err != nil || last.Generation != 1 || !strings.Contains(strings.Join(steps, "\n"), "earlier attempt") {
		t.Errorf("%+v %v\n%s", last, err, strings.Join(steps, "\n"))
	}
	if gens, err := ms[1].Generations(t.Context()); err != nil || len(gens) != 2 || !gens[0].Active ||
		gens[0].ID != "x" {
		t.Errorf("%+v %v", gens, err)
	}
}

func TestPushRefused(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 2)
	rev := st.rev()
	bad := request("a", "10.0.0.100")
	bad.Files = map[string]string{"k.conf": "vrrp_instance VI_1 {\n  bogus 1\n}\n"}
	_, _, err := ms[0].push(t, bad)
	wantCode(t, err, api.CodeInvalid, "is refused")
	e := api.AsError(err)
	if !slices.ContainsFunc(e.Diagnostics, func(d config.Diagnostic) bool {
		return d.Line == 2 && strings.Contains(d.Message, "bogus")
	}) {
		t.Errorf("diagnostics %+v", e.Diagnostics)
	}
	iface := request("b", "10.0.0.100")
	iface.Files = map[string]string{"k.conf": strings.Replace(conf("10.0.0.100")["k.conf"], "interface eth0",
		"interface eth7", 1)}
	_, steps, err := ms[0].push(t, iface)
	wantCode(t, err, api.CodeInvalid, "is refused")
	if !strings.Contains(strings.Join(steps, "\n"), "ask d2 false rejected: 1 error") {
		t.Errorf("steps\n%s", strings.Join(steps, "\n"))
	}
	script := request("c", "10.0.0.100")
	script.Strict = true
	script.Files = map[string]string{"k.conf": strings.Replace(conf("10.0.0.100")["k.conf"],
		"    virtual_ipaddress",
		"    notify /no/such/script\n    virtual_ipaddress", 1)}
	_, _, err = ms[0].push(t, script)
	wantCode(t, err, api.CodeInvalid, "is refused")
	for name, r := range map[string]api.PushRequest{
		"no id":      {Main: "k.conf", Files: conf("10.0.0.100")},
		"no main":    {ID: "a", Main: "other.conf", Files: conf("10.0.0.100")},
		"no content": {ID: "a"},
		"not UTF-8":  {ID: "a", Main: "k.conf", Files: map[string]string{"k.conf": "# caf\xe9\n"}},
	} {
		_, _, err := ms[0].push(t, r)
		if e := api.AsError(err); e == nil || e.Code != api.CodeUsage && e.Code != api.CodeInvalid {
			t.Errorf("%s: %v", name, err)
		}
		// Nor does the server rely on its clients.
		if err := ms[0].Call(t.Context(), "POST", "/api/v1/push", r, new(any)); name != "not UTF-8" &&
			(api.AsError(err) == nil || api.AsError(err).Code != api.CodeUsage) {
			t.Errorf("%s, sent all the same: %v", name, err)
		}
	}
	if st.rev() != rev {
		t.Error("a refused push changed the store")
	}
	st.set(func() { st.down = true })
	_, _, err = ms[0].push(t, request("d", "10.0.0.100"))
	wantCode(t, err, api.CodeNoQuorum, "nothing was changed: no quorum")
	if st.rev() != rev {
		t.Error("a push without quorum changed the store")
	}
}

// Members that are away do not hold a push up and get it when they are back.
func TestPushPastAnAbsentMember(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 3)
	ms[2].stop()
	last, steps, err := ms[0].push(t, request("a", "10.0.0.100"))
	if err != nil || last.Result != "active" {
		t.Fatalf("%+v %v", last, err)
	}
	if !strings.Contains(strings.Join(steps, "\n"),
		"ask d3 false does not answer; will receive the push when back online") {
		t.Errorf("steps\n%s", strings.Join(steps, "\n"))
	}
	back := startMember(t, st, ms[2].dir, nil)
	poll.Eventually(t, "d3 runs generation 1", func() error {
		n, err := back.Node(t.Context())
		if err != nil || n.Generation.Saved != 1 || len(n.Workers) != 2 || !n.Workers[0].Runs(1) ||
			!n.Workers[1].Runs(1) {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
}

// A director that cannot run what was committed, or says nothing, is named. The first generation
// stays all the same, a later one is taken back.
func TestPushThatDoesNotArrive(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	_, ms := testCluster(t, 2)
	ms[1].checker.set(func() { ms[1].checker.refuse = "ipvs: no memory" })
	last, _, err := ms[0].push(t, request("a", "10.0.0.100"))
	wantCode(t, err, api.CodeRollout,
		"generation 1 is committed, but cannot be run on d2: checker worker: ipvs: no memory")
	if last.Generation != 1 || !strings.Contains(api.AsError(err).Hint, "push a corrected file") {
		t.Errorf("%+v %v", last, err)
	}
	ms[1].checker.set(func() { ms[1].checker.refuse = "" })
	ms[1].vrrp.set(func() { ms[1].vrrp.deaf = true })
	r := request("b", "10.0.0.101")
	r.Wait = 4 * time.Second // the healthy workers must make it
	_, _, err = ms[0].push(t, r)
	wantCode(t, err, api.CodeRollout, "generation 2 was rolled back: d2: vrrp worker still applying it (waited 4s)")
	// The message was dropped, not the order: it is repeated.
	ms[1].vrrp.set(func() { ms[1].vrrp.deaf = false })
	poll.Eventually(t, "d2 runs generation 3", func() error {
		n, err := ms[1].Node(t.Context())
		if err != nil || !n.Workers[0].Runs(3) || !n.Workers[1].Runs(3) {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
}

// A store that cannot be opened costs the API its store, nothing else; it is opened once the cause
// is gone.
func TestStoreThatDoesNotOpen(t *testing.T) {
	t.Parallel()
	st := newMemStorage()
	dir := filepath.Join(t.TempDir(), "d1")
	if _, err := enroll.Init(enroll.InitOptions{Name: "d1", Address: freeAddress(t), StateDir: dir,
		Storage: st,
		Now:     time.Now()}); err != nil {
		t.Fatal(err)
	}
	gens := generations.Dir{Path: local.GenerationsDir(dir)}
	g := cluster.Generation{Number: 4, Main: "k.conf", Files: conf("10.0.0.100")}
	g.Hash = g.ComputeHash()
	if err := errors.Join(gens.Save(g), gens.SetActive(4)); err != nil {
		t.Fatal(err)
	}
	st.openErr = errors.New("write raft/wal: no space left on device")
	m := startMember(t, st, dir, nil)
	poll.Eventually(t, "d1 says why", func() error {
		n, err := m.Node(t.Context())
		if err != nil || !strings.Contains(n.StoreError, "no space left") || n.Generation.Saved != 4 ||
			!n.Workers[0].Runs(4) {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
	s, err := health.Of(t.Context(), m.Client)
	if err != nil || s.Verdict != health.Degraded || s.Quorum || s.Generation != 4 {
		t.Errorf("%+v %v", s, err)
	}
	if got, err := m.Generation(t.Context(), 0); err != nil || got.Number != 4 {
		t.Errorf("the configuration that runs cannot be read: %+v %v", got, err)
	}
	_, _, err = m.push(t, request("a", "10.0.0.101"))
	wantCode(t, err, api.CodeStore, "the store of d1 is not open: write raft/wal: no space left on device")
	// It opens, but is behind what this director ran: that stays.
	st.set(func() { st.openErr = nil })
	old := cluster.Generation{ID: "old", Main: "k.conf", Files: conf("10.0.0.99")}
	if err := old.Prepare(cluster.KV{}); err != nil {
		t.Fatal(err)
	}
	st.set(func() { st.m.Apply(cluster.PushTxn(cluster.KV{}, old)) })
	poll.Eventually(t, "the store is open", func() error {
		n, err := m.Node(t.Context())
		if err != nil || n.StoreError != "" || n.Generation.Committed != 1 {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
	if n, err := gens.ActiveNumber(); err != nil || n != 4 {
		t.Errorf("active on disk: %d %v", n, err)
	}
}

// Pushes that race, at different members, all take effect, one after the other.
func TestPushesRace(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 3)
	var wg sync.WaitGroup
	got := make([]api.PushEvent, 6)
	for i := range got {
		wg.Go(func() {
			r := request(fmt.Sprint("p", i), fmt.Sprintf("10.0.0.%d", 100+i))
			r.Wait = 5 * time.Minute
			last, _, err := ms[i%3].push(t, r)
			if err != nil {
				t.Error(err)
			}
			got[i] = last
		})
	}
	wg.Wait()
	gens, err := ms[0].Generations(t.Context())
	if err != nil || len(gens) != len(got) {
		t.Fatalf("%+v %v", gens, err)
	}
	for i, e := range got {
		if want := fmt.Sprint("p", i); gens[int64(len(gens))-e.Generation].ID != want {
			t.Errorf("%s was told %d, which is %s", want, e.Generation,
				gens[int64(len(gens))-e.Generation].ID)
		}
	}
}

// A store that fails while it is open is opened again, and meanwhile the status says why.
func TestStoreThatFails(t *testing.T) {
	t.Parallel()
	st, ms := testCluster(t, 1)
	var before int
	st.set(func() {
		before = st.opened
		st.failed, st.openErr = "wal: input/output error", errors.New("still: input/output error")
	})
	poll.Eventually(t, "d1 says why", func() error {
		n, err := ms[0].Node(t.Context())
		if err != nil || !strings.Contains(n.StoreError, "still: input/output error") {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
	st.set(func() { st.failed, st.openErr = "", nil })
	poll.Eventually(t, "the store is open again", func() error {
		n, err := ms[0].Node(t.Context())
		if err != nil || n.StoreError != "" {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.opened == before {
		t.Error("it was not opened again")
	}
}

// A director whose disk is full says so, keeps what it has and takes the generation over when there
// is room again.
func TestGenerationThatCannotBeSaved(t *testing.T) {
	t.Parallel()
	_, ms := testCluster(t, 1)
	block := local.GenerationsDir(ms[0].dir)
	poll.Eventually(t, "a file where the directory should be", func() error {
		return errors.Join(os.RemoveAll(block), os.WriteFile(block, nil, 0o600))
	})
	_, _, err := ms[0].push(t, request("a", "10.0.0.100"))
	wantCode(t, err, api.CodeRollout, "not a directory")
	if err := os.Remove(block); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "generation 1 saved", func() error {
		n, err := ms[0].Node(t.Context())
		if err != nil || n.Generation.Saved != 1 || n.Generation.Error != "" {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
}

// A push goes past a director that has no room for the file, which gets it when there is some. One
// that owns addresses refuses it before it is committed, unless told otherwise.
func TestPushPastAFullDisk(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	st, ms := testCluster(t, 2)
	rev, probe, block := st.rev(), filepath.Join(ms[1].dir, ".probe"), local.GenerationsDir(ms[1].dir)
	poll.Eventually(t, "nothing can be saved", func() error {
		// A directory with content makes the probe fail like a full disk.
		return errors.Join(os.MkdirAll(filepath.Join(probe, "x"), 0o700), os.RemoveAll(block),
			os.WriteFile(block, nil, 0o600))
	})
	is := func(state string) {
		t.Helper()
		ms[1].vrrp.set(func() {
			ms[1].vrrp.insts = []node.InstanceStatus{{Name: "VI_1", State: state,
				VIPs: []string{"10.0.0.100/32"}}}
			for _, p := range supervisor.SplitStatus(supervisor.Message{Worker: "vrrp", PID: 42},
				ms[1].vrrp.insts, nil, nil) {
				ms[1].vrrp.out <- p
			}
		})
		poll.Eventually(t, "d2 is "+state, func() error {
			n, err := ms[1].Node(t.Context())
			if err != nil || len(n.Instances) != 1 || n.Instances[0].State != state {
				return fmt.Errorf("%+v %w", n, err)
			}
			return nil
		})
	}
	is("MASTER")
	_, _, err := ms[0].push(t, request("a", "10.0.0.100"))
	wantCode(t, err, api.CodeStore, "cannot be saved on d2")
	if e := api.AsError(err); e != nil && !slices.ContainsFunc(e.Diagnostics, func(d config.Diagnostic) bool {
		return strings.HasPrefix(d.Message, "d2 cannot save a configuration: ") &&
			strings.HasPrefix(d.Hint, "the push is blocked because d2 owns VIPs") &&
			strings.Contains(d.Hint, "To fix the problem on d2: ")
	}) {
		t.Errorf("%v", e.Diagnostics)
	}
	if st.rev() != rev {
		t.Error("the store was changed")
	}
	is("BACKUP")
	for n, vip := range []string{"10.0.0.100", "10.0.0.101"} {
		last, steps, err := ms[0].push(t, request(fmt.Sprint("a", n), vip))
		if err != nil || last.Generation != int64(n+1) ||
			!strings.Contains(strings.Join(steps, "\n"), "will apply the push when its disk has free space") {
			t.Errorf("%+v %v\n%s", last, err, strings.Join(steps, "\n"))
		}
	}
	if err := errors.Join(os.RemoveAll(probe), os.Remove(block)); err != nil {
		t.Fatal(err)
	}
	poll.Eventually(t, "d2 has it", func() error {
		n, err := ms[1].Node(t.Context())
		if err != nil || n.Generation.Saved != 2 {
			return fmt.Errorf("%+v %w", n, err)
		}
		return nil
	})
}

// TestPushTakenBack: what gets worse by a push is named, the owner of the VIP never runs it, and
// all have the files of before again.
func TestPushTakenBack(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	st, ms := testCluster(t, 3)
	for i, m := range ms {
		state := map[bool]string{true: "MASTER", false: "BACKUP"}[i == 0]
		m.vrrp.set(func() {
			m.vrrp.insts = []node.InstanceStatus{{Name: "VI_1", State: state,
				VIPs: []string{"10.0.0.100/32"}}}
		})
	}
	if _, _, err := ms[1].push(t, request("a", "10.0.0.100")); err != nil {
		t.Fatal(err)
	}
	ms[2].vrrp.set(func() {
		ms[2].vrrp.insts = []node.InstanceStatus{{Name: "VI_1", State: "FAULT", Detail: "no link"}}
	})
	_, steps, err := ms[1].push(t, request("b", "10.0.0.101"))
	wantCode(t, err, api.CodeRollout, "generation 2 was rolled back: d3: VI_1 is in FAULT: no link")
	text := strings.Join(steps, "\n")
	if !strings.Contains(text, "worse  false d3: VI_1 is in FAULT: no link") ||
		strings.Count(text, "apply d1") != 1 || strings.Count(text, "apply d2") != 2 { // the owner runs generation 3 only
		t.Errorf("steps\n%s", text)
	}
	for _, m := range ms {
		g, err := (&generations.Dir{Path: local.GenerationsDir(m.dir)}).Active()
		if err != nil || g.Number != 3 || g.Files["k.conf"] != conf("10.0.0.100")["k.conf"] ||
			g.Author != "clusterd@d2" {
			t.Errorf("%s runs %+v %v", m.name, g, err)
		}
	}
	// Who repairs the file pushes it as before.
	if last, _, err := ms[1].push(t, request("c", "10.0.0.102")); err != nil || last.Generation != 4 {
		t.Errorf("%+v %v", last, err)
	}
	// A generation that nobody confirms is rolled back automatically.
	r := request("d", "10.0.0.103")
	r.Confirm = 2 * time.Second
	if last, _, err := ms[1].push(t, r); err != nil || last.Generation != 5 {
		t.Errorf("%+v %v", last, err)
	}
	poll.Eventually(t, "all run generation 6", func() error {
		for _, m := range ms {
			if n, err := m.Node(t.Context()); err != nil || n.Generation.Saved != 6 || !n.Workers[0].Runs(6) {
				return fmt.Errorf("%+v %w", n.Generation, err)
			}
		}
		return nil
	})
	// While a generation waits for confirmation, other pushes are refused.
	r = request("f", "10.0.0.105")
	r.Confirm = 10 * time.Minute
	if _, _, err := ms[1].push(t, r); err != nil {
		t.Fatal(err)
	}
	_, _, err = ms[0].push(t, request("e", "10.0.0.104"))
	wantCode(t, err, api.CodeConflict, "generation 7 is still provisional")
	if c, err := ms[0].Confirm(t.Context(), 0); err != nil || c.Generation != 7 {
		t.Errorf("%+v %v", c, err)
	}
	kv, _ := st.get(cluster.KeyActive)
	if on, err := cluster.DecodeActive(kv.Value); err != nil || on.Number != 7 || on.Trial != nil {
		t.Errorf("active is %s", kv.Value)
	}
	_, err = ms[0].Confirm(t.Context(), 0)
	wantCode(t, err, api.CodeNotFound, "no push is waiting")
}
