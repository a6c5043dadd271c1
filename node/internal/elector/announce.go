package elector

import (
	"fmt"
	"slices"

	"quorate/config"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// announce sends gratuitous ARP or unsolicited neighbour advertisements for the given VIPs.
func (i *instance) announce(e *Elector, vips []config.Address, repeat int) {
	for range repeat {
		for _, v := range vips {
			e.emit(event.SendARP{Interface: i.dev(v), Addr: v.Prefix.Addr()})
		}
	}
}

// announceNew announces the VIPs that a reload has added or moved without changing the adverts.
func (i *instance) announceNew(e *Elector, before map[place]bool) {
	i.announce(e, slices.DeleteFunc(i.vips(), func(v config.Address) bool { return before[i.place(v)] }),
		i.cfg.GARPMasterRepeat.V)
}

// announceFrom announces the VIPs on an interface whose MAC address has changed.
func (e *Elector) announceFrom(l event.Link) {
	before := len(e.out)
	for _, i := range e.instances {
		if i.m.State() == vrrp.Master {
			i.announce(e, slices.DeleteFunc(slices.Clone(i.all), func(v config.Address) bool { return i.dev(v) != l.Name }),
				i.cfg.GARPMasterRepeat.V)
		}
	}
	if len(e.out) > before {
		e.report(event.Entry{Instance: l.Name, Event: event.EventLinkMAC, Detail: fmt.Sprintf(
			"the MAC address changed to %s; announcing the VIPs with the new address", MAC(l.MAC))})
	}
}

// armAfterStall schedules announceAgain for each owner that was stalled long enough to have a successor.
func (e *Elector) armAfterStall() {
	plainVRRP := e.can == event.Can{}
	for _, i := range e.instances {
		if i.m.Stalled(e.now) && !plainVRRP {
			i.second.announceAt = e.now + vrrp.CrossingTime
			i.updateDue(e)
		}
	}
}

// armAfterMissedTakeover schedules announceAgain, once, for a new owner whose first adverts another director has
// missed. The clients may have missed the first announcements too. In plain VRRP, that director would now take over
// and reach them, whereas they would wait here for garp_master_delay.
func (i *instance) armAfterMissedTakeover(e *Elector) {
	isNew := i.m.State() == vrrp.Master && e.now-i.m.Since() < i.cfg.GARPMasterDelay.V
	if isNew && i.second.missedTakeover != i.m.Since() {
		i.second.missedTakeover, i.second.announceAt = i.m.Since(), e.now+vrrp.CrossingTime
		i.updateDue(e)
	}
}

// announceAgain brings the clients back from another owner whose adverts do not arrive. After a stall, that one has
// yielded to this owner's first advert by now. An owner that is heard gets an announcement from the election.
func (i *instance) announceAgain(e *Elector) {
	if i.second.announceAt == 0 || e.now < i.second.announceAt {
		return
	}
	unheard := i.second.afterReturn || !i.peers.HearsRouter(e.now)
	i.second.announceAt, i.second.afterReturn = 0, false
	if i.m.State() == vrrp.Master && i.m.SendFailure() == "" && unheard {
		i.announce(e, i.all, min(1, i.cfg.GARPMasterRepeat.V))
	}
}

// A switch forgets a MAC address that sends nothing. Adverts refresh the address of their own interface,
// and garp_extra_if sends periodic announcements on the others.

// armExtra schedules the next of them.
func (i *instance) armExtra(e *Elector) {
	i.host.extraAt = never
	if len(i.vips()) > 0 && i.cfg.GARPExtra.V > 0 && len(i.extras(e)) > 0 {
		i.host.extraAt = e.now + i.cfg.GARPExtra.V
	}
}

// extras returns the first VIP on each interface that sends no adverts. Without "all", only virtual
// interfaces count.
func (i *instance) extras(e *Elector) []config.Address {
	sends := i.cfg.Interface.V
	if i.transmitMAC() != ([6]byte{}) {
		sends = i.names.own
	}
	var out []config.Address
	var seen []string
	for _, v := range i.all {
		dev := i.dev(v)
		if virtual := e.parent(dev) != dev; dev == sends || slices.Contains(seen, dev) || !virtual &&
			!i.cfg.GARPExtraAll {
			continue
		}
		seen = append(seen, dev)
		out = append(out, v)
	}
	return out
}

// extra sends the announcements that are due.
func (i *instance) extra(e *Elector) {
	if i.host.extraAt > e.now {
		return
	}
	i.announce(e, i.extras(e), 1)
	i.armExtra(e)
}
