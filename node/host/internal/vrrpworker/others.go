package vrrpworker

import (
	"quorate/config"
	"quorate/internal/dropin"
	"quorate/node"
	"quorate/node/host/beside"
)

// tellOthers gives the machine the other VRRP daemons on this host, if there are any. Under the name keepalived,
// several daemons with separate virtual routers are normal, and ignore each other.
func (w *worker) tellOthers(step func(node.Event), c *config.Config) {
	if w.others == "" {
		return
	}
	runs, complete := beside.Routers(w.others)
	w.related = w.related || c != nil && beside.Overlap(c.Instances, runs.Instances)
	if dropin.Current().AsKeepalived() && complete && c != nil && !w.related {
		step(node.Shared{})
		return
	}
	step(node.Shared{With: string(w.others)})
	step(runs)
}
