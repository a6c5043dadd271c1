package pathcheck

import (
	"cmp"
	"net/netip"
	"slices"

	"quorate/internal/rules/fitness"
)

// inquiry is an Asked whose observations are running.
type inquiry struct {
	Asked
	site         *site
	open         int             // observations and TestPorts
	observations [2]*Observation // nil if there was none
	ports        PortsTested
}

// isOfHost reports whether a test is the zero one, which runs the host checks before a planned move. The answer
// is Unfit if the facts of any instance then have a fault of the host.
func isOfHost(t fitness.Test) bool { return t.Finding == "" }

// inquire looks at the host and its gateways at once.
func (m *Machine) inquire(ev Asked) {
	q, h := &inquiry{Asked: ev, site: m.site}, &m.host
	if m.held == nil {
		m.do(Answer{ev.ID, slices.Repeat([]fitness.Verdict{fitness.Untested}, len(ev.Tests))})
		return
	}
	m.inquiries = append(m.inquiries, q)
	forMove := slices.ContainsFunc(ev.Tests, isOfHost)
	h.awaited = h.awaited || forMove && m.site.examines()
	h.rereads = h.rereads || forMove
	if m.site.examines() && !h.running && m.now >= h.began+testShare*h.cost() {
		m.examine()
	}
	for f := range family(len(m.routes)) {
		if m.site.watchesGateway(f) && !forMove {
			q.open++
			m.observe(f, Plan{Asks: sample, Large: true}, ev.ID)
		}
	}
	ports := TestPorts{ID: ev.ID}
	for _, t := range ev.Tests {
		service := t.Service()
		if !service.IsValid() {
			continue
		}
		ports.Services = append(ports.Services, service)
		if slices.Contains(m.site.local(), service) {
			ports.Local = append(ports.Local, service)
		}
		peer := Route{m.site.vips[service.Addr()].dev, t.Peer}
		if t.Peer.IsValid() && !slices.Contains(ports.Peers, peer) {
			ports.Peers = append(ports.Peers, peer)
		}
	}
	if len(ports.Services) > 0 {
		q.open++
		m.do(ports)
	}
}

func (m *Machine) inquiry(id int) *inquiry {
	at := slices.IndexFunc(m.inquiries, func(q *inquiry) bool { return q.ID == id })
	if at < 0 {
		return nil
	}
	return m.inquiries[at]
}

func (m *Machine) noteObservation(id int, f family, o *Observation) {
	if q := m.inquiry(id); q != nil {
		q.open, q.observations[f] = q.open-1, o
	}
}

func (m *Machine) recordPorts(ev PortsTested) {
	if q := m.inquiry(ev.ID); q != nil {
		q.open, q.ports = q.open-1, ev
	}
}

func (m *Machine) answerInquiries() {
	m.inquiries = slices.DeleteFunc(m.inquiries, func(q *inquiry) bool {
		if q.open > 0 || m.host.running || m.host.awaited {
			return false
		}
		a := Answer{ID: q.ID}
		for _, t := range q.Tests {
			a.Verdicts = append(a.Verdicts, m.test(q, t))
		}
		m.do(a)
		return true
	})
}

// test says whether this host lacks the fault that a test names, and any other that would fail its clients.
func (m *Machine) test(q *inquiry, t fitness.Test) fitness.Verdict {
	if t.Clients {
		served := m.isRecent(m.watch.served[t.Service()].Any) && m.clientState(t.Service()) != fitness.ClientsFailing
		return map[bool]fitness.Verdict{true: fitness.Fit, false: fitness.Unknown}[served]
	}
	if isOfHost(t) {
		return m.view.hostVerdict()
	}
	concerns := func(vips []netip.Addr) bool {
		isTested := func(a netip.Addr) bool { return slices.Contains(t.Instances, m.site.vips[a].instance) }
		return vips == nil || slices.ContainsFunc(vips, isTested)
	}
	for _, s := range m.symptoms {
		ofHost := s.kind != ofServer && s.kind != noListener
		if ofHost && concerns(s.scope.VIPs) && (!m.isNote(&s) || s.finding == t.Finding) {
			return fitness.Unfit
		}
	}
	refuted := !fitness.OfLink(t.Finding)
	for f := range family(len(m.routes)) {
		g, o := &m.routes[f], q.observations[f]
		switch {
		case !g.isWatched() || !concerns(m.site.on(f, g.known.Dev)) || m.isHarmless(routeKey(f, g.fault())):
		case o == nil:
			return fitness.Untested
		case g.bad > 0:
			return fitness.Unfit
		case g.large.suspects(), fitness.OfLink(t.Finding) && !g.refutes(t.Finding, *o):
			return fitness.Unknown
		default:
			refuted = true
		}
	}
	switch service := t.Service(); {
	case q.site != m.site:
		return fitness.Untested
	case !refuted, t.Peer.IsValid() && !slices.Contains(q.ports.Reached, t.Peer):
		return fitness.Unknown
	case service.IsValid():
		return m.testService(q, service)
	}
	return fitness.Fit
}

// testService says whether this host could serve a port.
func (m *Machine) testService(q *inquiry, service netip.AddrPort) fitness.Verdict {
	refuses := slices.ContainsFunc(m.refusals(anyClient), func(s symptom) bool { return s.scope.Service == service })
	if refuses && !m.host.admitsAny(service) {
		return fitness.Unfit
	}
	// Failed probes can mean failed real servers, which this host must then have checked since.
	if verdict, balanced := m.balancer.WouldServe(service, m.tracker.FailsSince(service)); balanced {
		return verdict
	}
	since := max(m.tracker.FailsSince(service), m.peers.suspects[service])
	filters := func(f Finding) bool { // the owner may vouch for a finding that has only now begun to matter
		r := m.records[symptomKey{f.Check, service.String()}]
		provedBefore := r != nil && r.harmlessAt != 0 && r.harmlessAt+harmlessFor < cmp.Or(since, m.now)
		return f.Service == service && !provedBefore
	}
	mayStart := m.site.notifies // a notify script may start the program
	deaf := slices.Contains(q.ports.Deaf, service) && !m.isHarmless(symptomKey{listenerSymptom, service.String()})
	hung := slices.ContainsFunc(q.ports.Waiting, func(w Waiting) bool { return w.Service == service })
	if hung || slices.ContainsFunc(q.ports.Findings, filters) || deaf && !mayStart {
		return fitness.Unfit
	}
	return fitness.Fit
}
