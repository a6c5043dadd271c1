package vrrpworker

import (
	"context"
	"fmt"
	"os"
	"strings"

	"quorate/node/host/agentx"
	"quorate/node/host/clock"
	"quorate/node/host/internal/loop"
	"quorate/node/host/keepalived"
)

// logAll logs the state of every instance, for the -d flag.
func (w *worker) logAll() {
	text, _ := w.snapshot().Render(keepalived.Data)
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

func (w *worker) snapshot() keepalived.Snapshot {
	return keepalived.Snapshot{Config: w.loop.Current(), Instances: w.cleared.Since(w.machine.Details()),
		Trackers: w.machine.Trackers(), Heard: w.machine.Census(clock.Instant())}
}

// dump writes one of keepalived's dump files in the background.
func (w *worker) dump(k keepalived.Dump) {
	state, log := w.snapshot(), w.cfg.Log
	if k == keepalived.StatsClear {
		w.cleared.Clear(w.machine.Details())
	}
	go func() {
		path, err := w.writeDump(state, k)
		if err != nil {
			log.Warn("cannot write "+k.String(), "error", err)
			return
		}
		log.Info(fmt.Sprintf("Printing VRRP %s for process(%d) on signal",
			map[keepalived.Dump]string{keepalived.Data: "data", keepalived.Stats: "stats",
				keepalived.StatsClear: "stats", keepalived.JSON: "as json"}[k], os.Getpid()),
			"file", path)
	}()
}

// writeDump returns the path of the file. A member always writes the usual file, which the package's keepalived
// relays. Its state_dump_file comes from a push, so it gets a copy only if the script policy allows that.
func (w *worker) writeDump(state keepalived.Snapshot, k keepalived.Dump) (string, error) {
	named := k == keepalived.Data && state.Config != nil && state.Config.Global.StateDumpFile.Set
	if !named || w.cfg.Policy() == nil {
		return state.Write(k, os.TempDir())
	}
	c := *state.Config
	wanted := c.Global.StateDumpPath("/tmp")
	state.Config, c.Global.StateDumpFile.V = &c, ""
	_, err := state.Write(k, os.TempDir())
	if err == nil {
		c.Global.StateDumpFile.V, err = w.cfg.Policy().Writes(wanted)
	}
	if err != nil {
		return "", err
	}
	return state.Write(k, os.TempDir())
}

// mib returns the VRRP part of KEEPALIVED-MIB.
func (w *worker) mib(ctx context.Context) []agentx.Var {
	s := loop.Call(ctx, w.loop, w.snapshot)
	if s.Config == nil {
		return nil
	}
	return keepalived.VRRPVars(s.Config, s.Instances, s.Trackers)
}
