package syncpipe

import (
	"context"

	"quorate/cluster/flows"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/supervisor"
)

// readCounters does the work that needs the kernel's counters, which can take long with many services.
func (p *pipe) readCounters(ctx context.Context) error {
	var known *node.FlowServices
	var pools *node.FlowPools // of known
	for {
		select {
		case <-ctx.Done():
			return nil
		case c := <-p.counts:
			if now := p.known.Load(); now != known {
				known, pools = now, now.Pools()
			}
			// The relay repeats a Count that fails.
			if page, err := pools.Count(c.From, p.conns.Counters); err == nil && !p.isNew(c.reader) {
				p.send(supervisor.Flows{Counted: &flows.Counted{ID: c.ID, Page: page}})
			}
		case <-p.second:
			p.judgeDatagrams()
		}
	}
}

// countRequest is a flows.Count whose earlier injections are in the kernel.
type countRequest struct {
	flows.Count
	reader int
}

func (p *pipe) judgeDatagrams() {
	p.mu.Lock()
	keys := p.datagrams.wanted()
	p.mu.Unlock()
	counters, _ := p.conns.Counters(keys) // without them, only second reports pass
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, held := range p.datagrams.tick(clock.Instant(), counters) {
		for _, h := range split(held.entries, held.count) {
			p.queue(h)
		}
	}
}
