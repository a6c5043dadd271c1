package vrrpworker

import (
	"context"
	"time"

	"quorate/node"
)

const (
	// leftoverResets is how long after its start the worker removes the rules of a previous one.
	leftoverResets = 5 * time.Second
	// maxARPDelay limits how long gratuitous ARP waits for an nftables transaction.
	maxARPDelay = 50 * time.Millisecond
)

func (w *worker) runResets(ctx context.Context) {
	if w.cfg.Clustered() {
		w.resets.Run(ctx, leftoverResets)
	}
}

func (w *worker) suppressResets(a node.SuppressResets) {
	if applied := w.resets.Add(a.VIPs, a.For); a.DelaysARP {
		w.install.DelayAnnouncements(applied, maxARPDelay)
	}
}
