package stranded

import "time"

// A former owner's firewall may drop the packets for a VIP on lo, as a strong-host rule does. Its sockets then just
// look idle. So if none hears from its client soon after the move, some clients are tickled. An answer that arrives at
// this host, and at no socket, ends the drain.
//
// A test before the move would have to open a connection in a client's name. That counts against the client's limits.

// fenceLifts is how long after a move this host's own fence may still drop packets.
const fenceLifts = 600 * time.Millisecond

// firewallTest is that test's state.
type firewallTest struct {
	from       time.Duration // when the VIP had left and a successor served it, or 0
	dueAt      time.Duration // of the next tickle, or 0
	answeredAt time.Duration // when the first answer was captured
}

func (m *Machine) testFirewall(v *vip) {
	s, t := &v.stall, &v.stall.firewall
	if t.from == 0 && !v.present && v.servedAt > 0 {
		t.from, t.dueAt = m.now, m.now+fenceLifts
	}
	hasHeard := s.flow.Sockets > 0 && s.flowAt-s.flow.Quiet > t.from
	switch {
	case t.dueAt == 0 || m.now < t.dueAt:
	case hasHeard || s.flow.Sockets == 0 || m.now > t.from+holdLasts:
		t.dueAt = 0
	default:
		t.dueAt = m.now + 2*beat
		m.emit(Tickle{Narrow: m.nextWitnesses(v)})
	}
}

// isDropped rests on a scan that began after the answer, so that a pause of this process ends no drain.
func (s *stall) isDropped() bool {
	t := s.firewall
	lastHeard := s.scannedAt - s.flow.Quiet
	return t.answeredAt > 0 && s.flowAt >= t.answeredAt && s.flow.Sockets > 0 && lastHeard < t.from+fenceLifts/2
}
