package workers

import (
	"context"
	"time"

	"quorate/cluster"
	"quorate/internal/base/pulse"
	"quorate/node/host/supervisor"
)

// Mirror describes a key of the store that each director copies to disk for one of its workers.
type Mirror struct {
	Key, Worker string
	// Save copies the value that a majority knows, and reports whether the copy has changed.
	Save func(context.Context, cluster.Store) (changed bool, err error)
	// Poll, if set, reports whether Save must be repeated even if the key does not change.
	Poll func() bool
}

// Follow keeps a Mirror up to date and notifies its worker of changes, until ctx ends.
func (s *Set) Follow(ctx context.Context, st cluster.Store, m Mirror) {
	const retry = 5 * time.Second
	unsent := false // the worker has not been notified of the last change
	for ctx.Err() == nil {
		_, rev := st.LocalRange(m.Key)
		w := st.Watch(m.Key, rev+1)
		changed, err := m.Save(ctx, st)
		if unsent || changed {
			unsent = s.Send(m.Worker, supervisor.Message{Kind: supervisor.KindOrders}) != nil
			if m.Key == cluster.KeyVIPOrders { // a drain also applies to BGP routes
				unsent = s.Send(Checker, supervisor.Message{Kind: supervisor.KindOrders}) != nil || unsent
			}
		}
		tctx, cancel := ctx, context.CancelFunc(func() {})
		if err != nil || unsent || m.Poll != nil && m.Poll() {
			tctx, cancel = context.WithTimeout(ctx, retry)
		}
		_, err = w.Next(tctx)
		cancel()
		w.Close()
		if err != nil && tctx.Err() == nil { // the store has failed, which is reported elsewhere
			pulse.Sleep(ctx, retry)
		}
	}
}
