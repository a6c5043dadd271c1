package monitor

import (
	"context"
	"time"

	"quorate/api/health"
	"quorate/internal/base/pulse"
)

// WatchQuorum writes to the journal when this director loses cluster quorum and regains it, until ctx ends. The
// entry proves that an owner was running while the others could not hear it, see package api/why.
func (m *Monitor) WatchQuorum(ctx context.Context) {
	var w health.QuorumWatch
	for pulse.Sleep(ctx, pulse.Next(time.Second)) {
		st := m.Store.Current()
		if e, ok := w.Sample(st != nil && st.Status().HasQuorum); ok {
			e.Time, e.Node = m.Self.Now(), m.Self.Name()
			m.Self.Journal.Add(e)
		}
	}
}
