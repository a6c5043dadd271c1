package pathcheck

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

const (
	// A notice is sent when it changes, at most once in noticePause, and again every noticeEvery. It counts for
	// noticeLife.
	noticePause, noticeEvery, noticeLife = 500 * time.Millisecond, 30 * time.Second, 70 * time.Second
	// A process that starts asks up to maxAsks times for the others' notices, because its first messages can precede
	// the connection to them.
	maxAsks = 5
	// maxListed limits each list of a notice, also of one that is received.
	maxListed = 64
)

// notice is what a director tells the others.
type notice struct {
	Asks  int          `json:"asks,omitempty"`  // counts the questions of a process that has just started
	Holds []netip.Addr `json:"holds,omitempty"` // the VIPs with probed services
	// Served lets a new owner recognize clients that used to be served, and a backup look up its route and its
	// firewall's verdict for them.
	Served []clients.Client `json:"served,omitempty"`
	// Examined says that the sender has run its host checks, so that it lacks the flaws and refusals that it
	// does not list.
	Examined bool             `json:"examined,omitempty"`
	Flaws    []string         `json:"flaws,omitempty"`
	Refused  []clients.Client `json:"refused,omitempty"` // by its firewall
	// Admits are those of the others' Refused that its firewall has admitted since it heard of them.
	Admits       []clients.Client `json:"admits,omitempty"`
	Certificates []Certificate    `json:"certificates,omitempty"`
	// Gateways are those of its working routes, for the remedy of a director that lacks one.
	Gateways [2]netip.Addr `json:"gateways"`
	Sizes    [2]int        `json:"sizes"` // of the large pings that they answer
	// Harmless has the symptoms with which this director serves its clients.
	Harmless []string `json:"harmless,omitempty"`
	// Suspects are the services whose probes fail or, from the owner, that a finding or a failure concerns.
	Suspects []netip.AddrPort `json:"suspects,omitempty"`
	// Passed are those of the owner's suspects that have passed a probe since.
	Passed []netip.AddrPort `json:"passed,omitempty"`
}

func first[T any](list []T) []T { return list[:min(len(list), maxListed)] }

func (n *notice) limit() {
	n.Examined = n.Examined && len(n.Flaws) <= maxListed && len(n.Refused) <= maxListed
	n.Refused, n.Admits = first(n.Refused), first(n.Admits)
	n.Holds, n.Served, n.Flaws, n.Certificates = first(n.Holds), first(n.Served), first(n.Flaws), first(n.Certificates)
	n.Harmless, n.Suspects, n.Passed = first(n.Harmless), first(n.Suspects), first(n.Passed)
}

type heardNotice struct {
	notice
	at time.Duration
}

// peers is this director's exchange with the others.
type peers struct {
	members  []string
	heard    map[string]heardNotice
	suspects map[netip.AddrPort]time.Duration // since when another director has suspected each service

	refusedAt time.Duration // when one of them last listed a new refused client

	sent          notice
	sentAt, dueAt time.Duration
	sample        []clients.Client
	sampledAt     time.Duration
}

func (p *peers) setMembers(names []string) {
	p.members = names
	maps.DeleteFunc(p.heard, func(name string, _ heardNotice) bool { return !slices.Contains(names, name) })
}

// current returns the notices that count, in the order of the members.
func (p *peers) current(now time.Duration) (list []notice) {
	for _, name := range p.members {
		if n, is := p.heard[name]; is && now-n.at < noticeLife {
			list = append(list, n.notice)
		}
	}
	return list
}

// hasOlder reports whether a member has sent no notice, as release 0.10 does not.
func (p *peers) hasOlder() bool { return len(p.heard) < len(p.members) && p.sent.Asks == maxAsks }

func (p *peers) claim(now time.Duration, vip netip.Addr) bool {
	return slices.ContainsFunc(p.current(now), func(n notice) bool { return slices.Contains(n.Holds, vip) })
}

func (p *peers) gateway(now time.Duration, f family) (via netip.Addr) {
	for _, n := range p.current(now) {
		via = cmp.Or(via, n.Gateways[f].WithZone(""))
	}
	return via
}

// refuse reports whether another director's firewall refuses a client.
func (p *peers) refuse(c clients.Client) bool {
	return slices.ContainsFunc(p.members, func(name string) bool { return slices.Contains(p.heard[name].Refused, c) })
}

func (p *peers) findHarmless(now time.Duration, key symptomKey) bool {
	return slices.ContainsFunc(p.current(now), func(n notice) bool { return slices.Contains(n.Harmless, key.String()) })
}

func (p *peers) havePassed(now time.Duration, service netip.AddrPort) bool {
	return slices.ContainsFunc(p.current(now), func(n notice) bool { return slices.Contains(n.Passed, service) })
}

func (m *Machine) hear(ev Heard) {
	var n notice
	p := &m.peers
	if json.Unmarshal(ev.Data, &n) != nil || !m.site.checks {
		return
	}
	n.limit()
	was := p.heard[ev.Member]
	if p.heard == nil {
		p.heard = map[string]heardNotice{}
	}
	p.heard[ev.Member] = heardNotice{n, m.now}
	if n.Asks != 0 && n.Asks != was.Asks {
		p.dueAt = m.now
	}
	if !slices.Equal(n.Flaws, was.Flaws) || !slices.Equal(n.Certificates, was.Certificates) {
		m.host.recheck() // an administrator may be changing all hosts
	}
	if slices.ContainsFunc(n.Refused, func(c clients.Client) bool { return !slices.Contains(was.Refused, c) }) {
		p.refusedAt, m.host.awaited = m.now, m.site.examines()
	}
	m.learn(n.Served, func(c clients.Client) bool { return !m.held[c.Service.Addr()] || !slices.Contains(was.Served, c) })
	m.tracker.Outdate(func(t netip.AddrPort) bool {
		owns := slices.Contains(n.Holds, t.Addr())
		moved := !slices.Contains(was.Holds, t.Addr()) && was.at != 0
		repaired := slices.Contains(was.Suspects, t) && !slices.Contains(n.Suspects, t)
		return owns && (moved || repaired)
	})
	m.updateSuspects()
}

// learn takes some of the clients that another director has served.
func (m *Machine) learn(served []clients.Client, isNews func(clients.Client) bool) {
	m.observer.Learn(m.now, slices.DeleteFunc(slices.Clone(served), func(c clients.Client) bool {
		return !m.site.hasVIP(c.Service.Addr()) || !c.Addr.IsValid() || !isNews(c)
	}))
}

func (m *Machine) updateSuspects() {
	p, next := &m.peers, map[netip.AddrPort]time.Duration{}
	for _, n := range p.current(m.now) {
		for _, t := range n.Suspects {
			if !m.held[t.Addr()] && !slices.Contains(n.Holds, t.Addr()) { // from one backup to another
				continue
			}
			since, known := p.suspects[t]
			if !known {
				since, m.host.hasten = m.now, true // this host may have the same fault
				m.tracker.Hasten(t)
			}
			next[t] = since
		}
	}
	p.suspects = next
}

func (m *Machine) publish() {
	p := &m.peers
	answers := m.host.examinedAt >= p.sentAt && !m.host.running // a planned move may be waiting for the result
	if !m.site.checks || len(p.members) == 0 || m.now < p.sentAt+noticePause && !answers {
		return
	}
	if len(p.suspects) > 0 {
		m.updateSuspects()
	}
	n := m.notice()
	if len(p.heard) < len(p.members) {
		n.Asks = min(p.sent.Asks+1, maxAsks)
	}
	if m.now < p.dueAt && reflect.DeepEqual(n, p.sent) {
		return
	}
	p.sent, p.sentAt, p.dueAt = n, m.now, m.now+noticeEvery
	data, _ := json.Marshal(n) // it always encodes
	m.do(Publish{data})
}

func (m *Machine) notice() (n notice) {
	p, w := &m.peers, &m.watch
	grew := len(p.sample) < maxListed && m.observer.Len() != len(p.sample)
	if grew || m.now-p.sampledAt >= noticeEvery {
		p.sample, p.sampledAt = m.observer.Sample(maxListed), m.now
	}
	n.Served = p.sample
	for k := range m.routes {
		if g := &m.routes[k]; g.fault() == "" && g.outage != fitness.NoRoute {
			n.Gateways[k], n.Sizes[k] = g.known.Gateway, g.memory().Size
		}
	}
	for _, a := range w.vips {
		if m.site.vips[a].probed && len(n.Holds) < maxListed {
			n.Holds = append(n.Holds, a)
		}
	}
	for _, f := range w.failures {
		if f.Known > 0 && !f.Young && f.Need == clients.Connect {
			n.Suspects = append(n.Suspects, f.Service)
		}
	}
	n.Examined = m.host.examinedAt != 0
	for _, s := range m.flaws() {
		n.Flaws = append(n.Flaws, s.key.String())
	}
	for _, a := range m.host.Admissions {
		if a.RefusedBy != "" {
			n.Refused = append(n.Refused, a.Client)
		} else if m.host.examinedAt >= p.refusedAt && p.refuse(a.Client) {
			n.Admits = append(n.Admits, a.Client)
		}
	}
	for _, c := range m.host.certificates {
		n.Certificates = append(n.Certificates, Certificate{Service: c.Service, Digest: c.Digest})
	}
	for _, s := range m.symptoms {
		switch {
		case !m.holdsAny(s.scope):
		case m.isNote(&s):
			n.Harmless = append(n.Harmless, s.key.String())
		case s.scope.Service.IsValid():
			n.Suspects = append(n.Suspects, s.scope.Service)
		}
	}
	n.Harmless = append(n.Harmless, m.neverRouted()...)
	for _, probe := range m.view.probes {
		if probe.Failures > 0 && !probe.Misdelivered {
			n.Suspects = append(n.Suspects, probe.Service)
		}
	}
	for _, t := range slices.SortedFunc(maps.Keys(p.suspects), netip.AddrPort.Compare) {
		if m.tracker.passedSince(t, p.suspects[t]) {
			n.Passed = append(n.Passed, t)
		}
	}
	n.limit()
	return n
}

// neverRouted returns the symptom of a missing route for each family in which this owner has always done without.
func (m *Machine) neverRouted() (keys []string) {
	for f := range family(len(m.routes)) {
		r := &m.routes[f]
		owns := slices.ContainsFunc(m.watch.vips, func(a netip.Addr) bool { return familyOf(a) == f })
		settled := r.missing && (!m.site.scripted || m.now >= r.settleAt)
		if owns && settled && !r.isWatched() {
			keys = append(keys, routeKey(f, fitness.NoRoute).String())
		}
	}
	return keys
}
