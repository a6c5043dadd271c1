package elector

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"quorate/node/internal/event"
	"quorate/vrrp"
)

const (
	proveAfter = 300 * time.Millisecond // from a takeover to the first question
	proveMost  = 4 * time.Second        // between two questions that have the segment asked
	proveRipe  = 3 * time.Second        // from the first bad answer to the word about it
	seekPause  = 200 * time.Millisecond // between two questions to the segment for others
)

// audit is what an owner knows of whether clients find it.
type audit struct {
	due         time.Duration     // of the next question; never: there is none
	asked, last time.Duration     // the latest question, and the one before
	n           int               // questions since the takeover that had the segment asked
	counts      bool              // the answers tell what came of that
	bad         map[string]string // what directors say that do not find it, by their names
	since       time.Duration     // of bad
	text        string            // what was told of it
}

// first is the address that questions are about, as all are announced together; not valid: there is
// none.
func (i *instance) first() (a netip.Addr) {
	if len(i.cfg.VIPs) > 0 {
		a = i.cfg.VIPs[0].Prefix.Addr()
	}
	return a
}

// findable says whether others can tell by its Ethernet address who has it. Owners share a virtual
// one, and where adverts are unicast, or come by another interface, the others may be on other
// segments.
func (i *instance) findable() bool {
	return i.first().IsValid() && i.dev(i.cfg.VIPs[0]) == i.cfg.Interface.V && i.socket().Group.IsValid()
}

// prove begins after a takeover.
func (i *instance) prove(e *Elector) {
	i.resetAudit()
	if e.can.Seek && len(e.peers.Members) > 0 && i.first().IsValid() {
		i.audit.due = e.now + proveAfter
	}
}

// startAudit starts the periodic split-brain check for an owner that has none: one that kept the VIP
// through a restart, or took it before it had peers. Clients know this owner already, so the ARP
// verification is skipped.
func (i *instance) startAudit(e *Elector) {
	if i.m.State() == vrrp.Master && i.audit.due == never && e.can.Seek && len(e.peers.Members) > 0 &&
		i.first().IsValid() {
		i.audit = audit{due: e.now + auditEvery, n: 2}
	}
}

func (i *instance) resetAudit() {
	i.audit = audit{due: never}
	i.peers.CancelAudit()
}

// runAudit comes with every Tick. Answers count from the second question on: with the first one
// the others begin to ask the segment.
func (i *instance) runAudit(e *Elector) {
	p := &i.audit
	if p.due > e.now {
		return
	}
	if i.m.State() != vrrp.Master || !i.first().IsValid() {
		i.resetAudit()
		return
	}
	if i.splitBrain.lasts() && e.now-i.splitBrain.seen > doubleGone {
		i.single(e, i.splitBrain.with+" no longer responds")
	}
	pause, seek := auditEvery, i.findable() && (p.n < 2 || len(p.bad) > 0)
	if i.splitBrain.lasts() { // whom clients find is up to chance then
		pause, seek, p.bad = doubleEvery, false, nil
	}
	if len(p.bad) > 0 {
		i.complain(e)
		for _, v := range i.all {
			e.emit(event.SendARP{Interface: i.dev(v), Addr: v.Prefix.Addr()})
		}
	} else {
		p.since, p.text = 0, ""
	}
	if seek {
		pause = min(proveAfter<<min(max(p.n-1, 0), 4), proveMost)
		p.n++
	}
	p.last, p.asked, p.bad, p.counts = p.asked, e.now, nil, seek && p.n > 1
	p.due = e.now + pause
	i.peers.Audit(e.now, i.first(), seek)
}

// auditReply takes an answer. Who does not hear the owner's adverts either has another trouble, of
// which it tells.
func (i *instance) auditReply(e *Elector, ev event.PeerReply) {
	p := &i.audit
	if i.m.State() != vrrp.Master || !i.first().IsValid() {
		return
	}
	i.compare(e, ev)
	l := e.links[i.dev(i.cfg.VIPs[0])]
	if !p.counts || !i.findable() || ev.Holds != nil || !ev.Hears || ev.Age > 2*i.cfg.AdvertInt.V ||
		l == nil {
		return
	}
	told, answered, why := false, false, ""
	for _, s := range ev.Seen {
		lately := s.Answered > 0 && s.Answered <= e.now-p.last
		switch {
		case s.MAC == l.MAC || s.Own:
			told, answered = told || s.Told > 0 && s.Told <= e.now-i.last.at, answered || lately
		case lately:
			e.claimed(event.Claimed{Interface: e.parent(l.Name), Addr: i.first(), MAC: s.MAC,
				What: "a reply to " + ev.From})
			if e.isMember(s.MAC) {
				return // a second owner is left to the election: each announcement would move the clients
			}
			why = otherAnswers
		case s.Told > 0 && s.Told <= e.now-p.last && e.isMember(s.MAC):
			return // the same, if a switch answers ARP in its place
		}
	}
	switch {
	case why != "":
	case !told:
		why = ev.From + " does not receive this director's announcements"
	case !answered:
		why = ev.From + " gets no reply to its ARP or ND requests"
	default:
		return
	}
	if p.bad == nil {
		p.bad = map[string]string{}
	}
	p.bad[ev.From] = why
}

// otherAnswers stands for what is told as EventVRRPClaimed.
const otherAnswers = "another host"

// complain tells of it when it has lasted.
func (i *instance) complain(e *Elector) {
	p := &i.audit
	if p.since == 0 {
		p.since = e.now
	}
	if e.now-p.since < proveRipe {
		return
	}
	list := slices.Sorted(maps.Values(p.bad))
	was := p.text
	p.text = strings.Join(slices.DeleteFunc(list, func(why string) bool { return why == otherAnswers }), "; ")
	if c, is := i.unfound(); is && was == "" {
		e.report(event.Entry{Instance: i.cfg.Name, Event: c.Kind, Warn: true, Detail: c.Text + ": " + c.Todo})
	}
}

// unfound tells that others do not find this owner.
func (i *instance) unfound() (c event.Condition, is bool) {
	if i.m.State() != vrrp.Master || i.audit.text == "" {
		return c, false
	}
	return event.Condition{Kind: event.EventVRRPUnfound, Subject: i.cfg.Name, Critical: true, Reported: true,
		SinceAt: i.audit.since,
		Text: fmt.Sprintf("this director owns VIP %v, but clients may be unable to learn its MAC address: %s",
			i.first(), i.audit.text),
		Todo: "find what drops ARP or neighbour discovery: check the switch's ARP inspection and port " +
			"security, and run nft list ruleset on both hosts"}, true
}

// spotted is a host that was seen with the first address of an instance, at these instants.
type spotted struct {
	mac            [6]byte
	told, answered time.Duration
}

// arpObserver is what a backup sees of the VIP on the segment, for the audits of its master.
type arpObserver struct {
	seen     [2]spotted
	probedAt time.Duration // the last AskSegment
}

// sighted notes who has the address of another owner, two hosts at a time.
func (e *Elector) sighted(ev event.Claimed) {
	for _, i := range e.instances {
		if i.m.State() == vrrp.Master || i.first() != ev.Addr ||
			e.parent(i.dev(i.cfg.VIPs[0])) != ev.Interface {
			continue
		}
		s := &i.observer.seen
		if s[0].mac != ev.MAC {
			s[0], s[1] = s[1], s[0]
		}
		if s[0].mac != ev.MAC {
			s[0] = spotted{mac: ev.MAC}
		}
		if ev.What != "ARP reply" {
			s[0].told = e.now
		}
		if ev.What != "ARP request" {
			s[0].answered = e.now
		}
	}
}

func (i *instance) observations(now time.Duration) (list []event.ARPObservation) {
	age := func(at time.Duration) time.Duration {
		if at == 0 {
			return 0
		}
		return max(now-at, 1)
	}
	for _, s := range i.observer.seen {
		if s.mac != [6]byte{} {
			list = append(list, event.ARPObservation{MAC: s.mac, Told: age(s.told), Answered: age(s.answered)})
		}
	}
	return list
}

// sought asks the segment for another director. One in FAULT hears the owner as well, and if it did not
// ask, the owner would take that for a trouble of its own.
func (e *Elector) sought(q event.PeerQuery) {
	for _, i := range e.instances {
		if i.cfg.Name == q.Instance && i.m.State() != vrrp.Master && q.Addr.IsValid() &&
			i.first() == q.Addr && e.now-i.observer.probedAt >= seekPause &&
			e.links[i.cfg.Interface.V] != nil && e.links[i.cfg.Interface.V].up() {
			i.observer.probedAt = e.now
			e.emit(event.AskSegment{Interface: i.dev(i.cfg.VIPs[0]), Addr: q.Addr})
		}
	}
}
