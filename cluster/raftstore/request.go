package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorate/cluster"
	"quorate/cluster/replica"
)

// outcome is what a waiter gets.
type outcome struct {
	res any
	err error
}

// waiter is who waits for a request.
type waiter struct {
	write bool
	done  func(outcome) // called once by whoever takes the waiter out of the map; it does not wait
}

var errGaveUp = errors.New("the request timed out")

// submit hands a request to the replica and waits for its answer.
func (g *Group) submit(ctx context.Context, limit time.Duration,
	request func(cluster.RequestID, func() bool) replica.Event) (any, error) {
	if g.lost.Load() && !g.electing() {
		return nil, g.noQuorum()
	}
	id := g.ids.next()
	ev := request(id, func() bool { return ctx.Err() == nil && g.waiting(id) })
	_, read := ev.(replica.Read)
	ch := make(chan outcome, 1)
	w := &waiter{write: !read, done: func(o outcome) { ch <- o }}
	g.waitMu.Lock()
	g.waiters[id] = w
	g.waitMu.Unlock()
	defer g.take(id)
	if why := g.full.Load(); why != nil && w.write {
		return nil, fmt.Errorf("%w: %w", cluster.ErrReadOnly, why)
	}

	timer := time.After(limit)
	select {
	case g.work <- ev:
	case <-g.done:
		return nil, g.stopped()
	case <-ctx.Done():
		return nil, g.timeoutError(ctx.Err())
	case <-timer:
		return nil, g.timeoutError(errGaveUp)
	}
	select {
	case o := <-ch:
		return o.res, o.err
	case <-g.done:
		select {
		case o := <-ch: // applied before the end
			return o.res, o.err
		default:
			return nil, g.stopped()
		}
	case <-ctx.Done():
		return nil, g.timeoutError(ctx.Err())
	case <-timer:
		return nil, g.timeoutError(errGaveUp)
	}
}

// Start is Propose for who does not wait. The order of calls is kept. done is called once, by a
// goroutine of the group, which it must not hold up.
func (g *Group) Start(entry func(cluster.RequestID) []byte, done func(result any, err error)) {
	id := g.ids.next()
	ev := replica.Propose{ID: id, Data: entry(id), Live: func() bool { return g.waiting(id) }}
	fail := func(err error) {
		if w := g.take(id); w != nil {
			w.done(outcome{err: err})
		}
	}
	late := time.AfterFunc(g.cfg.RequestTimeout, func() { fail(g.timeoutError(errGaveUp)) })
	g.waitMu.Lock()
	g.waiters[id] = &waiter{write: true, done: func(o outcome) {
		late.Stop()
		done(o.res, o.err)
	}}
	g.waitMu.Unlock()
	select {
	case <-g.done: // perhaps after failWaiters
		go fail(g.stopped())
		return
	default:
	}
	select {
	case g.work <- ev:
	default:
		go fail(errBusy)
	}
}

var errBusy = errors.New("too many pending requests")

// take removes and returns the waiter; nil if it gave up or another member's.
func (g *Group) take(id cluster.RequestID) *waiter {
	g.waitMu.Lock()
	defer g.waitMu.Unlock()
	w := g.waiters[id]
	delete(g.waiters, id)
	return w
}

// waiting reports whether somebody still waits for the request.
func (g *Group) waiting(id cluster.RequestID) bool {
	g.waitMu.Lock()
	defer g.waitMu.Unlock()
	return g.waiters[id] != nil
}

// failWaiters ends every request, or those that write.
func (g *Group) failWaiters(err error, writes bool) {
	var failed []*waiter
	g.waitMu.Lock()
	for id, w := range g.waiters {
		if writes && !w.write {
			continue
		}
		delete(g.waiters, id)
		failed = append(failed, w)
	}
	g.waitMu.Unlock()
	for _, w := range failed {
		w.done(outcome{err: err})
	}
}

// Barrier returns once this member has applied everything that was acknowledged anywhere before the
// call.
func (g *Group) Barrier(ctx context.Context) error {
	_, err := g.submit(ctx, g.cfg.RequestTimeout, func(id cluster.RequestID, live func() bool) replica.Event {
		return replica.Read{ID: id, Live: live}
	})
	return err
}
