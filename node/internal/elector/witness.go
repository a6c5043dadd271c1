package elector

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

// doubt is a question to the witnesses.
type doubt struct {
	id      uint64
	asked   time.Duration
	ends    time.Duration // of the wait that it is about
	owner   netip.Addr
	answers []event.Testimony
	// The owner's own word that it lives is good for nothing if its port is dead, so its host must
	// answer too. Then it is adverts alone that do not arrive.
	owns, echoed bool
	age          time.Duration // of the owner's last advert, by its own account
	judged       bool          // what witnesses have heard comes first: it tells when the last advert was sent
	name         string        // of the owner
	priority     uint8
}

// says is what owns and echoed mean together.
func (d *doubt) says() string {
	return d.name + " confirms that it is the owner, but its adverts do not reach this host"
}

// voice is a router whose adverts come to an instance, and when the last one did.
type voice struct {
	from netip.Addr
	at   time.Duration
}

// hears notes an advert, of two routers at a time: two owners are heard in turn. Who has said that
// it leaves is not an owner that others need to wait for.
func (i *instance) hears(p vrrp.Packet, now time.Duration) {
	v := &i.voices
	if v[0].from != p.Src {
		v[0], v[1] = v[1], v[0]
	}
	v[0] = voice{p.Src, now}
	if prio, ok := p.Priority(); ok && prio == vrrp.PriorityStop {
		v[0] = voice{}
	}
}

// Testify answers the question of another director.
func (e *Elector) Testify(now time.Duration, q event.AskWitnesses) event.Testimony {
	t := event.Testimony{ID: q.ID, Missed: slices.ContainsFunc(e.contacts,
		func(c contact) bool { return c.addr == q.Owner && c.missed >= contactMissed })}
	now = max(now, e.now)
	for _, i := range e.instances {
		if i.cfg.Name != q.Instance {
			continue
		}
		t.Holds, t.Was = i.holding(e, now, q.Addr), i.reigned(now, q.Addr)
		if i.m.State() == vrrp.Master && i.source == q.Owner {
			t.Owns, t.Age, t.Priority = true, now-i.advertised, i.m.Priority()
			return t
		} else if i.m.State() == vrrp.Master && q.Priority > 0 {
			t.Owner, t.Priority = i.source, i.m.Priority()
			return t
		}
		if i.m.State() == vrrp.Master && q.Of == "" && !q.Addr.IsValid() {
			t.Owner = i.source // the asker follows an owner of the past
		}
		for _, v := range i.voices {
			if v.from == q.Owner && q.Owner.IsValid() {
				t.Hears, t.Age = true, now-v.at
				if q.Seek && q.Addr == i.first() {
					t.Seen = i.sightings(now)
				}
				return t
			}
		}
	}
	return t
}

// doubts returns when the witnesses are to be asked, never if they need not be.
func (i *instance) doubts(e *Elector) time.Duration {
	d, ok := i.m.Doubts()
	at := max(d.At, i.doubt.asked+d.Every)
	if i.doubt.asked == 0 { // it has turned deaf without having asked
		at = max(at, e.now)
	}
	if !ok || at >= d.Ends || !e.can.Ask || !e.cluster().Asks(i.cfg.Name) || len(e.neighbours) == 0 {
		return never
	}
	return max(at, e.now) // the last question may be of long ago, and the driver would call itself late
}

// witnesses are the other directors but for the owner.
func (e *Elector) witnesses(owner netip.Addr) []event.Neighbour {
	return slices.DeleteFunc(slices.Clone(e.neighbours), func(n event.Neighbour) bool { return n.Sends(owner) })
}

// question numbers one. A worker before this one may have asked too.
func (e *Elector) question() uint64 {
	e.questions = max(e.questions+1, uint64(e.now))
	return e.questions
}

// ask comes with every Tick.
func (i *instance) ask(e *Elector) {
	if i.doubts(e) > e.now {
		return
	}
	d, _ := i.m.Doubts()
	i.doubt = doubt{id: e.question(), asked: e.now, ends: d.Ends, owner: d.Owner}
	if at := slices.IndexFunc(e.neighbours, func(n event.Neighbour) bool { return n.Sends(d.Owner) }); at >= 0 {
		i.doubt.name = e.neighbours[at].Name
	}
	e.emit(event.AskWitnesses{ID: i.doubt.id, Instance: i.cfg.Name, Owner: d.Owner, Interface: i.cfg.Interface.V})
	e.emit(event.RefreshHeard{Interface: i.cfg.Interface.V})
}

func (e *Elector) echoed(ev event.Echoed) {
	e.touched(ev)
	for _, i := range e.instances {
		if i.doubt.id == ev.ID {
			i.doubt.echoed = true
			i.trust(e)
		}
		if i.better.id == ev.ID {
			i.better.echoed = true
			i.yieldUnheard(e)
		}
	}
}

// trust has the instance wait on if the owner says that it is, and its host answers.
func (i *instance) trust(e *Elector) {
	d := i.doubt
	if now, ok := i.m.Doubts(); !d.owns || !d.echoed || !ok || now.Ends != d.ends ||
		!d.judged && len(e.witnesses(d.owner)) > 0 {
		return
	}
	i.turnsDeaf(e)
	i.step(e, vrrp.Vouched{Owner: d.owner, Age: e.now - d.asked + d.age, How: d.says()})
}

func (e *Elector) testimony(ev event.Testimony) {
	e.touched(ev)
	for _, i := range e.instances {
		i.heeded(e, ev)
		i.polled(ev)
		i.proven(e, ev)
		if i.claimed == ev.ID && ev.Priority > 0 && !ev.Owns {
			i.contested(e, event.AskWitnesses{Owner: ev.Owner, Priority: ev.Priority})
		}
		if i.better.id == ev.ID && i.better.name == ev.From {
			// Its claim may have been delayed, so its present priority counts.
			i.better.owns, i.better.priority = ev.Owns, cmp.Or(ev.Priority, i.better.priority)
			i.yieldUnheard(e)
		}
		d := &i.doubt
		if d.id == ev.ID && i.m.Deaf() != "" && e.member(ev.Owner) == ev.From && ev.Owner.IsValid() {
			// This only names the owner to ask next time. It is too old to extend the wait.
			i.step(e, vrrp.Vouched{Owner: ev.Owner, Age: never})
		}
		if d.id == ev.ID && ev.From == d.name {
			d.owns, d.age = ev.Owns, max(ev.Age, 0)
			i.trust(e)
			continue
		}
		if d.id != ev.ID || slices.ContainsFunc(d.answers,
			func(o event.Testimony) bool { return o.From == ev.From }) ||
			!slices.ContainsFunc(e.witnesses(d.owner), func(n event.Neighbour) bool { return n.Name == ev.From }) {
			continue
		}
		if d.answers = append(d.answers, ev); len(d.answers) == len(e.witnesses(d.owner)) {
			i.judge(e)
		}
	}
}

// judge comes when all witnesses have answered, or when the wait is over.
func (i *instance) judge(e *Elector) {
	i.weigh(e)
	i.doubt.judged = true
	i.trust(e)
}

// weigh extends the wait if more witnesses hear the owner than not. A witness that has missed an
// advert itself does not count: the owner may be dead.
func (i *instance) weigh(e *Elector) {
	d := i.doubt
	i.doubt.answers = nil
	now, ok := i.m.Doubts()
	if !ok || now.Ends != d.ends || len(d.answers) == 0 {
		return
	}
	var by []string
	age := time.Duration(0)
	for _, t := range d.answers {
		// reckoned from the question: the time that an answer takes makes no advert younger
		if heard := e.now - d.asked + max(t.Age, 0); t.Hears && heard < now.Missed && t.Age < now.Every*3/2 {
			by = append(by, t.From)
			age = max(age, heard)
		}
	}
	if 2*len(by) > len(d.answers) {
		slices.Sort(by)
		i.turnsDeaf(e)
		i.step(e, vrrp.Vouched{Owner: d.owner, Age: age, How: "its adverts reach " +
			strings.Join(by, " and ") +
			" but not this host"})
	}
}

// turnsDeaf comes each time it is said that the owner lives.
func (i *instance) turnsDeaf(e *Elector) {
	if i.m.Deaf() == "" {
		i.deafSince = e.now
	}
}

// deaf tells of an owner that others hear and this host does not.
func (i *instance) deaf() (c event.Condition, is bool) {
	how := i.m.Deaf()
	if how == "" {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPDeaf, Subject: i.cfg.Name, Reported: true, SinceAt: i.deafSince,
		Peer: i.m.Master().String(),
		Text: fmt.Sprintf(
			"this director receives no adverts from the owner %v, so a failover could be delayed: %s",
			i.m.Master(), how),
		Todo: "clusterctl doctor names any firewall rule that drops the adverts; if there is none: run " +
			"tcpdump -ni " +
			i.cfg.Interface.V + " vrrp, and look for IGMP snooping without a querier or a switch port that " +
			"works in one direction only"}, true
}
