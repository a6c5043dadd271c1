package checkworker

import (
	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/beside"
	"quorate/node/host/clock"
)

// joinKeepalived gives the machine the IPVS table before its first services, if a keepalived keeps that table.
func (w *worker) joinKeepalived(c *config.Config) {
	if w.hadServices || len(c.VirtualServers) == 0 {
		return
	}
	if w.hadServices = true; beside.Balancers(c) == "" {
		return
	}
	var table ipvs.Table
	b, err := w.cfg.OpenIPVS(w.cfg.Log)
	if err == nil {
		table, err = b.Table()
		_ = b.Close()
	}
	if err != nil {
		w.cfg.Log.Warn("cannot read keepalived's IPVS table; real servers start as after a boot", "error", err)
		return
	}
	w.machine.Step(clock.Instant(), node.KeepalivedBalances{Table: table})
}
