package node

import (
	"net/netip"
	"slices"
	"time"

	"quorate/vrrp"
)

// rival is another director that goes on as owner although this one is better.
type rival struct {
	asked       uint64 // the question whether it hears this host
	again       bool   // that is the second one
	name        string
	src         netip.Addr
	first, last time.Duration // its adverts
	poll        uint64        // the question to all whether they hear this host
	polled      time.Duration // when that was
	hear, deaf  int           // their answers, without the rival's
	unheard     bool          // the rival does not hear this host, see told
}

// wonder asks another director whether it hears this host, see vrrp.Unsure. One that takes no heed
// for as long as a backup waits does not, whatever becomes of the question.
func (i *instance) wonder(e *Elector) {
	src := i.m.Unsure()
	if !src.IsValid() || !e.can.Ask || !e.cluster().Asks(i.cfg.Name) {
		return
	}
	at := slices.IndexFunc(e.neighbours, func(n Neighbour) bool { return n.sends(src) })
	if at < 0 {
		return
	}
	r := &i.heedless
	if name := e.neighbours[at].Name; r.name != name || e.now-r.last > 2*i.cfg.AdvertInt.V {
		*r = rival{name: name, src: src, first: e.now}
	}
	r.last = e.now
	left := i.m.MasterDownInterval() - (e.now - r.first)
	if i.m.State() == vrrp.Master && r.poll == 0 && left < i.cfg.AdvertInt.V*3/2 && len(e.witnesses(src)) > 0 {
		i.poll(e)
	}
	switch {
	case i.m.State() != vrrp.Master || left > 0:
		r.again = false
		i.askRival(e)
	case r.poll > 0 && e.now-r.polled < i.cfg.AdvertInt.V/2: // they are about to answer
	case r.hear > r.deaf: // it is the other one whose port or packet filter is to blame
		i.poll(e)
	default:
		i.told(e, false, false)
	}
}

// poll asks all others whether they hear this host. Their answers are there when the rival's next
// advert is.
func (i *instance) poll(e *Elector) {
	r := &i.heedless
	r.asked = 0 // an answer that comes now is of the past
	r.poll, r.polled, r.hear, r.deaf = e.question(), e.now, 0, 0
	e.emit(AskWitnesses{ID: r.poll, Instance: i.cfg.Name, Owner: i.source})
}

// polled takes an answer.
func (i *instance) polled(ev Testimony) {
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
	e.emit(AskWitnesses{ID: i.heedless.asked, Instance: i.cfg.Name, Owner: i.source, Of: i.heedless.name})
}

// heeded takes the answer. A no counts when it comes twice, for a question may overtake the advert
// that it is about.
func (i *instance) heeded(e *Elector, ev Testimony) {
	r := i.heedless
	if r.asked != ev.ID || r.name != ev.From || e.now-r.last > 2*i.cfg.AdvertInt.V {
		return
	}
	hears := ev.Hears && ev.Age < 2*i.cfg.AdvertInt.V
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
// rival's adverts are enough. At first the rival may still yield over the cluster channel itself.
func (i *instance) told(e *Elector, hears, reachable bool) {
	r := &i.heedless
	r.unheard = !hears && i.m.State() == vrrp.Master && e.now-r.first >= i.cfg.AdvertInt.V/2
	if hears || r.unheard && (reachable || i.cfg.UseVMAC != nil && i.cfg.UseVMAC.IPVLAN == "") {
		r.unheard = false
		i.tellHeard(e, hears)
	}
}

// awaitsRival reports whether this owner has stopped announcing and waits for the rival to do so.
func (i *instance) awaitsRival(e *Elector) bool {
	return i.heedless.unheard && e.now-i.heedless.last <= 2*i.cfg.AdvertInt.V
}

// yieldToRival steps down if a claim is the announcement that this owner has waited for.
func (i *instance) yieldToRival(e *Elector, ev Claimed) bool {
	if !i.awaitsRival(e) {
		return false
	}
	if ev.What != "ARP reply" && slices.ContainsFunc(e.census.rows,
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
