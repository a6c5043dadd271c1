package monitor

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"quorate/api"
	"quorate/internal/base/durable"
	"quorate/node"
	"quorate/node/host/supervisor"
)

const (
	// runningName is a file in the state directory that exists until clusterd stops cleanly.
	runningName = "running"
	// uncleanShownFor is how long the status mentions a restart after an unclean stop.
	uncleanShownFor = time.Hour
)

// WatchStops reports whether the previous clusterd was killed, and lets the next one find out the same. It
// returns when ctx ends.
func (m *Monitor) WatchStops(ctx context.Context) {
	path, boot, parent := filepath.Join(m.Self.Dir, runningName), supervisor.BootID(), os.Getppid()
	if was, err := os.ReadFile(path); err == nil && supervisor.Inherits() == supervisor.InheritNothing {
		cause, facts := "it was killed or crashed", node.Facts{}
		if facts.Case = node.CaseKilled; string(was) != boot {
			cause, facts.Case = "the host crashed or lost power", node.CaseReboot
		}
		m.Self.Journal.Add(node.Entry{Time: m.Self.Now(), Node: m.Self.Name(), Event: node.EventHostUncleanStop,
			Detail: "clusterd restarted after " + cause, Facts: facts, Warn: true})
	}
	_ = durable.ReplaceFile(path, []byte(boot)) // WatchDisk reports a disk that cannot be written
	for _, e := range m.Self.Journal.List(m.Self.Now().Add(-uncleanShownFor)) {
		if e.Event == node.EventHostUncleanStop {
			m.unclean.Store(&e)
		}
	}
	if <-ctx.Done(); os.Getppid() == parent { // otherwise the supervisor was killed
		_ = os.Remove(path)
	}
}

// Remarks returns the remark about a recent unclean stop, if there was one.
func (m *Monitor) Remarks() []node.Condition {
	e := m.unclean.Load()
	if e == nil || m.Self.Now().Sub(e.Time) > uncleanShownFor {
		return nil
	}
	return []node.Condition{{Kind: e.Event, Remark: true, Since: e.Time,
		Text: "at " + api.Day(e.Time) + ", " + e.Detail,
		Todo: "look for the cause in journalctl -u clusterd and in the kernel log"}}
}
