package uml

import (
	"context"
	"slices"
	"sync"
)

// bootsAtOnce bounds how many guests of a Pool boot at the same time: a boot is all computing, a
// guest that runs waits most of the time.
const bootsAtOnce = 2

// Pool lends booted guests, and boots one where none is free. The zero value is ready for use.
type Pool struct {
	// MemoryMB is the memory of each guest; default DefaultMemoryMB.
	MemoryMB int

	mu    sync.Mutex
	free  []*Guest
	boots chan struct{}
}

// Get lends a guest with at least so many interfaces.
func (p *Pool) Get(ctx context.Context, interfaces int) (*Guest, error) {
	p.mu.Lock()
	if p.boots == nil {
		p.boots = make(chan struct{}, bootsAtOnce)
	}
	i := slices.IndexFunc(p.free, func(g *Guest) bool { return len(g.Wires) >= interfaces })
	if i >= 0 {
		g := p.free[i]
		p.free = slices.Delete(p.free, i, i+1)
		p.mu.Unlock()
		return g, nil
	}
	p.mu.Unlock()
	select {
	case p.boots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-p.boots }()
	// Whoever waits may give up, but a guest that runs outlives its first user.
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	return Boot(life, Machine{Interfaces: interfaces, MemoryMB: p.MemoryMB})
}

// Put gives a guest back whose last job has ended.
func (p *Pool) Put(g *Guest) {
	select {
	case <-g.ended:
		g.disconnect()
		return
	default:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, g)
}

// Close ends the guests that are not lent.
func (p *Pool) Close() {
	p.mu.Lock()
	free := p.free
	p.free = nil
	p.mu.Unlock()
	var wg sync.WaitGroup
	for _, g := range free {
		wg.Go(g.Close)
	}
	wg.Wait()
}
