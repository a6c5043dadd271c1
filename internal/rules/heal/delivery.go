package heal

import (
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node"
)

const (
	// A repair needs a failed probe from firstRepair after the takeover, or after the last repair. That time doubles
	// with each repair, up to repairAtLeast.
	firstRepair, repairAtLeast = 30 * time.Second, 16 * time.Minute
	// deliveredFor is how long no probe must have been misdelivered for the back-off to end.
	deliveredFor = 2 * time.Minute
)

// backoff spaces the repairs of a unit's delivery.
type backoff struct{ pause, repairedAt, seenAt time.Duration }

// repairDelivery is the owner's answer to a backup that receives its own probes.
func (m *Machine) repairDelivery(u *unit) {
	b := &u.delivery
	if m.now-b.seenAt > deliveredFor {
		b.pause = 0
	}
	for _, h := range m.others() {
		for _, p := range h.Probes {
			in, at := u.instanceOf(p.Service.Addr()), h.instant(p.Time)
			if in == nil || p.Result != fitness.Down || !p.Misdelivered {
				continue
			}
			b.seenAt = m.now
			due := at >= m.own.instant(in.Since)+firstRepair && at >= b.repairedAt+b.pause
			if due && m.now-at < evidenceLife {
				b.repairedAt, b.pause = m.now, min(max(2*b.pause, firstRepair), repairAtLeast)
				m.actions = append(m.actions, Repair{node.Misdelivered{Instance: in.Name, To: h.Name}})
			}
		}
	}
}
