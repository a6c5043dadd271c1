package elector

import (
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// An owner may get nothing of what is sent to it while its adverts go out: its packet filter was loaded
// without the rules that matter, or its port is half dead. Its clients are cut off, and by VRRP nobody
// takes over. So backups ask it all the time whether it is there. If neither its daemon nor its host
// answers a majority of the directors, the next in line takes its addresses as if that had been ordered,
// until it answers again.

const (
	contactEvery = time.Second
	// contactMissed questions in a row without an answer have the others asked.
	contactMissed = 2
	// contactGone is when one that owns nothing any more is asked no longer.
	contactGone = 10
	// Of the last contactPings, after which a loss counts, and with which it is over. A host that stood
	// still for a moment lost them in a row, which is less than contactBursts.
	contactPings  = 60
	contactLossy  = 10
	contactClean  = 4
	contactBursts = 5
	// contactLasts is for how long it must answer again before it gets its addresses back: it has to
	// hear the adverts of the director that took over before that one is no longer the better one.
	contactLasts = 5 * time.Second
)

// contact is what this director knows of another one that owns addresses here.
type contact struct {
	name     string     // of that director
	addr     netip.Addr // from which it sends adverts
	instance string     // one of those that it owns
	iface    string
	rank     uint8         // this director's priority for it
	next     time.Duration // question
	id       uint64        // the last one
	missed   int           // questions since its last answer
	silent   time.Duration // when the last of contactMissed questions was asked
	answers  time.Duration // since then it answers
	poll     uint64        // the question to all whether it answers them
	agree    []string      // those whom it does not answer either
	check    uint64        // the ping of another director: pings get through
	checked  bool
	lost     uint64        // pings without an answer, the last one is bit 0
	pings    int           // how many there were, at most contactPings
	lossy    bool          // many get lost
	lossAt   time.Duration // since then
}

// inTouch finds whom to ask. Of an instance that needs a lease the owner loses it when it is cut off.
func (i *instance) inTouch(e *Elector) (c contact, ok bool) {
	owner := i.m.Master()
	at := slices.IndexFunc(e.neighbours, func(n event.Neighbour) bool { return n.Sends(owner) })
	if i.m.State() != vrrp.Backup || !owner.IsValid() || at < 0 || i.order != nil || i.leased(e) ||
		!e.cluster().Asks(i.cfg.Name) || i.m.MasterPriority() >= vrrp.PriorityOwner-1 {
		return c, false
	}
	return contact{name: e.neighbours[at].Name, addr: owner, instance: i.cfg.Name, iface: i.cfg.Interface.V,
		rank: i.m.Priority(), answers: e.now}, true
}

// keepTouch comes after every step. looked is false while adverts may lie unread.
func (e *Elector) keepTouch(looked bool) {
	if e.touchedAt != e.owners {
		e.touchedAt = e.owners
		old := e.contacts
		e.contacts = nil
		add := func(c contact) {
			same := func(o contact) bool { return o.name == c.name && o.addr == c.addr }
			if slices.ContainsFunc(e.contacts, same) {
				return
			}
			if at := slices.IndexFunc(old, same); at >= 0 {
				old[at].instance, old[at].iface, old[at].rank = c.instance, c.iface, c.rank
				c = old[at]
			} else {
				c.again(e)
			}
			e.contacts = append(e.contacts, c)
		}
		for _, c := range old {
			if c.missed > 0 && c.missed < contactGone && e.member(c.addr) != "" || slices.ContainsFunc(e.reliefs, func(o event.VIPOrder) bool { return o.Relieves == c.name }) {
				add(c)
			}
		}
		for _, i := range e.instances {
			if c, ok := i.inTouch(e); ok && e.can.Ask && i.deadInterval(e) > 0 && len(e.neighbours) > 1 {
				add(c)
			}
		}
	}
	for k := range e.contacts {
		if c := &e.contacts[k]; looked && c.next <= e.now {
			c.judge(e)
			c.count(e.now)
			if c.ask(e); c.missed == contactGone {
				e.touchedAt = 0
			}
		}
	}
}

// again sets the next question. If their clocks are right all backups ask in the same second, the best one
// first: that one takes over.
func (c *contact) again(e *Elector) {
	late := time.Duration(256-int(c.rank)) * contactEvery / 2 / 256
	c.next = e.now + contactEvery - (e.now+e.clock-late)%contactEvery
}

// ask asks the owner, and all others too when it does not answer.
func (c *contact) ask(e *Elector) {
	c.again(e)
	c.missed++
	c.id, c.poll, c.agree, c.check, c.checked = e.question(), 0, nil, 0, false
	c.lost = c.lost<<1 | 1
	q := event.AskWitnesses{ID: c.id, Instance: c.instance, Owner: c.addr, Of: c.name, Interface: c.iface,
		Routine: c.missed == 1}
	if c.missed == contactMissed {
		c.silent = e.now
	}
	if c.missed > contactMissed {
		c.poll, q.Of = c.id, ""
		for _, n := range e.neighbours {
			if n.Name != c.name && len(n.Sources) > 0 {
				c.check = e.question()
				e.emit(event.AskWitnesses{ID: c.check, Instance: c.instance, Owner: n.Sources[0], Of: n.Name,
					Interface: c.iface})
				break
			}
		}
	}
	e.emit(q)
}

// count looks back at the last ping. This director's own delay is no loss.
func (c *contact) count(now time.Duration) {
	if c.id == 0 {
		return
	}
	if now-c.next > contactEvery/10 {
		c.lost &^= 1
	}
	c.pings = min(c.pings+1, contactPings)
	seen := c.lost & (1<<contactPings - 1)
	lost, bursts := bits.OnesCount64(seen), bits.OnesCount64(seen&^(seen<<1))
	switch {
	case !c.lossy && lost >= contactLossy && bursts >= contactBursts && lost < c.pings:
		c.lossy, c.lossAt = true, now
	case lost <= contactClean || c.pings == contactPings && lost == contactPings: // that is another matter
		c.lossy = false
	}
}

// loses is the condition that many packets to an owner get lost, which no election can see.
func (c *contact) loses() event.Condition {
	return event.Condition{Kind: event.EventLinkLoss, Subject: c.name, SinceAt: c.lossAt,
		Text: "high packet loss on the path to " + c.name + "; client traffic may be affected too",
		Todo: "clusterctl doctor --all", Peer: c.addr.String()}
}

// reached takes news that it answers.
func (c *contact) reached(now time.Duration) {
	if c.missed > 1 {
		c.answers = now
	}
	c.missed, c.poll = 0, 0
}

func (e *Elector) touched(ev event.Event) {
	for k := range e.contacts {
		c := &e.contacts[k]
		switch ev := ev.(type) {
		case event.Echoed:
			if ev.ID == c.id {
				c.reached(e.now)
				c.lost &^= 1
			}
			c.checked = c.checked || ev.ID == c.check
		case event.Testimony:
			if ev.From == c.name {
				c.reached(e.now)
			} else if ev.ID == c.poll && ev.Missed && !slices.Contains(c.agree, ev.From) {
				c.agree = append(c.agree, ev.From)
			}
		}
	}
}

// judge comes when the last question had its time.
func (c *contact) judge(e *Elector) {
	relieved := func(o event.VIPOrder) bool { return o.Relieves == c.name }
	if c.missed == 0 && e.now-c.answers >= contactLasts && slices.ContainsFunc(e.reliefs, relieved) {
		e.reliefs = slices.DeleteFunc(slices.Clone(e.reliefs), relieved) // instances point into the old list
		e.obey()
	}
	if c.poll != 0 && c.checked && 2*(len(c.agree)+1) > len(e.neighbours)+1 {
		c.relieve(e)
	}
}

// relieve takes over from it. One that sends no adverts either is dead: the others replace it by VRRP,
// the best one first.
func (c *contact) relieve(e *Elector) {
	for _, i := range e.instances {
		sends := func(v voice) bool { return v.from == c.addr && v.at > c.silent }
		did := func(v voice) bool { // it before this one
			return v.from != c.addr && v.from.IsValid() && e.now-v.at < i.m.MasterDownInterval()
		}
		if o, ok := i.inTouch(e); !ok || i.deadInterval(e) == 0 || o.name != c.name || !slices.ContainsFunc(i.voices[:], sends) ||
			slices.ContainsFunc(i.voices[:], did) {
			continue
		}
		order := event.VIPOrder{Instance: i.cfg.Name, Relieves: c.name}
		for _, o := range e.instances {
			if o.isCalled(i.cfg.Name) { // above the owner, whatever checks take from it
				order.Priority = max(order.Priority,
					int(o.m.MasterPriority())+1+int(o.basePriority())-int(o.m.Priority()))
			}
		}
		if order.Check() == nil {
			e.reliefs = append(e.reliefs, order)
			e.obey()
		}
	}
}

// relieved is from where the director sends adverts that the instance was taken from.
func (i *instance) relieved(e *Elector) (a netip.Addr) {
	for _, c := range e.contacts {
		if i.order != nil && c.name == i.order.Relieves {
			a = c.addr
		}
	}
	return a
}

// relieves tells of it for as long as it lasts.
func (i *instance) relieves(e *Elector) (c event.Condition, is bool) {
	if i.order == nil || i.order.Relieves == "" || i.m.State() != vrrp.Master {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPCutOff, Subject: i.cfg.Name, Reported: true, SinceAt: i.changed,
		Text: i.order.Relieves + " sends adverts but does not respond to peers or ping, so this director " +
			"took over; the VIP moves back when it responds again",
		Peer: i.relieved(e).String()}, true // what is to be done there stands beside the director itself
}
