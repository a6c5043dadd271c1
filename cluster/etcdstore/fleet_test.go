package etcdstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/cluster/etcdstore/etcdtest"
	"quorate/internal/harness/poll"
)

// fleet is many clusters of three directors on one etcd of three members, all on this machine.
type fleet struct {
	b    *testing.B
	etcd *etcdtest.Cluster
	labs []*lab
}

// BenchmarkFleet says what a fleet costs an etcd while nothing happens, how long a push takes until
// all directors have it, how many writes all clusters together get done, and when all directors are
// served again after the whole etcd was down.
func BenchmarkFleet(b *testing.B) {
	for _, clusters := range []int{1, 100, 300, 1000} {
		b.Run(fmt.Sprintf("clusters=%d", clusters), func(b *testing.B) {
			f := &fleet{b: b, etcd: etcdtest.Start(b, etcdtest.Config{Members: 3, Sync: true,
				Election: 5 * time.Second}), labs: make([]*lab, clusters)}
			f.create()
			if b.Failed() { // too many for this machine
				return
			}
			f.idle()
			f.push()
			f.write()
			f.restart()
			f.each(clusters, func(i int) {
				for _, m := range f.labs[i].members {
					_ = m.store.Close()
				}
			})
		})
	}
}

// report also prints a figure at once: who ends a run that takes too long has what it found.
func (f *fleet) report(n float64, unit string) {
	f.b.ReportMetric(n, unit)
	fmt.Fprintf(os.Stderr, "%d clusters: %.4g %s\n", len(f.labs), n, unit)
}

// create makes the clusters at once, whose directors have not joined one after the other.
func (f *fleet) create() {
	a := (&lab{t: f.b, etcd: f.etcd}).access()
	if err := a.Prepare(f.b.Context()); err != nil {
		f.b.Fatal(err)
	}
	copies, err := os.MkdirTemp("/dev/shm", "fleet") // directors do not share a disk with each other
	if err != nil {
		f.b.Fatal(err)
	}
	f.b.Cleanup(func() { _ = os.RemoveAll(copies) })
	began := time.Now()
	f.each(64, func(i int) {
		if f.b.Failed() {
			return
		}
		// as in production
		l := &lab{t: f.b, etcd: f.etcd, cfg: func(c *Config) { c.LeaderTTL, c.Poll = 0, 0 }}
		f.labs[i] = l
		own, roster := a, cluster.Roster{Cluster: 1}
		own.Prefix = fmt.Sprintf("/fleet/%d/", i)
		for range 3 {
			m := l.member()
			m.dir = filepath.Join(copies, fmt.Sprint(i), m.self.Name)
			roster.Put(m.self)
		}
		var err error
		poll.Eventually(l.t, "it is made", func() error {
			err = Create(f.b.Context(), l.members[0].dir, l.members[0].self, &own, roster,
				cluster.NewKeyspace(cluster.HistoryLimit{}, nil))
			return err
		})
		for _, m := range l.members[1:] {
			err = errors.Join(err, Join(m.dir, m.self, own))
		}
		if err != nil {
			f.b.Error(err)
			return
		}
		for _, m := range l.members {
			m.start()
			poll.Eventually(l.t, "it has the state", func() error { return m.store.Barrier(ctxT(f.b)) })
		}
	})
	f.report(time.Since(began).Seconds(), "setup-s")
}

// each does something for all clusters, for so many at once.
func (f *fleet) each(atOnce int, do func(i int)) {
	var wg sync.WaitGroup
	turn := make(chan struct{}, atOnce)
	for i := range f.labs {
		turn <- struct{}{}
		wg.Go(func() {
			defer func() { <-turn }()
			do(i)
		})
	}
	wg.Wait()
}

func (f *fleet) idle() {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	f.report(float64(m.HeapInuse+m.StackInuse)/float64(3*len(f.labs))/1024, "KiB/director")
	const measured = 10 * time.Second
	time.Sleep(measured) // until those who led for a moment have settled
	cpu, _ := f.etcd.Usage()
	time.Sleep(measured)
	now, memory := f.etcd.Usage()
	f.report(float64((now-cpu).Milliseconds())/measured.Seconds(), "etcd-idle-ms/s")
	f.report(float64(memory>>20), "etcd-MB")
}

// took reports the median and the 99th of 100.
func (f *fleet) took(what string, all []time.Duration) {
	if slices.Sort(all); len(all) > 0 {
		f.report(float64(all[len(all)/2].Microseconds())/1000, what+"-p50-ms")
		f.report(float64(all[len(all)*99/100].Microseconds())/1000, what+"-p99-ms")
	}
}

// push has one cluster after the other push a file of 20 kB.
func (f *fleet) push() {
	var took []time.Duration
	text := strings.Repeat("x", 20_000)
	for _, l := range f.labs[:min(50, len(f.labs))] {
		began := time.Now()
		g := cluster.Generation{ID: "g", Author: "a", Main: "k.conf",
			Files: map[string]string{"k.conf": text}}
		if err := g.Prepare(cluster.KV{}); err != nil {
			f.b.Fatal(err)
		}
		var watches []cluster.Watcher
		for _, m := range l.members {
			watches = append(watches, m.store.Watch(cluster.KeyActive, 0))
		}
		_, err := l.members[0].store.Txn(f.b.Context(), cluster.PushTxn(cluster.KV{}, g))
		for _, w := range watches {
			if err == nil {
				_, err = w.Next(ctxT(f.b))
			}
			w.Close()
		}
		if err != nil {
			f.b.Error(err)
			return
		}
		took = append(took, time.Since(began))
	}
	f.took("push", took)
}

// write has all clusters write as fast as they can.
func (f *fleet) write() {
	const lasting = 10 * time.Second
	value, end := strings.Repeat("x", 256), time.Now().Add(lasting)
	var failed atomic.Int64
	var mu sync.Mutex
	var took []time.Duration
	f.each(len(f.labs), func(i int) {
		w := f.labs[i].members[2].store.Watch("/k", 0)
		defer w.Close()
		for time.Now().Before(end) {
			began := time.Now()
			_, err := f.labs[i].members[0].store.Txn(f.b.Context(), write("/k", value))
			if err == nil {
				_, err = w.Next(ctxT(f.b))
			}
			if err != nil {
				failed.Add(1)
				time.Sleep(time.Second) // as who tries again would
				continue
			}
			mu.Lock()
			took = append(took, time.Since(began))
			mu.Unlock()
		}
	})
	f.report(float64(len(took))/lasting.Seconds(), "writes/s")
	f.report(float64(failed.Load()), "failed")
	f.took("write", took)
}

// restart kills the whole etcd for some seconds.
func (f *fleet) restart() {
	for i := range f.etcd.Endpoints {
		f.etcd.Kill(i)
	}
	time.Sleep(5 * time.Second)
	for i := range f.etcd.Endpoints {
		f.etcd.Restart(i)
	}
	began := time.Now()
	var mu sync.Mutex
	var took []time.Duration
	f.each(len(f.labs), func(i int) {
		for _, m := range f.labs[i].members {
			for !m.store.Status().HasQuorum && time.Since(began) < 2*time.Minute {
				time.Sleep(100 * time.Millisecond)
			}
			mu.Lock()
			took = append(took, time.Since(began))
			mu.Unlock()
		}
	})
	f.took("back", took)
}
