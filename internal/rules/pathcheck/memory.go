package pathcheck

import (
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/fitness"
)

// Memory is what has worked on a host since it booted. A process leaves it for its successor, because no other director
// can give the contrast for a fault that all of them share.
type Memory struct {
	Gateways [2]GatewayMemory `json:"gateways"`           // IPv4, IPv6
	Services []netip.AddrPort `json:"services,omitempty"` // see Tracker.Memory
	// Findings says that the host checks were reporting some, so they are not those of a host that is still booting.
	Findings bool `json:"findings,omitempty"`
}

// GatewayMemory is a route that the host has had.
type GatewayMemory struct {
	Dev        string     `json:"dev,omitempty"`
	Gateway    netip.Addr `json:"gateway"`
	Static     bool       `json:"static,omitempty"` // the route does not depend on the director's VIPs
	Answers    bool       `json:"answers,omitempty"`
	AnswersAll bool       `json:"answers_all,omitempty"` // written by release 0.11, and ignored
	Size       int        `json:"size,omitempty"`        // of a large ping that passes
	// Fault is reported again at once, so that an upgrade does not look like a repair.
	Fault string        `json:"fault,omitempty"`
	Since time.Duration `json:"since_ns,omitempty"` // from boot
}

// remember saves the Memory if it has changed. A harmless fault is left out with its route, so that the next
// process takes the present state as normal.
func (m *Machine) remember() {
	now := Memory{Findings: m.host.reports(m.now) && len(m.host.Findings) > 0}
	if m.site.checks {
		now.Services = m.tracker.Memory()
	}
	for f := range family(len(m.routes)) {
		if g := &m.routes[f]; !m.isHarmless(routeKey(f, g.fault())) {
			now.Gateways[f] = g.memory()
		}
	}
	old := &m.saved
	if now.Gateways != old.Gateways || now.Findings != old.Findings || !slices.Equal(now.Services, old.Services) {
		m.saved = now
		m.do(Remember{now})
	}
}

// recall takes the Memory of an earlier process. It must precede all other events.
func (m *Machine) recall(from Memory) {
	m.saved = from
	m.tracker.Recall(m.now, from.Services)
	for k, g := range from.Gateways {
		m.routes[k].recall(g)
	}
	if from.Findings {
		m.host.reportFrom = m.now
	}
}

// memory returns what has worked, whether or not it still does.
func (g *Gateway) memory() GatewayMemory {
	if !g.known.Gateway.IsValid() || g.origin == provisional {
		return GatewayMemory{}
	}
	m := GatewayMemory{Dev: g.known.Dev, Gateway: g.known.Gateway, Static: g.origin == permanent,
		Answers: g.answered, Fault: g.fault()}
	if !g.large.byARP {
		m.Size = g.large.passed
	}
	if m.Fault != "" {
		m.Since = g.since
	}
	return m
}

func (g *Gateway) recall(m GatewayMemory) {
	if !m.Gateway.IsValid() {
		return
	}
	g.known, g.origin, g.large.passed, g.since = Route{m.Dev, m.Gateway}, withVIP, m.Size, m.Since
	if m.Static {
		g.origin = permanent
	}
	g.answered, g.worked = m.Answers, m.Answers
	switch m.Fault {
	case fitness.NoRoute, fitness.Gateway:
		g.bad, g.outage, g.worked = confirmations, m.Fault, g.worked || m.Fault == fitness.Gateway
	case fitness.MTU:
		g.large.misses = largeMisses
	case fitness.Loss:
		g.loss = loss{lossy: 1, rest: 2 * calmAfter, high: true}
	}
}

// Memory returns the sampled services that have passed a probe.
func (t *Tracker) Memory() (worked []netip.AddrPort) {
	for _, x := range t.samples {
		if x.worked {
			worked = append(worked, x.addr)
		}
	}
	return worked
}

// Recall takes the Memory of an earlier process. It must precede the first Pick.
func (t *Tracker) Recall(now time.Duration, worked []netip.AddrPort) {
	t.targets = map[netip.AddrPort]*probed{}
	for _, addr := range worked {
		t.targets[addr] = &probed{addr: addr, listed: now, expected: true, worked: true}
		t.sample(t.targets[addr])
	}
}

// Forget treats all services as if they had never passed a probe.
func (t *Tracker) Forget() {
	for _, x := range t.targets {
		x.worked, x.expected = false, false
	}
}
