package vrrpworker

import (
	"context"
	"net/netip"
	"sync"

	"quorate/internal/base/ownaddr"
	"quorate/node"
	"quorate/node/host/bfd"
	"quorate/node/host/internal/reach"
	"quorate/node/host/internal/verdicts"
	"quorate/node/host/proc"
)

// follow replaces the watchers of tracked files, services, BFD sessions and processes.
func (w *worker) follow(a node.WatchTrackers) {
	ctx := w.trackers.Restart(w.loop)
	w.files.Shared = w.others != "" && w.related
	w.files.Follow(ctx, w.loop, a.Files)
	if w.cfg.RunDir != "" && len(a.Services) > 0 {
		go reach.Follow(ctx, w.cfg.RunDir, a.Services, w.loop.Post, w.loop.ErrorSink())
	}
	w.bfd.Configure(a.BFDs)
	if len(a.Processes) > 0 {
		go proc.Follow(ctx, a.Processes, func(n node.ProcessCount) { w.loop.Post(n) }, w.loop.ErrorSink())
	}
}

// startBFD runs the BFD sessions, and publishes their state for the checker worker.
func (w *worker) startBFD(bg context.Context, wg *sync.WaitGroup) {
	var publish func(map[string]int)
	if w.cfg.RunDir != "" {
		b, trouble := bfd.Board(w.cfg.RunDir), w.loop.ErrorSink()
		publish = b.Put
		wg.Go(func() { b.Run(bg, func(err error) { trouble("BFD state for BFD_CHECK", err) }) })
	}
	w.bfd = bfd.New(func(b node.BFDSession) { w.loop.Post(b) }, publish, w.loop.ErrorSink())
	w.bfd.Source = w.ownSource
	wg.Go(func() { w.bfd.Run(bg) })
}

// recoverVerdicts gives the machine what the previous worker last told the checker worker.
func (w *worker) recoverVerdicts() {
	list, err := verdicts.Read(w.cfg.RunDir)
	if err != nil {
		w.cfg.Log.Warn("cannot load the script results from before the vrrp worker restarted", "error", err)
	} else if len(list) > 0 {
		w.give(node.ScriptVerdicts{List: list})
	}
}

// startVerdicts writes the verdicts that the machine publishes.
func (w *worker) startVerdicts(bg context.Context, wg *sync.WaitGroup) {
	if trouble := w.loop.ErrorSink(); w.cfg.RunDir != "" {
		wg.Go(func() { w.verdicts.Run(bg, func(err error) { trouble("vrrp_script results for BGP", err) }) })
	}
}

// ownSource chooses a source address by the same rule as BGP. Any goroutine may call it.
func (w *worker) ownSource(neighbor netip.Addr) (netip.Addr, error) {
	vips := w.vips.Load()
	own := ownaddr.Chooser{IsVIP: func(a netip.Addr) bool { return (*vips)[a] }}
	return own.Source(neighbor)
}
