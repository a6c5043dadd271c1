package checkworker

import (
	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/internal/releaser"
	"quorate/node/host/supervisor"
)

// configureRelease starts the releaser with the first configuration that needs it.
func (w *worker) configureRelease(c *config.Config) {
	if !w.cfg.Clustered() || w.cfg.RunDir == "" {
		return
	}
	site := stranded.SiteOf(c)
	if w.releaser.Load() == nil && len(site.VIPs) > 0 {
		w.releaser.Store(releaser.Start(w.loop.Context(), releaser.Host{Log: w.cfg.Log, RunDir: w.cfg.RunDir,
			Busy: w.cfg.Procs.Busy,
			Publish: func(a stranded.Publish) { // a dropped message is repeated
				_ = w.cfg.Conn.Send(supervisor.Message{Kind: supervisor.KindState, Worker: w.cfg.Name,
					Topic: a.Topic, Data: a.Data})
			},
			Changed:   func() { w.loop.Do(w.loop.StatusChanged) },
			Event:     func(e node.Entry) { w.loop.Do(func() { w.report.Event(e) }) },
			Condition: func(key string, c node.Condition) { w.loop.Do(func() { w.report.SetCondition(key, c) }) }}))
	}
	w.releaser.Load().Configure(site, c)
}
