package pathcheck

import (
	"fmt"
	"slices"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

// routeWatch schedules the observations of one Gateway.
type routeWatch struct {
	Gateway
	looking bool
	began   time.Duration // the last observation
	missing bool          // the last observation has found no route through a VIP's interface
	// target is the client towards which the route is looked up. Without an address, it is any behind the router.
	target clients.Client
	looked clients.Client // the target of the last observation that was recorded
}

func (m *Machine) startObservations() {
	for f := range family(len(m.routes)) {
		r := &m.routes[f]
		plan := r.Next()
		due := m.now >= r.began+plan.Pause*3/4 // a Tick may come slightly early
		if due && !r.looking && m.site.watchesGateway(f) {
			r.looking = true
			m.observe(f, plan, 0)
		}
	}
}

func (m *Machine) observe(f family, plan Plan, inquiry int) {
	r := &m.routes[f]
	others := m.retarget(f)
	from := r.target.Service.Addr()
	if !from.IsValid() {
		from = slices.Concat(m.site.on(f, r.known.Dev), m.site.sorted[f])[0]
	}
	r.began = m.now
	m.do(Observe{Plan: plan, VIP: from, Client: r.target.Addr, Others: others, Dev: r.known.Dev, Carries: m.site.carries,
		began: m.now, epoch: m.epoch, inquiry: inquiry, target: r.target})
}

// retarget chooses a client that has been served, so that no packet from outside can select a blackhole route. It keeps
// its choice, because another client can have another gateway. While the route is missing, it returns the other known
// clients too: a route that fails only some of them may be a ban.
func (m *Machine) retarget(f family) (others []clients.Client) {
	r := &m.routes[f]
	fits := func(c clients.Client) bool {
		return m.site.hasVIP(c.Service.Addr()) && c.Routed && familyOf(c.Service.Addr()) == f
	}
	keeps := fits(r.target) && r.target.Addr.IsValid()
	lacksRoute := func(n notice) bool { return !n.Gateways[f].IsValid() }
	if keeps && r.outage != fitness.NoRoute && !slices.ContainsFunc(m.peers.current(m.now), lacksRoute) {
		return nil
	}
	others = m.knownClients(fits)
	keeps = keeps && (len(others) == 0 || slices.Contains(others, r.target)) // the directors must compare like with like
	// A host that has never served such a client needs a default route if they arrive, and have no other.
	at := slices.IndexFunc(m.watch.failures, func(x clients.Failure) bool {
		return !x.Young && x.Addr.IsValid() && fits(x.Client)
	})
	switch {
	case keeps:
	case len(others) > 0:
		r.target = others[0]
	case at >= 0:
		r.target, others = m.watch.failures[at].Group(), []clients.Client{m.watch.failures[at].Client}
	default:
		r.target = clients.Client{}
	}
	return others
}

// needs returns the interface of a target's VIP, if this host would fail it without a route.
func (m *Machine) needs(r *routeWatch, t clients.Client) string {
	v, held := m.site.vips[t.Service.Addr()], m.held[t.Service.Addr()]
	scriptMayAdd := m.site.scripted && (!held || m.now < r.settleAt)
	if v.bypassed || scriptMayAdd {
		return ""
	}
	return v.dev
}

func (m *Machine) recordObservation(ev Observed) {
	asked, f := ev.Observe, familyOf(ev.Observe.VIP)
	r, o := &m.routes[f], ev.Observation
	if asked.inquiry == 0 {
		r.looking = false
	}
	if asked.epoch != m.epoch || !m.site.watchesGateway(f) {
		o = nil
	}
	m.noteObservation(asked.inquiry, f, o)
	if o == nil {
		return
	}
	route, faulty := r.known, r.fault() != ""
	r.record(m.now, sighting{Observation: *o, began: asked.began, usable: m.site.carries(o.Route),
		newClient: asked.target != r.looked && r.bad == 0, needs: m.needs(r, asked.target)})
	r.looked, r.missing = asked.target, !m.site.carries(o.Route) && !o.Dark
	if o.Other.Addr.IsValid() {
		r.target, r.looked = o.Other, o.Other
	}
	for _, n := range m.peers.current(m.now) { // a host may have had a wrong MTU since it booted
		if r.large.passed == 0 && n.Gateways[f] == r.known.Gateway {
			r.large.passed = n.Sizes[f]
		}
	}
	if faulty && r.fault() == "" {
		m.tracker.DiscardFailures()
	}
	if route != r.known || r.isUneasy() && r.bad < confirmations+followUps {
		m.watch.prompt(m.now)
	}
}

func routeKey(f family, fault string) symptomKey {
	return symptomKey{name: fault, about: [...]string{"IPv4", "IPv6"}[f]}
}

// routeSymptoms returns the fault of each route.
func (m *Machine) routeSymptoms() (list []symptom) {
	for f := range family(len(m.routes)) {
		g := &m.routes[f].Gateway
		fault := g.fault()
		alone := m.peers.gateway(m.now, f).IsValid()
		if fault == "" && alone && g.former == m.peers.gateway(m.now, f) {
			list = append(list, m.replacedGateway(f))
		}
		if fault == "" || g.overruled && fault == fitness.NoRoute && !alone { // a ban, which all directors have
			continue
		}
		s := symptom{key: routeKey(f, fault), finding: fault, via: g.known.Gateway, since: g.since, last: g.last,
			scope: clients.Scope{VIPs: m.site.on(f, g.known.Dev)}}
		s.common = !g.known.Gateway.IsValid() && !alone
		s.text, s.todo = g.describe(fault, m.peers.gateway(m.now, f))
		switch fault {
		case fitness.NoRoute:
			s.kind, s.scope.Side = dropsReplies, clients.Routed
		case fitness.Gateway:
			s.kind, s.scope.Side = hidesClients, clients.Routed
		case fitness.Loss:
			s.kind = dropsSome
		case fitness.MTU:
			s.kind = dropsLarge
		}
		list = append(list, s)
	}
	return list
}

// replacedGateway is the symptom of a gateway that answers, but may not forward: another director still uses the former.
func (m *Machine) replacedGateway(f family) symptom {
	r := &m.routes[f]
	return symptom{key: routeKey(f, "replaced"), finding: fitness.NoRoute, via: r.known.Gateway, kind: mayMisroute,
		since: r.began, last: r.began, scope: clients.Scope{VIPs: m.site.on(f, r.known.Dev), Side: clients.Routed},
		text: fmt.Sprintf("the gateway on %s has changed from %v to %v, unlike another director's", r.known.Dev, r.former,
			r.known.Gateway),
		todo: "if that is not intended, restore the route: ip route show table all"}
}
