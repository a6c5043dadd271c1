package elector

import "quorate/node/internal/event"

// strictDrops is the condition that strict mode keeps clients from the VIPs. Backups report it too, so that a
// failover neither ends nor begins it. Without an accept line it is a remark, because a gateway address needs no
// packets of its own.
func (i *instance) strictDrops() (c event.Condition, is bool) {
	if !i.cfg.StrictDrops() {
		return c, false
	}
	c = event.Condition{Kind: event.EventVRRPStrict, Subject: i.cfg.Name, SinceAt: i.last.at,
		Text: "in strict mode the owner drops all packets to the VIPs, so clients cannot reach a service on them",
		Todo: i.cfg.StrictRemedy(), Remark: true}
	if i.cfg.AcceptIgnored.Set {
		c.Text, c.Remark = c.Text+". VRRP version 2 ignores accept", false
	}
	return c, true
}
