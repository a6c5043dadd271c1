package flows

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/cluster/etcdstore"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/cluster/flows"
	"quorate/internal/harness/testenv"
)

// etcdLogs opens the stores of three directors in an etcd, and their logs.
func etcdLogs(t testing.TB, etcd *etcdtest.Cluster) (stores []*etcdstore.Store, logs []Log) {
	a := etcdstore.Access{Endpoints: etcd.Endpoints, Prefix: "/quorate/"}
	if err := a.Prepare(t.Context()); err != nil {
		t.Fatal(err)
	}
	var all cluster.Roster
	keys := make([]ed25519.PrivateKey, 3)
	for n := range keys {
		pub, key, _ := ed25519.GenerateKey(nil)
		keys[n] = key
		all.Put(cluster.Member{ID: uint64(n) + 1, Name: fmt.Sprintf("d%d", n+1),
			Address: fmt.Sprintf("192.0.2.%d:8377", n+1), Key: cluster.Key(pub)})
	}
	for n, m := range all.Members {
		dir := t.TempDir()
		if err := etcdstore.Create(t.Context(), dir, m, &a, all,
			cluster.NewKeyspace(cluster.HistoryLimit{}, nil)); err != nil {
			t.Fatal(err)
		}
		st, err := etcdstore.Open(etcdstore.Config{Dir: dir, Self: m, Key: keys[n]})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = st.Close() })
		stores, logs = append(stores, st), append(logs, openLog(t, st, ""))
	}
	return stores, logs
}

func openLog(t testing.TB, st *etcdstore.Store, templates string) Log {
	t.Helper()
	log, err := openEtcd(st, templates, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return log
}

func join(t testing.TB, logs ...Log) {
	t.Helper()
	late := time.After(time.Minute)
	for _, l := range logs {
		for !l.Joined() {
			select {
			case <-l.View(func(*flows.Table) {}):
			case <-late:
				t.Fatal("a director does not join")
			}
		}
	}
}

// teller is a director whose kernel tells of connections.
type teller struct {
	log   Log
	relay *flows.Relay
	began time.Time
	mu    sync.Mutex
	heard []flows.Event
	wake  chan struct{}
}

func tell(log Log, name string) *teller {
	return &teller{log: log, relay: flows.NewRelay(name), began: time.Now().Add(-time.Second),
		heard: []flows.Event{flows.Joined{}}, wake: make(chan struct{}, 1)}
}

func (d *teller) hear(ev flows.Event) {
	d.mu.Lock()
	d.heard = append(d.heard, ev)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

func (d *teller) run(ctx context.Context) {
	for ctx.Err() == nil {
		d.mu.Lock()
		events := append(d.heard, flows.Tick{})
		d.heard = nil
		d.mu.Unlock()
		var todo []flows.Action
		pause := time.Hour
		d.log.View(func(t *flows.Table) {
			for _, ev := range events {
				d.relay.Step(time.Since(d.began), t, ev)
			}
			todo = d.relay.Ready()
			if at, waits := d.relay.Deadline(); waits {
				pause = max(0, at-time.Since(d.began))
			}
		})
		for _, a := range todo {
			if p, ok := a.(flows.Propose); ok {
				d.log.Propose(p.Entry, func(result any, err error) {
					d.hear(flows.Answered{ID: p.ID, Result: result, Err: err})
				})
			}
		}
		select {
		case <-ctx.Done():
		case <-d.wake:
		case <-time.After(pause):
		}
	}
}

func size(l Log) (n int, changed <-chan struct{}) {
	changed = l.View(func(t *flows.Table) { n = t.Len() })
	return n, changed
}

// wait returns once a director has so many connections.
func wait(t testing.TB, l Log, want int) {
	t.Helper()
	late := time.After(time.Minute)
	for {
		n, changed := size(l)
		if n >= want {
			return
		}
		select {
		case <-changed:
		case <-late:
			t.Fatalf("%d of %d connections have arrived", n, want)
		}
	}
}

// TestEtcd: who comes late has the same table as the others.
func TestEtcd(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	stores, logs := etcdLogs(t, etcdtest.Start(t, etcdtest.Config{}))
	join(t, logs...)
	d := tell(logs[0], "d1")
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { d.run(ctx) })
	defer wg.Wait()
	defer cancel()
	const n = 20_000
	d.hear(flows.Heard{Entries: entries(0, n), Count: n})
	wait(t, logs[1], n)
	if err := logs[2].Close(); err != nil {
		t.Fatal(err)
	}
	logs[2] = openLog(t, stores[2], "")
	join(t, logs[2])
	wait(t, logs[2], n)
	wait(t, logs[0], n) // the proposer may apply its entries last
	var digests []uint64
	for _, l := range logs {
		l.View(func(t *flows.Table) { digests = append(digests, t.VIP(netip.Addr{}).Digest) })
	}
	if digests[0] == 0 || digests[0] != digests[1] || digests[0] != digests[2] {
		t.Errorf("digests %x", digests)
	}
}

// TestPlace: where the store has moved, the connections are too.
func TestPlace(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	stores, logs := etcdLogs(t, etcdtest.Start(t, etcdtest.Config{}))
	join(t, logs...)
	var now atomic.Pointer[cluster.Store]
	p := OpenPlace(GroupConfig{Self: "d1", Store: func() cluster.Store {
		if st := now.Load(); st != nil {
			return *st
		}
		return nil
	}})
	defer func() { _ = p.Close() }()
	done := make(chan error)
	p.Propose(nil, func(_ any, err error) { done <- err })
	if err := <-done; !errors.Is(err, cluster.ErrNoQuorum) {
		t.Errorf("there is no log yet, and the answer is %v", err)
	}
	var raft cluster.Store = newLab(t)
	for _, st := range []cluster.Store{raft, stores[0], raft} {
		changed := p.View(func(*flows.Table) {})
		now.Store(&st)
		for {
			log, _ := p.current()
			if _, etcd := log.(*inEtcd); log != nil && etcd == (st != raft) {
				break
			}
			<-changed // whoever waits for a change is told of this one
			changed = p.View(func(*flows.Table) {})
		}
		if st != raft {
			join(t, p)
		}
	}
}

// BenchmarkLog says how long a new connection takes until another director has it, how many a
// second get through, and how many a second who comes late gets: in a raft group, and in an etcd.
func BenchmarkLog(b *testing.B) {
	b.Run("raft", func(b *testing.B) {
		l := newLab(b, "d1", "d2", "d3")
		l.whole(0)
		none := func() time.Duration { return 0 }
		measure(b, none, []Log{l.groups["d1"], l.groups["d2"], l.groups["d3"]}, func() Log {
			l.stop("d3")
			return l.start("d3")
		})
	})
	b.Run("etcd", func(b *testing.B) {
		etcd := etcdtest.Start(b, etcdtest.Config{Members: 3, Sync: true})
		stores, logs := etcdLogs(b, etcd)
		join(b, logs...)
		usage := func() time.Duration { cpu, _ := etcd.Usage(); return cpu }
		measure(b, usage, logs, func() Log {
			_ = logs[2].Close()
			return openLog(b, stores[2], "")
		})
	})
}

// measure is given what the processor time of an etcd is.
func measure(b *testing.B, usage func() time.Duration, logs []Log, again func() Log) {
	d := tell(logs[0], "d1")
	ctx, cancel := context.WithCancel(b.Context())
	var wg sync.WaitGroup
	wg.Go(func() { d.run(ctx) })
	defer wg.Wait()
	defer cancel()
	cost := func(what string) (report func()) {
		began, before := time.Now(), usage()
		return func() {
			if now := usage(); now > 0 {
				b.ReportMetric(float64((now-before).Milliseconds())/time.Since(began).Seconds(),
					what+"-etcd-ms/s")
			}
		}
	}
	var took []time.Duration
	sent := 0
	report := cost("few")
	for range 100 {
		began := time.Now()
		d.hear(flows.Heard{Entries: entries(sent, 1), Count: 1})
		sent++
		wait(b, logs[1], sent)
		took = append(took, time.Since(began))
		time.Sleep(100 * time.Millisecond)
	}
	report()
	slices.Sort(took)
	b.ReportMetric(float64(took[50].Microseconds())/1000, "p50-ms")
	b.ReportMetric(float64(took[90].Microseconds())/1000, "p90-ms")
	report = cost("many")
	began, before := time.Now(), sent
	for range 200 {
		d.hear(flows.Heard{Entries: entries(sent, 500), Count: 500})
		sent += 500
	}
	wait(b, logs[1], sent)
	b.ReportMetric(float64(sent-before)/time.Since(began).Seconds(), "conns/s")
	report()
	report = cost("idle")
	time.Sleep(10 * time.Second)
	report()
	began = time.Now()
	wait(b, again(), sent)
	b.ReportMetric(float64(sent)/time.Since(began).Seconds(), "joiner-conns/s")
}
