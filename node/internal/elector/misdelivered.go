package elector

import (
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// repairDelivery does what an owner does after a second owner: it announces its VIPs, and runs
// notify_master_rx_lower_pri, which can point a provider's address at this host again.
func (e *Elector) repairDelivery(ev event.Misdelivered) {
	for _, i := range e.instances {
		if i.cfg.Name != ev.Instance || i.m.State() != vrrp.Master {
			continue
		}
		detail := "the network delivers a VIP to " + ev.To + ", so this director announced the VIPs again"
		if i.cfg.NotifyMasterRxLowerPri != nil {
			detail += " and ran notify_master_rx_lower_pri"
		}
		e.report(event.Entry{Instance: i.cfg.Name, Event: event.EventVRRPHealing, Warn: true, Detail: detail})
		i.handle(e, vrrp.Announce{Repeat: max(i.cfg.GARPMasterRepeat.V, 1)})
		i.notify(e, "MASTER_RX_LOWER_PRI")
	}
}
