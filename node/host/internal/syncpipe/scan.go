package syncpipe

import (
	"context"

	"quorate/cluster/flows"
	"quorate/internal/base/pulse"
)

// scanAhead is how many bytes a scan may have waiting for the cluster worker. The rest of the backlog is
// for the kernel's reports.
const scanAhead = maxBuffered / 8

// scans performs each flows.Scan. The kernel can take minutes for one, so it has no time limit.
func (p *pipe) scans(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-p.asked:
			p.scanOnce(ctx)
		}
	}
}

func (p *pipe) scanOnce(ctx context.Context) {
	p.mu.Lock()
	id, reader := p.scan, p.readers
	p.mu.Unlock()
	if id == 0 {
		return
	}
	totals, _ := p.conns.Counters(p.known.Load().DatagramServices()) // without them, more is synced
	p.mu.Lock()
	p.datagrams.beforeScan(totals)
	p.mu.Unlock()
	wanted := func() bool { return p.scan == id && p.readers == reader } // mu is held
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	pause := func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !wanted() {
			cancel()
		}
		return p.heard.waiting > scanAhead
	}
	err := p.conns.Dump(ctx, func(b []byte, count int) {
		p.forward(b, count, flows.Heard{Scanned: true, ScanID: id})
		for pause() && ctx.Err() == nil {
			pulse.Sleep(ctx, retryDelay)
		}
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if wanted() {
		p.scan = 0
		p.queue(flows.Heard{ScanEnd: id, ScanFailed: err != nil})
	}
}
