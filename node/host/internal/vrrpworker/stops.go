package vrrpworker

import (
	"cmp"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/clock"
	"quorate/node/host/internal/loop"
	"quorate/node/host/judge"
	"quorate/node/host/stopscan"
)

// rescanScripts is how often the scripts are read again, because they change without a reload.
const rescanScripts = 10 * time.Second

// stoppers are the scripts that stop keepalived.
type stoppers struct {
	task       loop.Task
	found      []stopscan.Stop
	conditions []node.Condition // empty if stopping keepalived works
}

// watchStoppers searches the scripts of a configuration in the background.
func (w *worker) watchStoppers(c *config.Config) {
	ctx := w.stoppers.task.Restart(w.loop)
	e := judge.Errands{Global: c.Global, Tracked: c.TrackedScripts(), Programs: c.Programs()}
	if len(e.Programs) == 0 {
		w.stoppers.found, w.stoppers.conditions = nil, nil
		return
	}
	go func() {
		for {
			found := judge.Stops(e, w.cfg.Policy())
			w.loop.Do(func() {
				if ctx.Err() == nil {
					w.stoppers.found = found
					w.judgeStoppers()
				}
			})
			select {
			case <-ctx.Done():
				return
			case <-time.After(rescanScripts):
			}
		}
	}()
}

// judgeStoppers updates the conditions. A member can begin to follow keepalived at any time.
func (w *worker) judgeStoppers() {
	before := w.stoppers.conditions
	w.stoppers.conditions = nil
	works := len(w.stoppers.found) > 0 && judge.StopWorks(w.cfg.Generations)
	for _, s := range w.stoppers.found {
		d, broken := judge.StopWarning(s, works)
		if !broken {
			continue
		}
		c := node.Condition{Kind: node.EventScriptStopsKeepalived, Subject: cmp.Or(s.Script.Name, s.Script.Command.Name()),
			Text: s.Text(), Todo: d.Hint, SinceAt: clock.Instant()}
		for _, was := range before {
			if was.Subject == c.Subject {
				c.SinceAt = was.SinceAt
			}
		}
		w.stoppers.conditions = append(w.stoppers.conditions, c)
	}
}
