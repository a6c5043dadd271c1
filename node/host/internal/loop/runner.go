package loop

import (
	"context"
	"time"

	"quorate/internal/base/fdlimit"
	"quorate/node"
	"quorate/node/host/internal/spawn"
)

// runnerEvery is the time between two checks of the script runner. One failure is not reported, because
// the runner may be starting or upgrading.
const runnerEvery = 3 * time.Second

// WatchRunner reports an unreachable script runner until ctx ends, if the configuration has scripts.
// Otherwise the fault would show only when a notify script fails in a failover.
func (l *Loop) WatchRunner(ctx context.Context, o *Notifiers, every func(context.Context, time.Duration, func())) {
	const key, reportAfter = "connection to quorate-scripts.service", 2
	failures := 0
	every(ctx, runnerEvery, func() {
		var err error
		if o.scripted.Load() {
			err = spawn.CheckRunner(o.Scripts.Spawn)
		}
		if fdlimit.Reached(err) {
			return // the runner was not asked
		}
		if err != nil {
			if failures++; failures == reportAfter {
				l.Do(func() { l.report.SetCondition(key, sandboxed()) })
			}
			return
		}
		if failures >= reportAfter {
			l.Do(func() { l.report.SetCondition(key, node.Condition{}) })
		}
		failures = 0
	})
}

func sandboxed() node.Condition {
	return node.Condition{Text: "quorate-scripts.service is unreachable, so scripts run inside clusterd's " +
		"sandbox, where they cannot mount file systems or change system files",
		Todo: "systemctl unmask quorate-scripts; systemctl restart quorate-scripts"}
}
