package view

import (
	"context"
	"fmt"

	"quorate/cluster"
)

// Keys are those that a member holds.
type Keys struct {
	look    func(read func(*cluster.Machine)) (changed <-chan struct{})
	barrier func(context.Context) error
	done    <-chan struct{}
	why     func() error
}

// Of returns the view of a store. look calls read with the keys and returns a channel that is
// closed with their next change. barrier returns when everything that was acknowledged before is
// among them. done is closed when the store has ended, and why says why.
func Of(look func(read func(*cluster.Machine)) (changed <-chan struct{}), barrier func(context.Context) error,
	done <-chan struct{}, why func() error) Keys {
	return Keys{look, barrier, done, why}
}

// Get implements cluster.Store.
func (k *Keys) Get(ctx context.Context, key string) (kv cluster.KV, err error) {
	if err := k.barrier(ctx); err != nil {
		return kv, fmt.Errorf("get %s: %w", key, err)
	}
	found := false
	k.look(func(m *cluster.Machine) { kv, found = m.Get(key) })
	if !found {
		return kv, fmt.Errorf("get %s: %w", key, cluster.ErrNotFound)
	}
	return kv, nil
}

// Range implements cluster.Store.
func (k *Keys) Range(ctx context.Context, prefix string) ([]cluster.KV, int64, error) {
	if err := k.barrier(ctx); err != nil {
		return nil, 0, fmt.Errorf("range %s: %w", prefix, err)
	}
	kvs, rev := k.LocalRange(prefix)
	return kvs, rev, nil
}

// LocalRange works also when the store has failed or is closed.
func (k *Keys) LocalRange(prefix string) (kvs []cluster.KV, rev int64) {
	k.look(func(m *cluster.Machine) { kvs, rev = m.Range(prefix), m.Rev() })
	return kvs, rev
}

// Content is everything, as cluster.Machine.Restore takes it.
func (k *Keys) Content() (b []byte) {
	k.look(func(m *cluster.Machine) { b = m.Snapshot() })
	return b
}
