package vrrpworker

import (
	"maps"
	"slices"
	"time"

	"quorate/config"
	"quorate/node/host/internal/fencing"
	"quorate/node/host/internal/loop"
	"quorate/node/internal/event"
)

// rescanUnsynced is how long a new listener or NAT rule can go unnoticed.
const rescanUnsynced = 5 * time.Second

// unsynced tells the machine which VIPs have other uses on this host than IPVS.
type unsynced struct {
	task loop.Task
	told map[string]string
}

// watchUnsynced examines the host in the background, for the instances that the file would give an automatic fast
// takeover.
func (w *worker) watchUnsynced(c *config.Config) {
	ctx := w.unsynced.task.Restart(w.loop)
	fast := slices.DeleteFunc(slices.Clone(c.Instances), func(i *config.Instance) bool { return !c.Timing(i).AutoFast() })
	if w.cfg.Generations == nil || len(fast) == 0 {
		return
	}
	scan := fencing.Unsynced(c, fast)
	go func() {
		for {
			found := scan()
			w.loop.Do(func() {
				if ctx.Err() == nil && !maps.Equal(found, w.unsynced.told) {
					w.unsynced.told = found
					w.loop.Step(event.Unsynced{Why: found})
					w.loop.StatusChanged()
				}
			})
			select {
			case <-ctx.Done():
				return
			case <-time.After(rescanUnsynced):
			}
		}
	}()
}
