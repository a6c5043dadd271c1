package pathcheck

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/clients"
)

const (
	// unexplainedFor is how long clients must fail if no cause is known. Reloads of a service or a firewall, and
	// the failover of a router, are over sooner.
	unexplainedFor = 10 * time.Second
	// A symptom that has been harmless for harmlessFor is not blamed for a later failure.
	harmlessFor = 5 * time.Second
	// Clients on the link can refute a fault of the route once none behind it has been served for routedLife.
	routedLife = 10 * time.Minute
)

// kind says what a symptom would do to clients, and so what can prove or refute it.
type kind uint8

const (
	dropsReplies   kind = iota + 1 // clients still arrive, so their failure can be seen
	dropsService                   // the same for one service, whose probes can refute it too
	dropsLarge                     // a client that waits for a large reply may send nothing
	dropsSome                      // single successes refute nothing
	hidesClients                   // clients do not arrive, so their absence refutes nothing
	mayHideClients                 // it is a note, unless clients fail or vanish with it
	dropsUnseen                    // it concerns UDP or SCTP, which the observer does not follow
	noListener                     // it counts for fitness alone
	ofServer                       // it is no fault of this host
)

// standing is what a symptom is known to do to clients.
type standing uint8

const (
	unproven standing = iota
	harmless
	presumed // no client can be seen, so a check that passed before stands for them
	harmful
)

// symptomKey identifies a symptom, also on another director.
type symptomKey struct{ name, about string }

func (k symptomKey) String() string { return k.name + " " + k.about }

// symptom is a fault that a stand-in for clients has found.
type symptom struct {
	key         symptomKey
	finding     string // its name in fitness.Facts.Host
	kind        kind
	scope       clients.Scope // the clients that it would fail
	text, todo  string
	since, last time.Duration

	standing standing
	failures []clients.Failure // that it explains
	provenAt time.Duration     // when it was last known to fail clients, or 0
}

// record is what is remembered of a symptom while it lasts.
type record struct {
	since, harmlessAt, provenAt time.Duration
}

func (m *Machine) isHarmless(key symptomKey) bool {
	v := m.records[key]
	return v != nil && v.harmlessAt != 0
}

func (m *Machine) holdsAny(s clients.Scope) bool {
	if s.VIPs == nil {
		return len(m.held) > 0
	}
	return slices.ContainsFunc(s.VIPs, func(a netip.Addr) bool { return m.held[a] })
}

// judge gives each symptom its standing, and finds the failures that count without one.
func (m *Machine) judge() {
	was := m.symptoms
	m.symptoms, m.failing = slices.Concat(m.routeSymptoms(), m.hostSymptoms()), nil
	isOver := func(key symptomKey) bool {
		return !slices.ContainsFunc(m.symptoms, func(s symptom) bool { return s.key == key })
	}
	// Random loss can seem to end, and its failures fade by themselves.
	repaired := func(s symptom) bool { return s.standing == harmful && s.kind != dropsSome && isOver(s.key) }
	if slices.ContainsFunc(was, repaired) {
		m.observer.ForgetFailures() // the clients may have given up, and then nothing else would end them
		m.watch.failures, m.watch.uneasy = nil, nil
		m.watch.prompt(m.now)
	}
	maps.DeleteFunc(m.records, func(key symptomKey, _ *record) bool { return isOver(key) })
	for k := range m.symptoms {
		m.judgeSymptom(&m.symptoms[k])
	}
	for _, f := range m.watch.failures {
		explains := func(s symptom) bool { return slices.Contains(s.failures, f) }
		lasts := f.Extent >= clients.Some && f.Last-f.Since >= unexplainedFor
		if lasts && m.matters(f) && !slices.ContainsFunc(m.symptoms, explains) {
			m.failing = append(m.failing, f)
		}
	}
}

// matters reports whether a failure is one of the VIP's purpose. If the file names no TCP service of the VIP,
// every port may be, but not while another one works.
func (m *Machine) matters(f clients.Failure) bool {
	vip := f.Service.Addr()
	if m.site.vips[vip].probed || m.watch.named[f.Service] {
		return m.watch.named[f.Service]
	}
	for service, at := range m.watch.servedAt {
		if service.Addr() == vip && service != f.Service && at > f.Since {
			return false
		}
	}
	return true
}

func (m *Machine) judgeSymptom(s *symptom) {
	v := m.records[s.key]
	if v == nil {
		v = &record{since: s.since}
		m.records[s.key] = v
	}
	s.since = v.since
	for _, f := range m.watch.failures {
		longHarmless := v.harmlessAt != 0 && f.Since > v.harmlessAt+harmlessFor
		servedAt := m.observer.ServedAt(s.scope, false)
		stillForwards := s.kind == mayHideClients && servedAt > max(s.since, f.Since)+closeFor
		cleared := longHarmless && servedAt > s.since+closeFor || stillForwards
		if s.explains(f) && !cleared {
			s.failures = append(s.failures, f)
			v.provenAt = max(v.provenAt, s.confirmedAt(f))
		}
	}
	switch {
	case len(s.failures) > 0:
		s.standing, v.harmlessAt = harmful, 0
	case v.harmlessAt != 0:
		s.standing = harmless
	case m.isRefuted(s):
		s.standing, v.harmlessAt = harmless, m.now
		m.backOff(s)
	case m.isPresumed(s):
		s.standing, v.provenAt = presumed, s.last
	}
	if !m.holdsAny(s.scope) || s.standing == harmless {
		v.provenAt = 0
	}
	s.provenAt = v.provenAt
}

func (s *symptom) explains(f clients.Failure) bool {
	if !s.scope.Covers(f) || f.Last < s.since {
		return false
	}
	switch s.kind {
	case dropsReplies, dropsService, hidesClients, mayHideClients:
		return f.Extent != clients.Troubled && !f.OnlyLarge
	case dropsLarge, dropsSome:
		return true
	case dropsUnseen, noListener, ofServer:
	}
	return false
}

// confirmedAt returns when a symptom and a failure that it explains were last seen together. Random loss spares most
// of the few packets that measure it, so there a recent one is enough.
func (s *symptom) confirmedAt(f clients.Failure) time.Duration {
	const recent = 5 * time.Second
	if s.kind == dropsSome {
		return min(f.Last, s.last+recent)
	}
	return min(f.Last, s.last)
}

// isRefuted reports whether clients are served in spite of a symptom, here or by an owner that shares it.
func (m *Machine) isRefuted(s *symptom) bool {
	switch {
	case s.kind == ofServer || s.kind == dropsUnseen:
		return false
	case !m.holdsAny(s.scope):
		return m.peers.findHarmless(m.now, s.key)
	case slices.ContainsFunc(m.watch.uneasy, s.scope.Has):
		return false
	case s.kind == dropsService && m.peers.havePassed(m.now, s.scope.Service):
		return true
	case s.kind == dropsSome && (m.now-s.since < unexplainedFor || !m.observer.IsSmooth(s.scope)):
		return false
	}
	// A firewall often lets established connections pass, and so does a listener that has closed.
	onlyNew := s.kind == dropsService || s.kind == noListener
	scope := s.scope
	if scope.Traffic == clients.Routed && !m.hasRoutedClients(scope) {
		scope.Traffic = clients.Any
	}
	return m.observer.ServedAt(scope, onlyNew) > s.since+closeFor
}

func (m *Machine) hasRoutedClients(s clients.Scope) bool {
	_, servedAt := m.observer.RoutedClient(func(c clients.Client) bool { return s.Has(c.Service) })
	return servedAt != 0 && m.now-servedAt < routedLife
}

// isPresumed reports whether a symptom stands for clients that cannot be seen.
func (m *Machine) isPresumed(s *symptom) bool {
	if !m.holdsAny(s.scope) {
		return false
	}
	switch s.kind {
	case hidesClients, dropsUnseen:
		return true
	case mayHideClients:
		return m.hasVanished(s.scope, s.since)
	case dropsLarge:
		othersArrive := m.observer.ServedAt(clients.Scope{VIPs: s.scope.VIPs}, false) > s.since+goneAfter
		return othersArrive && m.hasVanished(s.scope, s.since-largeEvery*Round) || m.isBlind(s.scope)
	case dropsReplies, dropsService, dropsSome:
		return m.isBlind(s.scope)
	case noListener, ofServer:
	}
	return false
}

// isBlind reports whether this host has a VIP of the scope, and neither probes nor TCP clients speak for any. That
// is so for a router's VIP, and for UDP services.
func (m *Machine) isBlind(s clients.Scope) bool {
	vips := s.VIPs
	if vips == nil {
		vips = m.watch.vips
	}
	seenAt := m.observer.ServedAt(clients.Scope{VIPs: vips}, false)
	seen := seenAt != 0 && m.now-seenAt < servedLife
	return !seen && !slices.ContainsFunc(vips, func(a netip.Addr) bool { return m.site.vips[a].probed })
}

// backOff stops the pings that measure a loss which clients do not have.
func (m *Machine) backOff(s *symptom) {
	for f := range family(len(m.routes)) {
		if g := &m.routes[f]; s.kind == dropsSome && s.key == routeKey(f, g.fault()) {
			g.loss = loss{method: bySingles}
			g.flaps = nil
		}
	}
}
