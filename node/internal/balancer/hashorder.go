package balancer

import (
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
)

// reorderInterval limits how often destinations are reordered. When a whole pool recovers, each
// server would otherwise move all the others.
const reorderInterval = time.Second

// hashOrder schedules OrderDestinations. A real server that returns is added last, so without it
// the lookup table of sh, mh and dh would depend on which servers have failed in the past.
type hashOrder struct {
	pending bool          // some service has unordered set
	next    time.Duration // earliest time of the next OrderDestinations
}

// mark schedules the hashing services among the given ones for reordering.
func (h *hashOrder) mark(services []*service) {
	for _, v := range services {
		if len(v.frontends) > 0 && v.frontends[0].Hashes() && !v.left {
			v.unordered, h.pending = true, true
		}
	}
}

// reorder emits OrderDestinations for the marked services once it is due.
func (h *hashOrder) reorder(out *outbox, services []*service, vips *localVIPs) {
	if !h.pending || h.next > out.now {
		return
	}
	var table ipvs.Table
	for _, v := range services {
		if v.unordered {
			v.unordered = false
			table = v.appendEntries(table, out.now, vips)
		}
	}
	*h = hashOrder{next: out.now + reorderInterval}
	if len(table) > 0 {
		out.Emit(event.OrderDestinations{Table: table})
	}
}
