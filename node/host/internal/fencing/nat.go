package fencing

import (
	"time"

	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/nft"
)

// natGap is the state of a fence that DNAT can bypass, because the kernel could not load a module.
type natGap struct {
	open    bool
	probing bool
	probeAt time.Duration
	pause   time.Duration // before probeAt; it grows, because the kernel runs modprobe for every probe
}

// noteNAT takes the result of a request, and reports a gap for as long as it is open.
func (f *Fencer) noteNAT(passes bool) {
	var c node.Condition
	if f.nat.open = passes; passes {
		c = node.Condition{Remark: true, Text: "the VIP fence cannot stop traffic that DNAT redirects, for " +
			"example to a container: " + nft.ErrNoUntrack.Error(),
			Todo: "if this host uses DNAT on a VIP, install the kernel modules nft_fib_inet and nft_ct. " +
				"clusterd uses them within a minute. If they are installed, run clusterctl doctor"}
	}
	f.host.Condition("fence for DNAT traffic", c)
}

// retryNAT closes the gap once the modules are there. It probes apart from Apply, which a takeover waits for.
func (f *Fencer) retryNAT() {
	g, now := &f.nat, clock.Instant()
	if !g.open || g.probing || now < g.probeAt {
		return
	}
	g.pause = min(max(2*g.pause, time.Second), fenceRetry)
	g.probing, g.probeAt = true, now+g.pause
	go func() {
		regained := f.kernel.RetryNAT()
		f.host.Do(func() {
			g.probing, f.dirty = false, f.dirty || regained
			f.Sync()
		})
	}()
}
