package elector

import (
	"cmp"
	"net/netip"
	"time"

	"quorate/vrrp"
)

// hold keeps a VIP on the director that took it over early (dead_interval auto), in case the silent
// owner was only paused. That owner is still MASTER when it returns, and would win the VIP back at
// once although it lacks the connections opened meanwhile. So the successor advertises a higher
// priority for a while. The former owner yields, catches up and preempts in the ordinary way.
type hold struct {
	from     netip.Addr    // the silent owner
	priority uint8         // one above that owner's
	until    time.Duration // 0: this director has not taken over
}

// holdSettle is how long the hold outlasts the former owner's last advert: time for its cluster
// connections to recover.
const holdSettle = 5 * time.Second

// prepareHold remembers the owner that the Lookout has found silent, and returns the priority to
// take over with; 0: the instance's own.
func (i *instance) prepareHold() uint8 {
	p := i.m.MasterPriority()
	if !i.timing.Auto || p == 0 || p >= vrrp.PriorityOwner-1 || i.order != nil && i.order.Drains() {
		return 0
	}
	i.hold = hold{from: i.m.Master(), priority: p + 1}
	return p + 1
}

// holdAfter begins or ends the hold at a transition. It lasts until plain VRRP would have replaced
// the owner too.
func (i *instance) holdAfter(e *Elector, t vrrp.Transition) {
	switch h := &i.hold; {
	case t.To == vrrp.Master && t.Reason == vrrp.ReasonMasterDown && t.Priority == h.priority:
		h.until = e.now + i.m.MasterDownInterval() + i.cfg.AdvertInt.V
	case h.until != 0:
		if t.To == vrrp.Fault && t.From == vrrp.Master {
			i.unnoticedBy = h.from
		}
		h.until = e.now
	default:
		*h = hold{}
	}
}

// extend runs for each accepted advert.
func (h *hold) extend(now time.Duration, src netip.Addr) {
	if h.until > now && src == h.from {
		h.until = max(h.until, now+holdSettle)
	}
}

func (h *hold) deadline() time.Duration { return cmp.Or(h.until, never) }

// endHold restores the priority when the hold is over.
func (i *instance) endHold(e *Elector) {
	if i.hold.deadline() <= e.now {
		i.hold = hold{}
		i.evaluate(e)
	}
}

// held applies the hold to a priority. A drained director keeps nothing.
func (i *instance) held(sum vrrp.Evaluation) vrrp.Evaluation {
	if i.hold.until != 0 && (i.order == nil || !i.order.Drains()) {
		sum.Priority = max(sum.Priority, i.hold.priority)
	}
	return sum
}
