package vrrp

import "net/netip"

// Yielded tells a MASTER that another router was MASTER at the same time and has stepped down.
// Neighbours may have learned the other router's MAC address, so the MASTER announces its addresses
// again. This is the out-of-band form of the last advert of a router that yields, which can be lost
// or filtered.
type Yielded struct {
	By  netip.Addr
	How string // how it is known, for people
}

func (Yielded) event() {}

func (i *Instance) yielded(e Yielded) {
	if i.state == Backup && i.master == e.By && i.lastReason == ReasonHigherPriority && i.deaf != "" &&
		i.now-i.since < i.masterInt {
		i.downBase, i.zeroFrom = i.now, e.By // each has yielded to the other
		i.downAt.set(i.now)
	}
	if i.state != Master {
		return
	}
	i.push(Note{Kind: NoteLowerPriority, Src: e.By, Detail: e.How + ": announced the VIPs again"})
	if i.cfg.GARP.LowerPrioRepeat == 0 { // as with vrrp_strict
		i.announce(i.cfg.GARP.MasterRepeat)
		return
	}
	i.refuted = true
	i.announceLower()
}

// reannounce takes the addresses back from the neighbours' ARP tables after an advert of another
// MASTER. Anyone on the segment can send one, so it acts at most once per half advert interval.
func (i *Instance) reannounce() {
	if i.cfg.GARP.LowerPrioRepeat == 0 || i.lowerGARPAt.on && i.now < i.lowerGARPAt.at {
		return
	}
	// The last advert of a preempted MASTER does not count.
	if i.lastReason != ReasonPreempt || i.now-i.since >= CrossingTime {
		i.lowerGARPAt.set(i.now + i.cfg.AdvertInt/2)
	}
	i.refuted = true
	i.announceLower()
}

// announceLower sends a block of announcements now and another after garp_lower_prio_delay.
func (i *Instance) announceLower() {
	i.announce(i.cfg.GARP.LowerPrioRepeat)
	if i.cfg.GARP.LowerPrioDelay > 0 {
		i.lowerAt.set(i.now + i.cfg.GARP.LowerPrioDelay)
	}
}
