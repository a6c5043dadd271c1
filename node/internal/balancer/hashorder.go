package balancer

import (
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
)

// reorderInterval limits how often destinations are reordered. When a whole pool recovers, each
// server would otherwise move all the others.
const reorderInterval = time.Second

// hashOrder schedules OrderDestinations for active-active services. A real server that returns is added last, so the
// lookup table of sh, mh and dh depends on past failures. That matters only if several directors serve a VIP at once:
// a connection that is not synced yet must hash alike on all. Elsewhere it is not worth the packets that a move drops.
type hashOrder struct {
	active  []netip.Addr  // the active-active VIPs
	pending bool          // some service has unordered set
	next    time.Duration // earliest time of the next OrderDestinations
}

// covers reports whether a service must be ordered. A firewall mark may match any VIP.
func (h *hashOrder) covers(f ipvs.Service) bool {
	return len(h.active) > 0 && f.Hashes() && (f.FWMark != 0 || slices.Contains(h.active, f.Addr))
}

// mark schedules those of the services that must be ordered.
func (h *hashOrder) mark(services []*service) {
	for _, v := range services {
		if !v.left && slices.ContainsFunc(v.frontends, h.covers) {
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
	h.pending, h.next = false, out.now+reorderInterval
	if len(table) > 0 {
		out.Emit(event.OrderDestinations{Table: table})
	}
}
