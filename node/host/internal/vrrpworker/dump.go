package vrrpworker

import (
	"context"
	"fmt"
	"os"
	"strings"

	"quorate/config"
	"quorate/node"
	"quorate/node/host/agentx"
	"quorate/node/host/clock"
	"quorate/node/host/internal/loop"
	"quorate/node/host/keepalived"
)

// logAll logs the state of every instance, for the -d flag.
func (w *worker) logAll() {
	text, _ := keepalived.Data.Render(w.machine.Details(), nil)
	for line := range strings.Lines(string(text)) {
		w.cfg.Log.Info(strings.TrimRight(line, "\n"))
	}
}

func (w *worker) awaitDumps(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case k := <-w.cfg.Dump:
			w.loop.Do(func() { w.dump(k) })
		}
	}
}

// dump writes one of keepalived's dump files in the background.
func (w *worker) dump(k keepalived.Dump) {
	list, heard, log := w.machine.Details(), w.machine.Census(clock.Instant()), w.cfg.Log
	go func() {
		path, err := k.Write(os.TempDir(), list, heard)
		if err != nil {
			log.Warn("cannot write "+k.String(), "error", err)
			return
		}
		log.Info(fmt.Sprintf("Printing VRRP %s for process(%d) on signal",
			map[keepalived.Dump]string{keepalived.Data: "data", keepalived.Stats: "stats",
				keepalived.JSON: "as json"}[k], os.Getpid()),
			"file", path)
	}()
}

// mib returns the VRRP part of KEEPALIVED-MIB.
func (w *worker) mib(ctx context.Context) []agentx.Var {
	type known struct {
		c        *config.Config
		list     []node.Detail
		trackers []node.TrackerStatus
	}
	k := loop.Call(ctx, w.loop, func() known {
		return known{w.loop.Current(), w.machine.Details(), w.machine.Trackers()}
	})
	if k.c == nil {
		return nil
	}
	return keepalived.VRRPVars(k.c, k.list, k.trackers)
}
