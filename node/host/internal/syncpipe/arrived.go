package syncpipe

import (
	"context"
	"net/netip"
	"time"

	"quorate/internal/base/nowait"
	"quorate/ipvs/kernel"
)

// arrived handles VIPs that have moved to this host. Buffered entries for them are dropped, because
// another director has updated those connections since.
func (p *pipe) arrived(vips []netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.arrivals = append(p.arrivals, vips...)
	nowait.Signal(p.came)
	p.heard.forget(vips)
}

// suppressResets adds the rules of kernel.Arrived, and removes them when they have expired, including any
// that the previous worker left. Both fail without nftables, which was logged. Clients may then be reset.
func (p *pipe) suppressResets(ctx context.Context) error {
	expired := time.NewTimer(kernel.ArrivedFor)
	defer expired.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-expired.C:
			_ = p.conns.RemoveArrived()
		case <-p.came:
			p.mu.Lock()
			vips := p.arrivals
			p.arrivals = nil
			p.mu.Unlock()
			_ = p.conns.Arrived(vips)
			expired.Reset(kernel.ArrivedFor)
		}
	}
}
