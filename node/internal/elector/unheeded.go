package elector

import (
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// rival is another director that stays master although this one has the higher priority.
type rival struct {
	asked       uint64 // the question whether it hears this host
	again       bool   // that is the second one
	name        string
	src         netip.Addr
	first, last time.Duration // its adverts
	denied      time.Duration // its first answer that it does not hear this host
	poll        uint64        // the question to all whether they hear this host
	polled      time.Duration // when that was
	hear, deaf  int           // their answers, without the rival's
	heard       bool          // the result of the previous poll: the fault is on the rival's side
	unheard     bool          // the rival does not hear this host, see told
}

// wonder runs after each advert of a rival and asks whether it hears this host, see vrrp.Unsure.
// A rival that neither answers nor yields within a master-down interval does not. That verdict
// needs a third director, because two cannot tell an unheard owner from a rival that receives
// nothing, and yielding to such a rival would cut the clients off.
func (i *instance) wonder(e *Elector) {
	src := i.m.Unsure()
	if !src.IsValid() || !e.can.Ask || !e.cluster().Asks(i.cfg.Name) {
		return
	}
	name, r := e.member(src), &i.heedless
	if name == "" {
		return
	}
	if r.name != name || e.now-r.last > 2*i.cfg.AdvertInt.V {
		*r = rival{name: name, src: src, first: e.now}
	}
	r.last, r.again = e.now, false
	witnessed := i.m.State() == vrrp.Master && len(e.witnesses(src)) > 0
	if witnessed && (r.poll == 0 || e.now-r.polled >= i.cfg.AdvertInt.V/2) {
		r.heard = r.hear > r.deaf
		r.poll, r.polled, r.hear, r.deaf = e.question(), e.now, 0, 0
		e.emit(event.AskWitnesses{ID: r.poll, Instance: i.cfg.Name, Owner: i.source})
	}
	if witnessed && e.now-r.first >= i.m.MasterDownInterval() {
		i.told(e, false, false)
	}
	if !witnessed || i.m.State() == vrrp.Master {
		i.askRival(e)
	}
}

// polled takes an answer.
func (i *instance) polled(ev event.Testimony) {
	switch r := &i.heedless; {
	case r.poll != ev.ID || r.name == ev.From:
	case ev.Hears && ev.Age < 2*i.cfg.AdvertInt.V:
		r.hear++
	default:
		r.deaf++
	}
}

func (i *instance) askRival(e *Elector) {
	i.heedless.asked = e.question()
	e.emit(event.AskWitnesses{ID: i.heedless.asked, Instance: i.cfg.Name, Owner: i.source, Of: i.heedless.name})
}

// heeded takes the answer. A no counts when it comes twice, for a question may overtake the advert
// that it is about.
func (i *instance) heeded(e *Elector, ev event.Testimony) {
	r := i.heedless
	if r.asked != ev.ID || r.name != ev.From || e.now-r.last > 2*i.cfg.AdvertInt.V {
		return
	}
	hears := ev.Hears && ev.Age < 2*i.cfg.AdvertInt.V
	if !hears && r.denied == 0 {
		i.heedless.denied = e.now
	}
	if !hears && !r.again {
		i.heedless.again = true
		i.askRival(e)
		return
	}
	i.heedless.asked = 0
	i.told(e, hears, true)
}

// told takes the verdict on whether the rival hears this host. A rival that does not must announce
// the VIPs after this owner has yielded. If it is reachable, reportYield makes it do so. Otherwise
// this owner only stops announcing, and yields when the rival announces next; with a virtual MAC the
// rival's adverts are enough. A rival that has only just become reachable may still yield itself.
func (i *instance) told(e *Elector, hears, reachable bool) {
	r := &i.heedless
	settled := !reachable && r.denied == 0 || e.now-r.denied >= i.cfg.AdvertInt.V/2
	r.unheard = !hears && i.m.State() == vrrp.Master && settled && !r.heard
	if hears || r.unheard && (reachable || i.cfg.UseVMAC != nil && i.cfg.UseVMAC.IPVLAN == "") {
		r.unheard = false
		i.tellHeard(e, hears)
	}
}

// awaitsRival reports whether this owner has stopped announcing and waits for the rival to do so.
func (i *instance) awaitsRival(e *Elector) bool {
	return i.heedless.unheard && e.now-i.heedless.last <= 2*i.cfg.AdvertInt.V
}

// yieldToRival steps down if a claim is the announcement that this owner has waited for, and is
// certainly later than its own last one.
func (i *instance) yieldToRival(e *Elector, ev event.Claimed) bool {
	if !i.awaitsRival(e) {
		return false
	}
	if ev.What != "ARP reply" && e.now-i.announced >= vrrp.CrossingTime && slices.ContainsFunc(e.census.rows,
		func(r *censusRow) bool { return r.known && r.MAC == ev.MAC && r.src == i.heedless.src }) {
		i.heedless.unheard = false
		i.tellHeard(e, false)
	}
	return true
}

func (i *instance) tellHeard(e *Elector, hears bool) {
	if i.m.Mute() == "" {
		i.muteSince = e.now
	}
	i.step(e, vrrp.Heeded{By: i.heedless.src, Hears: hears})
}
