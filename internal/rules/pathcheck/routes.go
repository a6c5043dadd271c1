package pathcheck

import (
	"slices"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

// mutedGateway names the symptom of a gateway that has stopped answering pings alone.
const mutedGateway = "muted"

// target is the client towards which a route is looked up.
type target struct {
	clients.Client // zero while none is known
	fails          bool
}

// routeWatch schedules the observations of one Gateway.
type routeWatch struct {
	Gateway
	looking bool
	began   time.Duration // the last observation
	target  target        // of the next observation
	missing bool          // the last observation has found no route through a VIP's interface
	looked  target        // of the last one that was recorded
}

func (m *Machine) startObservations() {
	for f := range family(len(m.routes)) {
		r := &m.routes[f]
		r.troubled = r.isWatched() && m.areTroubled(f)
		plan := r.Next()
		due := m.now >= r.began+plan.Pause*3/4 // a Tick may come slightly early
		if due && !r.looking && m.site.watchesGateway(f) {
			r.looking = true
			m.observe(f, plan, 0)
		}
	}
}

// areTroubled reports whether clients of a family are served, but lose many attempts.
func (m *Machine) areTroubled(f family) bool {
	return slices.ContainsFunc(m.watch.failures, func(x clients.Failure) bool {
		return (x.Extent == clients.Troubled || x.Extent == clients.Some) && familyOf(x.Service.Addr()) == f
	})
}

func (m *Machine) observe(f family, plan Plan, inquiry int) {
	r := &m.routes[f]
	m.retarget(f)
	from := r.target.Service.Addr()
	if !from.IsValid() {
		from = slices.Concat(m.site.on(f, r.known.Dev), m.site.sorted[f])[0]
	}
	r.began = m.now
	m.do(Observe{Plan: plan, VIP: from, Client: r.target.Addr, Dev: r.known.Dev, Carries: m.site.carries,
		began: m.now, epoch: m.epoch, inquiry: inquiry, target: r.target})
}

// retarget chooses a client that fails, or else one that is served. It keeps its choice for as long as it can,
// because another client can have another gateway.
func (m *Machine) retarget(f family) {
	r := &m.routes[f]
	fits := func(c clients.Client) bool {
		return m.site.hasVIP(c.Service.Addr()) && c.Routed && c.Addr.IsValid() && familyOf(c.Addr) == f
	}
	if !fits(r.target.Client) {
		r.target = target{}
	}
	inTrouble := r.bad > 0 && r.target.Addr.IsValid()
	if failing, is := m.failingClient(fits); is && !inTrouble {
		r.target = target{failing, true}
	} else if !is && (!r.target.Addr.IsValid() || r.target.fails && r.bad == 0) {
		served, _ := m.observer.RoutedClient(fits)
		r.target = target{Client: served}
	}
}

// failingClient returns one that fails here, or on the owner.
func (m *Machine) failingClient(fits func(clients.Client) bool) (_ clients.Client, found bool) {
	var list []clients.Client
	for _, f := range m.watch.failures {
		list = append(list, f.Client)
	}
	list = append(list, m.peers.failing(m.now)...)
	at := slices.IndexFunc(list, fits)
	if at < 0 {
		return clients.Client{}, false
	}
	return list[at], true
}

// needs returns the interface of a target's VIP, if this host would fail it without a route.
func (m *Machine) needs(r *routeWatch, t target) string {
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
	route, mac, faulty := r.known, r.mac, r.fault() != ""
	r.record(m.now, sighting{Observation: *o, began: asked.began, usable: m.site.carries(o.Route),
		newClient: asked.target.Client != r.looked.Client && !asked.target.fails, needs: m.needs(r, asked.target)})
	r.looked, r.missing = asked.target, !m.site.carries(o.Route) && !o.Dark
	if faulty && r.fault() == "" {
		m.tracker.DiscardFailures()
	}
	changed := route != r.known || mac != r.mac
	if changed || r.isUneasy() && r.bad < confirmations+followUps {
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
		switch {
		case fault != "":
		case g.suspect() == fitness.Loss && m.areTroubled(f): // the clients confirm it
			fault = fitness.Loss
		case g.manner == muted && g.bad == 0:
			fault = mutedGateway
		default:
			continue
		}
		s := symptom{key: routeKey(f, fault), finding: fault, since: g.since, last: g.last,
			scope: clients.Scope{VIPs: m.site.on(f, g.known.Dev)}}
		s.text, s.todo = g.describe(fault, m.peers.gateway(m.now, f))
		switch fault {
		case fitness.NoRoute:
			s.kind, s.scope.Traffic = dropsReplies, clients.Routed
		case fitness.Gateway:
			s.kind, s.scope.Traffic = hidesClients, clients.Routed
		case mutedGateway:
			s.kind, s.scope.Traffic, s.finding = mayHideClients, clients.Routed, fitness.Gateway
		case fitness.Loss:
			s.kind = dropsSome
		case fitness.MTU:
			s.kind, s.scope.Traffic = dropsLarge, clients.Large
		}
		list = append(list, s)
	}
	return list
}
