package checkworker

import (
	"slices"

	"quorate/config"
	"quorate/internal/program/dropin"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/proc"
	"quorate/node/host/supervisor"
)

// flushAtStart implements lvs_flush for the configuration with which a daemon starts. The configured services are
// corrected in place instead, so that they keep their connections.
func (w *worker) flushAtStart(c *config.Config) {
	starts := w.loop.Current() == nil && supervisor.Inherits() == supervisor.InheritNothing && !dropin.HasPredecessor()
	if !starts || !c.Global.LVSFlush.V {
		return
	}
	var keep []ipvs.Key
	for _, v := range c.VirtualServers {
		for _, f := range node.Frontends(v, c.ServerGroups) {
			keep = append(keep, f.Key)
		}
	}
	w.flush("lvs_flush", c, keep)
}

// flushAtStop implements lvs_flush_on_stop. An upgrade and a conversion end a worker without a stop.
func (w *worker) flushAtStop() {
	if c := w.loop.Current(); c != nil && c.Global.LVSFlushOnStop.V == "all" {
		w.flush("lvs_flush_on_stop", c, nil)
	}
}

// flush queues the deletion of all other services than those in keep. As in keepalived, a configuration without
// virtual servers flushes nothing. Neither does a daemon beside a keepalived that balances: one of them may be
// taking over from the other, and keepalived would not restore its services.
func (w *worker) flush(keyword string, c *config.Config, keep []ipvs.Key) {
	if len(c.VirtualServers) == 0 {
		return
	}
	log := w.cfg.Log
	if others := proc.FindBalancers(); others != "" {
		log.Info(keyword + " is skipped, because " + string(others) + " uses IPVS too")
		return
	}
	w.table.Do(func(b ipvs.Backend) {
		if b == nil {
			return // the machine reports why IPVS cannot be opened
		}
		if n, err := deleteOthers(b, keep); err != nil {
			log.Warn(keyword+" failed; ipvsadm -Ln shows the services that remain", "error", err)
		} else if n > 0 {
			log.Info(keyword+" deleted IPVS services that are not in the configuration", "services", n)
		}
	})
}

func deleteOthers(b ipvs.Backend, keep []ipvs.Key) (deleted int, err error) {
	table, err := b.Table()
	if err != nil {
		return 0, err
	}
	slices.SortFunc(keep, ipvs.Key.Compare)
	var ops []ipvs.Op
	for _, e := range table {
		if _, kept := slices.BinarySearchFunc(keep, e.Service.Key, ipvs.Key.Compare); !kept {
			ops = append(ops, ipvs.Op{Kind: ipvs.DeleteService, Service: e.Service})
		}
	}
	return len(ops), b.Apply(ops)
}
