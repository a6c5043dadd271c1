package pathcheck

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/clients"
)

// Machine is one director's view of the path of its clients.
type Machine struct {
	balancer Balancer
	now      time.Duration
	site     *site
	held     map[netip.Addr]bool // nil until it is known
	epoch    int                 // counts the changes of held, each of which voids the running observations

	observer clients.Observer
	watch    watch
	tracker  Tracker
	probing  int // probes in progress
	probeAt  time.Duration
	routes   [2]routeWatch
	host     hostChecks
	peers    peers

	records   map[symptomKey]*record
	symptoms  []symptom
	inquiries []*inquiry

	view    view
	saved   Memory
	actions []Action
}

// New returns a Machine that does nothing before Configure and Held.
func New(b Balancer) *Machine {
	return &Machine{balancer: b, site: &site{}, records: map[symptomKey]*record{}}
}

// Step takes one event.
func (m *Machine) Step(now time.Duration, ev Event) {
	m.now = now
	m.take(ev)
	if m.held == nil {
		return
	}
	_, isTick := ev.(Tick)
	picked := m.startProbes()
	if !isTick || picked || len(m.symptoms)+len(m.watch.failures) > 0 {
		m.judge()
		m.answerInquiries()
		m.updateView()
		m.remember()
	}
	m.startObservations()
	m.startHostChecks()
	m.startWatch()
	m.publish()
}

func (m *Machine) take(ev Event) {
	switch ev := ev.(type) {
	case Memory:
		m.recall(ev)
	case Configure:
		m.configure(ev)
	case Held:
		m.hold(ev.VIPs)
	case Members:
		m.peers.setMembers(ev.Names)
	case Heard:
		m.hear(ev)
	case FirewallChanged, TableFull:
		m.host.hasten = true
	case Result:
		m.recordProbe(ev)
	case Observed:
		m.recordObservation(ev)
	case Watched:
		m.recordWindow(ev.Window)
	case Examined:
		m.recordExamined(ev)
	case Asked:
		m.inquire(ev)
	case PortsTested:
		m.recordPorts(ev)
	}
}

// Ready returns what to do now, and forgets it.
func (m *Machine) Ready() []Action {
	a := m.actions
	m.actions = nil
	return a
}

// Deadline returns when a Tick is wanted besides those of every second. That is only while a gateway is in doubt.
func (m *Machine) Deadline() (at time.Duration, wanted bool) {
	for k := range m.routes {
		r := &m.routes[k]
		pause := r.Next().Pause
		if due := r.began + pause; !r.looking && pause < Round && (!wanted || due < at) {
			at, wanted = due, true
		}
	}
	return at, wanted && at > m.now
}

func (m *Machine) do(a Action) { m.actions = append(m.actions, a) }

func (m *Machine) configure(ev Configure) {
	was := m.site
	m.site = new(siteOf(ev.Config, ev.Member))
	m.host.configure(m.now)
	// Clients of a service that the file has dropped go on trying for a while.
	m.watch.named = m.namedServices()
	m.observer.Forget(func(service netip.AddrPort) bool { return m.judged(service) != service })
	for _, n := range m.peers.current(m.now) { // a notice can precede the configuration that has its VIPs
		m.learn(n.Served, func(c clients.Client) bool { return !was.hasVIP(c.Service.Addr()) })
	}
	m.watch.failures = nil
	for f := range family(len(m.routes)) {
		r := &m.routes[f]
		if !m.site.watchesGateway(f) {
			*r = routeWatch{looking: r.looking}
		} else if len(m.site.on(f, r.known.Dev)) == 0 {
			r.forget()
		}
		r.scripted = m.site.scripted
	}
	if !m.site.checks {
		m.tracker.Forget()
		m.observer = clients.Observer{}
	}
	if !m.site.examines() {
		m.host.Examined, m.host.certificates, m.host.examinedAt, m.host.awaited = Examined{}, nil, 0, false
	}
}

func (m *Machine) hold(vips map[netip.Addr]bool) {
	held, first := map[netip.Addr]bool{}, m.held == nil
	for a, here := range vips {
		if here && m.site.hasVIP(a) {
			held[a] = true
		}
	}
	m.tracker.Held(func(a netip.Addr) bool { return held[a] })
	if !first && maps.Equal(held, m.held) {
		return
	}
	m.observer.Release(func(a netip.Addr) bool { return held[a] != m.held[a] })
	m.held, m.probeAt = held, 0
	m.epoch++
	if !first && len(m.site.tls) > 0 { // a program that restarts can move the VIP, and load another certificate
		m.host.recheck()
	}
	for k := range m.routes {
		m.routes[k].Hold(m.now, len(held) > 0, first)
	}
	m.watch.moved(m.now, slices.SortedFunc(maps.Keys(held), netip.Addr.Compare))
}

// namedServices returns the TCP services that the file names, and that should work now.
func (m *Machine) namedServices() map[netip.AddrPort]bool {
	set := map[netip.AddrPort]bool{}
	for _, t := range m.site.local() {
		set[t] = true
	}
	for t := range m.balancer.Serving {
		set[t] = true
	}
	return set
}

// judged implements the argument of clients.Observer.Record. If the file declares no TCP service of a VIP, successes
// on any port still show that the host is reachable.
func (m *Machine) judged(port netip.AddrPort) netip.AddrPort {
	switch v, known := m.site.vips[port.Addr()]; {
	case m.watch.named[port]:
		return port
	case known && !v.probed:
		return netip.AddrPortFrom(port.Addr(), 0)
	}
	return netip.AddrPort{}
}

// startProbes begins a round, if one is due.
func (m *Machine) startProbes() (began bool) {
	if m.now < m.probeAt || m.probing > 0 {
		return false
	}
	m.probeAt = m.now + Round*3/4 // a Tick may come slightly early
	for _, p := range m.tracker.Pick(m.now, m.probeTargets) {
		m.probing++
		m.do(SendProbe{p, m.site.vips[p.Target.Addr()].dev})
	}
	return true
}

// probeTargets yields the services on VIPs that this host does not hold.
func (m *Machine) probeTargets(yield func(service netip.AddrPort, named bool) bool) {
	remote := func(t netip.AddrPort) bool { return m.site.vips[t.Addr()].dev != "" && !m.held[t.Addr()] }
	for _, t := range m.site.named {
		if remote(t) && !yield(t, true) {
			return
		}
	}
	if !m.site.checks || !m.site.member {
		return
	}
	for _, t := range m.site.checked {
		if remote(t) && !yield(t, false) {
			return
		}
	}
	for t := range m.balancer.Serving {
		if remote(t) && !yield(t, false) {
			return
		}
	}
}

func (m *Machine) recordProbe(r Result) {
	m.probing--
	if r.Unresolved && !m.peers.claim(m.now, r.Target.Addr()) { // the status reports a VIP without an owner anyway
		r.Sent = 0
	}
	m.tracker.Record(m.now, r)
}
