package vrrp

func (i *Instance) announceBlock() {
	i.announce(i.cfg.GARP.MasterRepeat)
	i.active.secondAt.clear()
	if i.cfg.GARP.MasterRepeat > 0 && i.cfg.GARP.MasterDelay > 0 {
		i.active.secondAt.set(i.now + i.cfg.GARP.MasterDelay)
	}
}

func (i *Instance) armRefresh() {
	i.active.refreshAt.clear()
	if i.cfg.GARP.MasterRefresh > 0 && i.cfg.GARP.MasterRefreshRepeat > 0 {
		i.active.refreshAt.set(i.now + i.cfg.GARP.MasterRefresh)
	}
}

func (i *Instance) announce(repeat int) {
	if repeat > 0 {
		i.announced.set(i.now)
		i.push(Announce{Repeat: repeat})
	}
}

func (d Reannounce) apply(i *Instance) {
	if i.state != Master {
		i.undoYield(d.Router)
		return
	}
	i.push(Note{Kind: NoteLowerPriority, Src: d.Router,
		Detail: d.Evidence + ", so this director announced the VIPs again"})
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
	if i.cfg.GARP.LowerPrioRepeat == 0 || i.active.lowerGARPAt.on && i.now < i.active.lowerGARPAt.at {
		return
	}
	// The last advert of a preempted MASTER does not count.
	if i.last.reason != ReasonPreempt || i.now-i.last.at >= CrossingTime {
		i.active.lowerGARPAt.set(i.now + i.cfg.AdvertInt/2)
	}
	i.refuted = true
	i.announceLower()
}

// announceLower sends a block of announcements now and another after garp_lower_prio_delay.
func (i *Instance) announceLower() {
	i.announce(i.cfg.GARP.LowerPrioRepeat)
	if i.cfg.GARP.LowerPrioDelay > 0 {
		i.active.lowerAt.set(i.now + i.cfg.GARP.LowerPrioDelay)
	}
}
