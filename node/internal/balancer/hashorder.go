package balancer

import (
	"time"

	"quorate/ipvs"
	"quorate/node/internal/event"
)

// orderEvery limits how often destinations are reordered. When a whole pool recovers, each server
// would otherwise move all the others.
const orderEvery = time.Second

// hashOrder schedules OrderDestinations. A real server that returns is added last, so without it
// the lookup table of sh, mh and dh would depend on which servers have failed in the past.
type hashOrder struct {
	pending bool          // some service has unordered set
	next    time.Duration // earliest time of the next OrderDestinations
}

// checkOrder marks the hashing services among the given ones for reordering.
func (s *Services) checkOrder(list []*service) {
	for _, v := range list {
		if len(v.fronts) > 0 && v.fronts[0].Hashes() {
			v.unordered, s.hashOrder.pending = true, true
		}
	}
}

func (s *Services) orderDue() (time.Duration, bool) {
	return s.hashOrder.next, s.hashOrder.pending && s.known && !s.none
}

// reorder emits OrderDestinations for the marked services once it is due.
func (s *Services) reorder() {
	if due, ok := s.orderDue(); !ok || due > s.now {
		return
	}
	var table ipvs.Table
	for _, v := range s.services {
		if v.unordered {
			v.unordered = false
			table = append(table, s.wanted(v)...)
		}
	}
	s.hashOrder = hashOrder{next: s.now + orderEvery}
	if len(table) > 0 {
		s.emit(event.OrderDestinations{Table: table})
	}
}
