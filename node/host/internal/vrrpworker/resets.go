package vrrpworker

import (
	"context"
	"sync"
	"time"

	"quorate/node"
)

const (
	// leftoverResets is how long after its start the worker removes the rules of a previous one.
	leftoverResets = 5 * time.Second
	// maxARPDelay limits how long gratuitous ARP waits for an nftables transaction.
	maxARPDelay = 50 * time.Millisecond
	// maxDrainDelay limits how long a planned move waits for one.
	maxDrainDelay = 250 * time.Millisecond
)

func (w *worker) runResets(ctx context.Context, wg *sync.WaitGroup) {
	if w.cfg.Clustered() {
		wg.Go(func() { w.resets.Run(ctx, leftoverResets) })
		wg.Go(func() { w.heldResets.Run(ctx, leftoverResets) })
	}
}

func (w *worker) suppressResets(a node.SuppressResets) {
	if a.Drains {
		w.install.DelayChanges(w.heldResets.Add(a.VIPs, a.For), maxDrainDelay)
		return
	}
	if applied := w.resets.Add(a.VIPs, a.For); a.DelaysARP {
		w.install.DelayAnnouncements(applied, maxARPDelay)
	}
}
