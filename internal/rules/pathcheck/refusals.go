package pathcheck

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/clients"
)

const (
	// While clients fail, the host's rules are read for up to maxRefusals of them every refusalsEvery. A large
	// firewall lengthens that to testShare times the cost.
	refusalsEvery, maxRefusals = 2 * time.Second, 32
	// refusalLife is for how long the answer about a client counts.
	refusalLife = 20 * time.Second
)

// refusals asks why clients fail. A rule against a single address is a ban, as fail2ban makes them, and no fault.
type refusals struct {
	running      bool
	began, dueAt time.Duration
	known        map[clients.Client]refusal
}

type refusal struct {
	askedAt time.Duration
	by      string // see Refusal
}

func (m *Machine) startRefusals() {
	r, w := &m.refusals, &m.watch
	counts := func(f clients.Failure) bool { return f.Extent >= clients.Some }
	if r.running || m.now < r.dueAt {
		return
	}
	if len(w.uneasy) == 0 && !slices.ContainsFunc(w.failures, counts) {
		r.known = nil
		return
	}
	r.dueAt = m.now + refusalsEvery
	list := slices.DeleteFunc(m.observer.Struggling(m.now), func(c clients.Client) bool {
		was, asked := r.known[c]
		return asked && m.now-was.askedAt < refusalLife
	})
	if len(list) > 0 {
		r.running, r.began = true, m.now
		m.do(m.site.findRefusals(list))
	}
}

func (s *site) findRefusals(list []clients.Client) FindRefusals {
	return FindRefusals{list[:min(len(list), maxRefusals)], func(a netip.Addr) string { return s.vips[a].dev }}
}

func (m *Machine) recordRefusals(ev RefusalsFound) {
	r := &m.refusals
	r.running, r.dueAt = false, max(r.dueAt, m.now+testShare*(m.now-r.began))
	if r.known == nil {
		r.known = map[clients.Client]refusal{}
	}
	maps.DeleteFunc(r.known, func(_ clients.Client, was refusal) bool { return m.now-was.askedAt > 2*refusalLife })
	for _, c := range ev.Asked {
		r.known[c] = refusal{askedAt: m.now}
	}
	for _, x := range ev.Refusals {
		// A ban of the only client that a service has ever had is an outage all the same.
		if x.Banned && (m.observer.KnowsOthers(x.Client) || !m.watch.named[x.Service]) {
			m.observer.Ban(x.Client)
		} else {
			r.known[x.Client] = refusal{m.now, x.By}
		}
	}
	m.watch.failures, m.watch.uneasy = m.observer.Failures(m.now), m.observer.Uneasy(m.now)
}
