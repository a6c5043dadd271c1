package vrrpworker

import (
	"time"

	"quorate/config"
	"quorate/node/host/internal/checkpoint"
	"quorate/node/host/internal/ipvstable"
	"quorate/node/internal/event"
)

const (
	// programmingLimit ends the wait for a checker worker that has failed, or does not run.
	programmingLimit = 10 * time.Second
	programmingPoll  = 5 * time.Millisecond
)

// awaitServices delays the first election while IPVS has connections from before a restart, but not yet their services.
// The kernel would reset each of those connections at its next packet to the VIP.
func (w *worker) awaitServices(c *config.Config) {
	first := w.loop.Current() == nil || len(w.loop.Current().Instances) == 0
	startsBalancing := first && len(c.VirtualServers) > 0 && w.cfg.RunDir != ""
	if !startsBalancing || checkpoint.Programmed(w.cfg.RunDir) || !ipvstable.HasOrphans() {
		return
	}
	w.give(event.Unprogrammed{Yes: true})
	go func() {
		for end := time.Now().Add(programmingLimit); time.Now().Before(end) && !checkpoint.Programmed(w.cfg.RunDir); {
			time.Sleep(programmingPoll)
		}
		w.loop.Post(event.Unprogrammed{})
	}()
}
