package stranded

import (
	"net/netip"
	"slices"
	"time"
)

// A new owner holds its resets back until it has the former owner's connections. A handshake that was answered
// with a SYN cookie is on no list, and its client hangs meanwhile. So the hold ends as soon as the list is final
// and in the kernel.

// holdLasts is how long after a move the new owner may hold its resets back.
const holdLasts = 4 * time.Second

// EndHold lets the resets of a VIP leave this host again. It runs in order with Forward.
type EndHold struct{ VIP netip.Addr }

func (EndHold) action() {}

// listState is what a director that has just lost a VIP says about its list.
type listState string

const (
	growing listState = "growing"
	final   listState = "final"
)

func (m *Machine) listStateOf(v *vip) listState {
	switch {
	case v.standing.isMaster() || v.movedAt == 0 || m.now-v.movedAt >= holdLasts:
		return ""
	case v.isFinishing() && !v.isListed:
		return growing
	}
	return final
}

// endHold emits one EndHold for each tenure.
func (m *Machine) endHold(v *vip) {
	v.holdEnded = v.holdEnded && v.held()
	if v.holdEnded || !v.unrivalled || v.request != noRequest {
		return
	}
	var states []listState
	for c, e := range m.entriesOf(v) {
		if c.live(m.now) {
			states = append(states, e.List)
		}
	}
	isBehind := func(p *passage) bool {
		return p.list == nil || p.sums != p.list.book.sums || p.list.missing != [pageCount]bool{}
	}
	isPassing := v.fwd.stage == unforwarded || v.fwd.stage == passing && !slices.ContainsFunc(v.fwd.passages, isBehind)
	if isPassing && slices.Contains(states, final) && !slices.Contains(states, growing) {
		v.holdEnded = true
		m.emit(EndHold{v.Addr})
	}
}
