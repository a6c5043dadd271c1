package clustertest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"quorate/cluster"
	"quorate/internal/harness/testenv"
)

func grant(t *testing.T, s cluster.Store, ttl time.Duration) cluster.LeaseID {
	t.Helper()
	id, err := s.Grant(ctx(t), ttl)
	if err != nil || id == 0 {
		t.Fatalf("Grant = %d, %v", id, err)
	}
	return id
}

func leased(k string, id cluster.LeaseID) cluster.Op {
	return cluster.Op{Key: k, Value: []byte("x"), Lease: id}
}

// leaseEnds: a lease lasts while it is kept alive, and its keys go with it in one revision.
func leaseEnds(t *testing.T, s cluster.Store, p string) {
	testenv.Slow(t)
	const ttl = 2 * time.Second
	id, other := grant(t, s, ttl), grant(t, s, time.Hour)
	do(t, s, puts(leased(p+"a", id), leased(p+"b", id), leased(p+"moved", id), leased(p+"other", other)))
	do(t, s, puts(put(p+"stays", "x")))
	if kv := get(t, s, p+"a"); kv.Lease != id {
		t.Errorf("written with lease %d: %+v", id, kv)
	}
	r := do(t, s, puts(put(p+"moved", "x")))
	w := s.Watch(p, r.Rev+1)
	defer w.Close()
	var kept time.Time
	for began := time.Now(); time.Since(began) < ttl+ttl/2; time.Sleep(ttl / 4) {
		kept = time.Now()
		if err := s.KeepAlive(ctx(t), id); err != nil {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
	}
	evs, err := w.Next(ctx(t))
	if err != nil || len(evs) != 2 || !evs[0].Deleted || !evs[1].Deleted || evs[0].ModRev != evs[1].ModRev {
		t.Errorf("events of the end: %+v, %v", evs, err)
	}
	if lasted := time.Since(kept); lasted < ttl {
		t.Errorf("a lease of %v ended after %v", ttl, lasted)
	}
	kvs, _, err := s.Range(ctx(t), p)
	if want := []string{p + "moved", p + "other", p + "stays"}; err != nil || !slices.Equal(keys(kvs), want) {
		t.Errorf("after the end: %v, %v, want %v", keys(kvs), err, want)
	}
	gone(t, s, p, id)
	if _, err := s.Grant(ctx(t), 0); err == nil {
		t.Error("a lease for no time was granted")
	}
}

// gone: nothing can be done with a lease that has ended.
func gone(t *testing.T, s cluster.Store, p string, id cluster.LeaseID) {
	t.Helper()
	_, err := s.Txn(ctx(t), puts(put(p+"with", "x"), leased(p+"late", id)))
	for _, err := range []error{err, s.KeepAlive(ctx(t), id)} {
		if !errors.Is(err, cluster.ErrLeaseNotFound) {
			t.Errorf("with a lease that has ended: %v", err)
		}
	}
	if _, err := s.Get(ctx(t), p+"with"); !errors.Is(err, cluster.ErrNotFound) {
		t.Errorf("the refused transaction wrote: %v", err)
	}
	never := puts(leased(p+"late", id))
	never.If = []cluster.Compare{{Key: p + "none", ModRev: 1 << 40}}
	if r := do(t, s, never); r.Succeeded {
		t.Error("the compare does not hold")
	}
}
