package peers

import (
	"net/netip"
	"time"

	"quorate/internal/rules/fitness"
	"quorate/node/internal/event"
	"quorate/vrrp"
)

// worseMaster is a director that stays master although this one has the higher priority. This
// director's adverts may be lost on the way to it.
type worseMaster struct {
	name        string
	src         netip.Addr
	first, last time.Duration // its adverts

	askedTwice bool
	denied     time.Duration  // its first reply that it does not hear this director
	fitness    *fitness.Facts // by its last such reply

	polled     time.Duration // the last PollDelivery
	hear, miss int           // the replies to it, without this master's
	othersHear bool          // the result of the previous poll: the fault is on this master's side

	unheard bool // see AwaitsAnnouncement
}

// CheckDelivery asks whether src receives this director's adverts. It runs after each advert of a
// worse master, see vrrp.Instance.OtherMaster.
//
// A master that neither replies nor yields within a master-down interval does not receive them. That
// verdict needs a third director. Two cannot tell lost adverts from a master that receives nothing at
// all, and yielding to such a master would cut the clients off.
func (p *Instance) CheckDelivery(now time.Duration, src netip.Addr) {
	name, w := p.view.Members.Name(src), &p.worse
	if name == "" || !p.Ask {
		return
	}
	if w.name != name || now-w.last > 2*p.Interval {
		*w = worseMaster{name: name, src: src, first: now}
		p.view.cancel(&p.open[AskDelivery])
		p.view.cancel(&p.open[PollDelivery])
	}
	w.last, w.askedTwice = now, false
	if p.router.State() == vrrp.Master && len(p.view.Members.except(src)) > 0 {
		if p.open[PollDelivery] == 0 || now-w.polled >= p.Interval/2 {
			w.othersHear, w.polled, w.hear, w.miss = w.hear > w.miss, now, 0, 0
			p.ask(now, PollDelivery, event.PeerQuery{Owner: p.Source})
		}
		if now-w.first >= p.router.MasterDownInterval() && p.notDelivered(now, false) {
			return
		}
	}
	p.ask(now, AskDelivery, event.PeerQuery{Owner: p.Source, Of: name})
}

func (p *Instance) hears(r event.PeerReply) bool { return r.Hears && r.Age < 2*p.Interval }

func (p *Instance) pollReply(r event.PeerReply) {
	switch w := &p.worse; {
	case r.From == w.name:
	case p.hears(r):
		w.hear++
	default:
		w.miss++
	}
}

// deliveryReply believes a "no" only the second time, because a query may overtake the advert.
func (p *Instance) deliveryReply(now time.Duration, r event.PeerReply) {
	w := &p.worse
	if r.From != w.name || now-w.last > 2*p.Interval {
		return
	}
	p.view.cancel(&p.open[AskDelivery])
	if p.hears(r) {
		w.unheard = false
		p.report(Delivered{Peer: w.src, Yes: true})
		return
	}
	w.fitness = r.Fitness
	if w.denied == 0 {
		w.denied = now
	}
	if w.askedTwice {
		p.notDelivered(now, true)
		return
	}
	w.askedTwice = true
	p.ask(now, AskDelivery, event.PeerQuery{Owner: p.Source, Of: w.name})
}

// notDelivered handles evidence that the worse master does not hear this director, and reports whether
// that became a finding.
//
// That master must announce the VIPs after this director has yielded. If it is reachable, ReportYield
// makes it do so, and with a virtual MAC its adverts are enough. Otherwise the finding waits for its
// next announcement. A master that has only just become reachable may still yield itself.
func (p *Instance) notDelivered(now time.Duration, reachable bool) bool {
	w := &p.worse
	settled := !reachable && w.denied == 0 || now-w.denied >= p.Interval/2
	w.unheard = p.router.State() == vrrp.Master && settled && !w.othersHear
	if !w.unheard || !reachable && !p.VirtualMAC {
		return false
	}
	p.Announced(w.src)
	return true
}

// AwaitsAnnouncement reports whether this director waits for the worse master to announce the VIPs, so
// that it can yield. Meanwhile it must not announce them itself.
func (p *Instance) AwaitsAnnouncement(now time.Duration) bool {
	return p.worse.unheard && now-p.worse.last <= 2*p.Interval
}

// Announced ends that wait: src, which does not receive this director's adverts, has announced the VIPs.
func (p *Instance) Announced(src netip.Addr) {
	p.worse.unheard = false
	f := Delivered{Peer: src}
	if w := &p.worse; w.src == src {
		f.Member, f.For, f.Fitness = w.name, w.last-w.first, w.fitness
	}
	p.report(f)
}

// WorseMaster returns the director that CheckDelivery last asked.
func (p *Instance) WorseMaster() (name string, src netip.Addr) { return p.worse.name, p.worse.src }
