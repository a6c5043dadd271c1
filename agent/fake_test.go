package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorate/agent/enroll"
	"quorate/agent/identity"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/harness/poll"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// memStorage is a Storage whose replicas share one machine in memory: a cluster with perfect
// consensus, and a switch to lose it.
type memStorage struct {
	mu      sync.Mutex
	m       *cluster.Machine
	members []cluster.Member
	changed chan struct{} // closed and replaced on every change
	down    bool          // no quorum
	openErr error
	failed  string // why every open store has failed
	opened  int
	told    []func(raftstore.Roster) // storage.Config.Roster of every open store
	removed []uint64
	lossy   int              // so many transactions are applied without their callers learning of it
	behind  *cluster.Machine // what LocalRange knows until the next linearizable read; nil: everything
}

func newMemStorage() *memStorage {
	return &memStorage{m: cluster.NewMachine(), changed: make(chan struct{})}
}

func (s *memStorage) notify() { close(s.changed); s.changed = make(chan struct{}) }

func (s *memStorage) Bootstrap(dir string, self cluster.Member, initial []cluster.Op) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.m.Apply(cluster.Txn{Then: initial})
	s.members = []cluster.Member{self}
	return os.MkdirAll(dir, 0o700)
}

func (s *memStorage) InitMember(dir string, _ cluster.Member) error { return os.MkdirAll(dir, 0o700) }

func (s *memStorage) Recover(string, cluster.Member) (string, error) {
	return "", errors.New("not with this store")
}

func (s *memStorage) Open(c storage.Config) (storage.Store, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.openErr != nil {
		return nil, s.openErr
	}
	if _, err := os.Stat(c.Dir); err != nil {
		return nil, err
	}
	s.opened++
	s.told = append(s.told, c.Roster)
	c.Roster(s.roster())
	return &memReplica{s: s, self: c.Self}, nil
}

func (s *memStorage) roster() raftstore.Roster {
	return raftstore.Roster{Members: slices.Clone(s.members), Removed: slices.Clone(s.removed)}
}

// list returns the members. Tests must not read the field: a reply over a socket does not order memory accesses.
func (s *memStorage) list() []cluster.Member {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.members)
}

// rev returns the store's revision, under the lock for the same reason as list.
func (s *memStorage) rev() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.Rev()
}

// get returns a key, under the lock for the same reason as list.
func (s *memStorage) get(key string) (cluster.KV, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.m.Get(key)
}

// set changes something and tells every open store's owner who the members are.
func (s *memStorage) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	s.notify()
	for _, tell := range s.told {
		tell(s.roster())
	}
}

type memReplica struct {
	cluster.Store // what is not called here
	s             *memStorage
	self          cluster.Member
}

func (r *memReplica) Get(_ context.Context, key string) (cluster.KV, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.s.down {
		return cluster.KV{}, cluster.ErrNoQuorum
	}
	r.s.behind = nil
	kv, ok := r.s.m.Get(key)
	if !ok {
		return kv, fmt.Errorf("%s: %w", key, cluster.ErrNotFound)
	}
	return kv, nil
}

func (r *memReplica) Range(_ context.Context, prefix string) ([]cluster.KV, int64, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.s.down {
		return nil, 0, cluster.ErrNoQuorum
	}
	r.s.behind = nil
	return r.s.m.Range(prefix), r.s.m.Rev(), nil
}

func (r *memReplica) LocalRange(prefix string) ([]cluster.KV, int64) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.s.behind != nil {
		return r.s.behind.Range(prefix), r.s.behind.Rev()
	}
	return r.s.m.Range(prefix), r.s.m.Rev()
}

func (r *memReplica) Txn(_ context.Context, t cluster.Txn) (cluster.TxnResult, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	if r.s.down {
		return cluster.TxnResult{}, cluster.ErrNoQuorum
	}
	res := r.s.m.Apply(t)
	r.s.notify()
	if r.s.lossy > 0 {
		r.s.lossy--
		return cluster.TxnResult{}, cluster.ErrTimeout
	}
	return res, nil
}

func (r *memReplica) Watch(prefix string, rev int64) cluster.Watcher {
	return &memWatcher{r.s, prefix, rev}
}

type memWatcher struct {
	s      *memStorage
	prefix string
	rev    int64
}

func (w *memWatcher) Next(ctx context.Context) ([]cluster.Event, error) {
	for {
		w.s.mu.Lock()
		evs, next, err := w.s.m.Since(w.prefix, w.rev)
		changed := w.s.changed
		w.s.mu.Unlock()
		w.rev = next
		if err != nil || evs != nil {
			return evs, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-changed:
		}
	}
}

func (w *memWatcher) Close() {}

func (r *memReplica) Status() cluster.Status {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	st := cluster.Status{Self: r.self, Members: slices.Clone(r.s.members), Term: 3, HasQuorum: !r.s.down,
		Rev: r.s.m.Rev(), Failed: r.s.failed}
	st.Removed = !slices.ContainsFunc(st.Members, func(m cluster.Member) bool { return m.ID == r.self.ID })
	slices.SortFunc(st.Members, func(a, b cluster.Member) int { return strings.Compare(a.Name, b.Name) })
	if st.HasQuorum && len(r.s.members) > 0 {
		st.Leader = r.s.members[0].ID
	}
	return st
}

func (r *memReplica) HandleConn(c net.Conn) { _ = c.Close() }

func (r *memReplica) AddMember(_ context.Context, m cluster.Member) error {
	r.s.set(func() { r.s.members = append(r.s.members, m) })
	return nil
}

func (r *memReplica) MayRemove(context.Context, uint64) error { return nil }

func (r *memReplica) RemoveMember(_ context.Context, id uint64) error {
	if id == r.self.ID { // the next one leads
		r.s.set(func() { r.s.members = append(r.s.members[1:], r.s.members[0]) })
		return cluster.ErrNotLeader
	}
	r.s.set(func() {
		r.s.members = slices.DeleteFunc(r.s.members, func(m cluster.Member) bool { return m.ID == id })
		r.s.removed = append(r.s.removed, id)
		slices.Sort(r.s.removed)
	})
	return nil
}

func (r *memReplica) LastHeard(uint64) time.Time { return time.Time{} }

func (r *memReplica) Close() error { return nil }

// fakeWorker runs whatever it is told to, unless refuse says why not, and reports instances.
type fakeWorker struct {
	name string
	out  chan supervisor.Message

	mu     sync.Mutex
	refuse string
	deaf   bool
	insts  []node.InstanceStatus
	got    []int64
	state  map[string]supervisor.Message // by member and topic; what came last
	// testify is what it hears, and testimony what others have said of that.
	testify   func([]node.PeerQuery) []node.PeerReply
	testimony []node.PeerReply
}

func newFakeWorker(name string) *fakeWorker {
	return &fakeWorker{name: name, out: make(chan supervisor.Message, 100)}
}

func (w *fakeWorker) Recv(ctx context.Context) (supervisor.Message, error) {
	for {
		select {
		case <-ctx.Done():
			return supervisor.Message{}, ctx.Err()
		case m := <-w.out:
			return m, nil
		case <-time.After(5 * time.Second):
			// Like a real worker, an idle one must not count as dead in a long test.
			deaf := false
			if w.set(func() { deaf = w.deaf }); !deaf {
				return supervisor.Message{Kind: "idle", Worker: w.name}, nil
			}
		}
	}
}

func (w *fakeWorker) Send(m supervisor.Message) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.deaf {
		return supervisor.ErrFull
	}
	if m.Kind == supervisor.KindState || m.Kind == supervisor.KindMembers {
		if w.state == nil {
			w.state = map[string]supervisor.Message{}
		}
		w.state[m.Member+" "+m.Topic] = m
		return nil
	}
	if m.Question != nil && m.Question.Witness != nil {
		w.out <- supervisor.Message{Kind: supervisor.KindAnswer, Worker: w.name, ID: m.Question.ID, Part: 1,
			Last: true, Data: cluster.JSON(w.testify(m.Question.Witness))}
		return nil
	}
	// Without an answer, the server waits and then collects the debug data of this host.
	if q := m.Question; q != nil && (q.Evidence > 0 || q.Stacks || q.Examine) {
		w.out <- supervisor.Message{Kind: supervisor.KindAnswer, Worker: w.name, ID: q.ID, Part: 1, Last: true,
			Data: []byte("null")}
		return nil
	}
	if m.Kind == supervisor.KindWitness {
		w.testimony = append(w.testimony, m.Testimony...)
		return nil
	}
	w.got = append(w.got, m.Generation)
	if m.Kind != supervisor.KindApply {
		return nil
	}
	if w.refuse != "" {
		w.out <- supervisor.Message{Kind: supervisor.KindApplied, Worker: w.name, Generation: m.Generation,
			Error: w.refuse}
		return nil
	}
	w.out <- supervisor.Message{Kind: supervisor.KindApplied, Worker: w.name, Generation: m.Generation}
	for _, p := range supervisor.SplitStatus(supervisor.Message{Worker: w.name, PID: 42,
		Generation: m.Generation},
		w.insts, nil, nil) {
		w.out <- p
	}
	return nil
}

func (w *fakeWorker) set(f func()) { w.mu.Lock(); defer w.mu.Unlock(); f() }

// member is one running server of a test.
type member struct {
	*api.Client
	name, dir, addr string
	vrrp, checker   *fakeWorker
	damaged         bool // its store will not open
	stop            func()
	server          *Server
}

// run starts the member's server, which ends with the test at the latest.
func (m *member) run(t testing.TB, cfg Config) {
	built := make(chan *Server, 1)
	cfg.built = func(s *Server) {
		// A stopped member refuses connections, so this only keeps a starved one from counting as down.
		s.fleet.Timeout = 10 * time.Second
		built <- s
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- Run(ctx, cfg) }()
	select {
	case m.server = <-built:
	case err := <-done:
		cancel()
		t.Fatalf("%s: %v", m.name, err)
	}
	m.Client = api.NewClient(filepath.Join(cfg.RunDir, "ctl.sock"))
	m.stop = sync.OnceFunc(func() {
		cancel()
		m.Close()
		if err := <-done; err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
	})
	t.Cleanup(m.stop)
}

// addresses counts what freeAddress has given out.
var addresses atomic.Uint32

// freeAddress is an address that nobody listens on. Each has an IP address of its own, since a port
// of 127.0.0.1 found free may be taken by some connection before it is listened on.
func freeAddress(t testing.TB) string {
	t.Helper()
	pid, n := os.Getpid(), addresses.Add(1)
	return fmt.Sprintf("127.%d.%d.%d:%d", 1+pid%250, pid/250%250, 1+n%250, 8470+n/250)
}

// startMember runs a server on a state directory; it ends with the test at the latest.
func startMember(t *testing.T, st storage.Maker, dir string, tune func(*Config, *member)) *member {
	t.Helper()
	id, err := identity.LoadIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	m := &member{name: id.Name, dir: dir, addr: id.Address, vrrp: newFakeWorker("vrrp"),
		checker: newFakeWorker("checker")}
	cfg := Config{StateDir: dir, RunDir: shortDir(t), Version: "test", VRRP: m.vrrp, Checker: m.checker,
		Storage: st,
		Interfaces: func(string) (map[string][]netip.Prefix, error) {
			return map[string][]netip.Prefix{"eth0": {netip.MustParsePrefix("10.0.0.11/0")}, "lo": nil}, nil
		}}
	if tune != nil {
		tune(&cfg, m)
	}
	m.run(t, cfg)
	poll.Eventually(t, m.name+" answers", func() error {
		n, err := m.Node(t.Context())
		if ms, ok := st.(*memStorage); err == nil && n.StoreError != "" && !m.damaged &&
			(!ok || ms.openErr == nil) {
			return errors.New(n.StoreError)
		}
		return err
	})
	return m
}

// shortDir is a temporary directory whose path leaves room for a socket's (108 bytes).
func shortDir(t testing.TB) string {
	t.Helper()
	d, err := os.MkdirTemp("", "q")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(d) })
	return d
}

// waitLimit bounds a wait for something that must happen. It is far above the product's timers.
const waitLimit = 90 * time.Second

// testCluster makes a cluster of members d1, d2, … that share one memStorage.
func testCluster(t *testing.T, n int) (*memStorage, []*member) {
	t.Helper()
	st := newMemStorage()
	var ms []*member
	dir := filepath.Join(t.TempDir(), "d1")
	res, err := enroll.Init(enroll.InitOptions{Cluster: "lab", Name: "d1", Address: freeAddress(t),
		StateDir: dir,
		Storage:  st,
		Uses:     n, Now: time.Now()})
	if err != nil {
		t.Fatal(err)
	}
	ms = append(ms, startMember(t, st, dir, nil))
	// After this write, the store changes only at the test's request.
	poll.Eventually(t, "the leader creates the advert keys", func() error {
		return second((&memReplica{s: st}).Get(t.Context(), cluster.KeyAdvertKeys))
	})
	for i := 2; i <= n; i++ {
		dir := filepath.Join(t.TempDir(), fmt.Sprint("d", i))
		o := enroll.JoinOptions{Token: res.Token, Name: fmt.Sprint("d", i), Address: freeAddress(t),
			StateDir: dir,
			Storage:  st, Now: time.Now}
		if _, err := enroll.Join(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		ms = append(ms, startMember(t, st, dir, nil))
	}
	return st, ms
}

// syncText collects a log.
type syncText struct {
	mu sync.Mutex
	b  strings.Builder
}

func (s *syncText) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(b)
}

func (s *syncText) String() string { s.mu.Lock(); defer s.mu.Unlock(); return s.b.String() }
