package node

import (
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
	applied  bool
}

// holdSettle is how long the hold outlasts the former owner's last advert: time for its cluster
// connections to recover.
const holdSettle = 5 * time.Second

// prepareHold remembers the owner that the Lookout has found silent.
func (i *instance) prepareHold() {
	if p := i.m.MasterPriority(); i.timing.Auto && !i.hold.applied && p > 0 && p < vrrp.PriorityOwner-1 {
		i.hold = hold{from: i.m.Master(), priority: p + 1}
	}
}

// holdAfter begins or ends the hold at a transition. It lasts until plain VRRP would have replaced
// the owner too.
func (i *instance) holdAfter(e *Elector, t vrrp.Transition) {
	h := &i.hold
	switch {
	case t.To == vrrp.Master && t.Reason == vrrp.ReasonMasterDown && h.from.IsValid() && h.from == i.gotFrom &&
		e.now-i.gotAt < i.m.MasterDownInterval()-i.m.SkewTime():
		h.until = e.now + i.m.MasterDownInterval() + i.cfg.AdvertInt.V
	case h.applied:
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

// deadline is when updateHold has something to do.
func (h *hold) deadline(now time.Duration) time.Duration {
	switch {
	case h.until == 0:
		return never
	case !h.applied:
		return now
	}
	return h.until
}

// updateHold raises or restores the priority.
func (i *instance) updateHold(e *Elector) {
	if i.hold.deadline(e.now) > e.now {
		return
	}
	if i.hold.applied = e.now < i.hold.until; !i.hold.applied {
		i.hold = hold{}
	}
	i.evaluate(e)
}

// held applies the hold to a priority. A drained director keeps nothing.
func (i *instance) held(sum vrrp.Evaluation) vrrp.Evaluation {
	if h := i.hold; h.applied && sum.Priority < h.priority && (i.order == nil || !i.order.Drains()) {
		sum.Priority = h.priority
		sum.Detail = "raised for a few seconds after a fast takeover, in case " + h.from.String() + " returns"
	}
	return sum
}
