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
	verifyAfter = 300 * time.Millisecond // from a takeover to the first query
	verifyEvery = 4 * time.Second        // the longest pause between two verifications
	verifyRipe  = 3 * time.Second        // from the first failed verification to its report
	probePause  = 200 * time.Millisecond // between two ARP probes on behalf of other directors
)

// audit is a master's check that clients can resolve its VIP, and that no other director holds it.
//
// Only another host on the segment can tell, because announcements get lost and switches filter or answer
// ARP. So a new master asks the other directors to probe the segment, and announces again until they see
// its MAC address. Afterwards it keeps asking whether they hold the VIP too, see splitBrain.
type audit struct {
	due         time.Duration     // the next query, or never
	asked, last time.Duration     // the latest query, and the one before
	n           int               // verifications since the takeover
	counts      bool              // the replies contain the result of a probe
	bad         map[string]string // why each director cannot resolve the VIP
	since       time.Duration     // the first failed verification
	text        string            // as reported
}

// first returns the VIP that audits are about, since all are announced together. It is invalid if there is
// none.
func (i *instance) first() (a netip.Addr) {
	if len(i.cfg.VIPs) > 0 {
		a = i.cfg.VIPs[0].Prefix.Addr()
	}
	return a
}

// verifiable reports whether other directors can identify the master by its MAC address. With use_vmac all
// masters share one. With unicast adverts, or adverts on another interface, the directors may be on other
// segments.
func (i *instance) verifiable() bool {
	return i.first().IsValid() && i.dev(i.cfg.VIPs[0]) == i.cfg.Interface.V && i.socket().Group.IsValid()
}

func (i *instance) canAudit(e *Elector) bool {
	return e.can.Seek && len(e.peers.Members) > 0 && i.first().IsValid()
}

// verifyARP starts the audit after a takeover.
func (i *instance) verifyARP(e *Elector) {
	i.resetAudit()
	if i.canAudit(e) {
		i.audit.due = e.now + verifyAfter
	}
}

// startAudit starts the periodic split-brain check for an owner that has none: one that kept the VIP
// through a restart, or took it before it had peers. Clients know this owner already, so the ARP
// verification is skipped.
func (i *instance) startAudit(e *Elector) {
	if i.m.State() == vrrp.Master && i.audit.due == never && i.canAudit(e) {
		i.audit = audit{due: e.now + auditEvery, n: 2}
	}
}

func (i *instance) resetAudit() {
	i.audit = audit{due: never}
	i.peers.CancelAudit()
}

// runAudit sends the next query if it is due. Replies count from the second query on, because the first
// only starts the probes.
func (i *instance) runAudit(e *Elector) {
	p := &i.audit
	if p.due > e.now {
		return
	}
	if i.m.State() != vrrp.Master || !i.first().IsValid() {
		i.resetAudit()
		return
	}
	if i.splitBrain.lasts() && e.now-i.splitBrain.seen > splitBrainGone {
		i.endSplitBrain(e, i.splitBrain.with+" no longer responds")
	}
	pause, seek := auditEvery, i.verifiable() && (p.n < 2 || len(p.bad) > 0)
	if i.splitBrain.lasts() { // with two masters, ARP results are random
		pause, seek, p.bad = splitBrainEvery, false, nil
	}
	if len(p.bad) > 0 {
		i.reportUnresolvable(e)
		i.announce(e, i.all, 1)
	} else {
		p.since, p.text = 0, ""
	}
	if seek {
		pause = min(verifyAfter<<min(max(p.n-1, 0), 4), verifyEvery)
		p.n++
	}
	p.last, p.asked, p.bad, p.counts = p.asked, e.now, nil, seek && p.n > 1
	p.due = e.now + pause
	i.peers.Audit(e.now, i.first(), seek)
}

// auditReply evaluates one director's reply. A director that does not receive the adverts either has a
// different problem, which it reports itself.
func (i *instance) auditReply(e *Elector, ev event.PeerReply) {
	p := &i.audit
	if i.m.State() != vrrp.Master || !i.first().IsValid() {
		return
	}
	i.checkSplitBrain(e, ev)
	l := e.links[i.dev(i.cfg.VIPs[0])]
	if !p.counts || !i.verifiable() || ev.Holds != nil || !ev.Hears || ev.Age > 2*i.cfg.AdvertInt.V ||
		l == nil {
		return
	}
	told, answered, why := false, false, ""
	for _, s := range ev.Seen {
		lately := within(s.Answered, e.now-p.last)
		switch {
		case s.MAC == l.MAC || s.Own:
			told, answered = told || within(s.Told, e.now-i.last.at), answered || lately
		case lately:
			e.claimed(event.Claimed{Interface: e.parent(l.Name), Addr: i.first(), MAC: s.MAC,
				What: "reply to " + ev.From})
			if e.isMember(s.MAC) {
				return // a second owner is left to the election: each announcement would move the clients
			}
			why = otherAnswers
		case within(s.Told, e.now-p.last) && e.isMember(s.MAC):
			return // the same, if a switch answers ARP in its place
		}
	}
	switch {
	case why != "":
	case !told:
		why = ev.From + " does not receive this director's gratuitous ARPs or neighbour advertisements"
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

// within reports whether something that another director saw, age ago, happened within a span of this host's
// time. An age of 0 means never. The clocks' rates differ by up to a tenth while NTP corrects one of them.
func within(age, span time.Duration) bool { return age > 0 && age <= span+span/8 }

// otherAnswers marks a failure that is reported as EventVRRPClaimed.
const otherAnswers = "another host"

// reportUnresolvable reports a failed verification once it has lasted.
func (i *instance) reportUnresolvable(e *Elector) {
	p := &i.audit
	if p.since == 0 {
		p.since = e.now
	}
	if e.now-p.since < verifyRipe {
		return
	}
	list := slices.Sorted(maps.Values(p.bad))
	was := p.text
	p.text = strings.Join(slices.DeleteFunc(list, func(why string) bool { return why == otherAnswers }), "; ")
	if c, is := i.unresolvable(); is && was == "" {
		e.report(event.Entry{Instance: i.cfg.Name, Event: c.Kind, Warn: true,
			Detail: c.Text + "; " + c.Todo})
	}
}

// unresolvable is the condition that other directors cannot resolve the VIP to this master.
func (i *instance) unresolvable() (c event.Condition, is bool) {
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

// arpSender is a host that announced the VIP or answered for it, at these instants.
type arpSender struct {
	mac            [6]byte
	told, answered time.Duration
}

// arpObserver is what a backup sees of the VIP on the segment, for the audits of its master.
type arpObserver struct {
	seen     [2]arpSender
	probedAt time.Duration // the last AskSegment
}

// observeARP records who has the VIP of another master, for two hosts at a time.
func (e *Elector) observeARP(ev event.Claimed) {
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
			s[0] = arpSender{mac: ev.MAC}
		}
		if !ev.IsReply() {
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

// probeSegment sends an ARP probe for another director. An instance in FAULT probes too: it also hears the
// master, which would otherwise blame itself.
func (e *Elector) probeSegment(q event.PeerQuery) {
	for _, i := range e.instances {
		if i.cfg.Name == q.Instance && i.m.State() != vrrp.Master && q.Addr.IsValid() &&
			i.first() == q.Addr && e.now-i.observer.probedAt >= probePause &&
			e.links[i.cfg.Interface.V] != nil && e.links[i.cfg.Interface.V].up() {
			i.observer.probedAt = e.now
			// A probe from the virtual MAC address would make the switch send the clients here.
			e.emit(event.AskSegment{Interface: e.parent(i.dev(i.cfg.VIPs[0])), Addr: q.Addr})
		}
	}
}
