package pathcheck

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

const (
	// lasting is how long clients must fail for an alarm, and for a symptom of one port to be proven. Restarts of a
	// service or a firewall, and the failover of a router, are over sooner.
	lasting = 10 * time.Second
	// A symptom that had been harmless for harmlessFor when a service began to fail is not the cause.
	harmlessFor = 5 * time.Second
	// Clients that stay away for goneAfter since a symptom began may be its victims.
	goneAfter = 4 * time.Second
	// Clients on the link can refute a fault of the route once none behind it has been served for routedLife.
	routedLife = 10 * time.Minute
)

// kind says what a symptom would do to clients, and so what can prove or refute it.
type kind uint8

const (
	dropsReplies kind = iota + 1 // clients still arrive, so their failure can be seen
	dropsService                 // the same for one service, whose probes can refute it too
	dropsLarge                   // a client that waits for a large reply may send nothing
	dropsSome                    // single successes refute nothing
	hidesClients                 // clients do not arrive, so their absence refutes nothing
	mayMisroute                  // like dropsReplies, but it is a note unless served clients give way to failing ones
	dropsUnseen                  // it concerns UDP or SCTP, which the observer does not follow
	ofServer                     // it is no fault of this host
	noListener
	notAccepting   // the connections that wait are failing clients
	refusesClients // the firewall refuses known clients, and may admit the probes
	barsMove       // a backup has it and the owner does not; it says nothing about an owner
)

// isOfPort reports whether a backup must test the symptom's port before it takes over.
func (k kind) isOfPort() bool { return k >= noListener }

// sparesSome reports whether some clients can succeed although the symptom fails others.
func (k kind) sparesSome() bool { return k == dropsLarge || k == dropsSome }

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

// symptom is a fault that a director has found by its own means.
type symptom struct {
	key         symptomKey
	finding     string // see name
	kind        kind
	scope       clients.Scope // the clients that it would fail
	via         netip.Addr    // the gateway that it concerns, or zero
	common      bool          // all directors have always had it, so it says nothing about their fitness
	text, todo  string
	since, last time.Duration

	standing standing
	failures []clients.Failure // that it explains
	provenAt time.Duration     // when it was last known to fail clients, or 0
}

// name returns the symptom's name in fitness.Facts.Host and in its condition.
func (s *symptom) name() string {
	if s.kind.isOfPort() && s.standing == harmful {
		return fitness.Clients
	}
	return s.finding
}

// record is what is remembered of a symptom while it lasts.
type record struct {
	since, harmlessAt, provenAt time.Duration
	refuted                     bool // see isRefuted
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

// judge gives each symptom its standing.
func (m *Machine) judge() {
	was := m.symptoms
	m.symptoms = slices.Concat(m.routeSymptoms(), m.hostSymptoms())
	isOver := func(key symptomKey) bool {
		return !slices.ContainsFunc(m.symptoms, func(s symptom) bool { return s.key == key })
	}
	// Random loss can seem to end, and its failures fade by themselves.
	repaired := func(s symptom) bool { return s.standing == harmful && s.kind != dropsSome && isOver(s.key) }
	if slices.ContainsFunc(was, repaired) {
		m.observer.ForgetFailures() // the clients may have given up, and then nothing else would end them
		m.watch.failures = nil
		m.watch.prompt(m.now)
	}
	maps.DeleteFunc(m.records, func(key symptomKey, _ *record) bool { return isOver(key) })
	for k := range m.symptoms {
		m.judgeSymptom(&m.symptoms[k])
	}
	if slices.ContainsFunc(m.symptoms, func(s symptom) bool { return s.needsConfirmation(was) }) {
		m.host.confirm(m.now)
	}
}

// needsConfirmation reports whether a symptom of the host checks is proven now, but was not proven earlier. It
// does not compare keys, because a key can contain a text that changes with each run.
func (s *symptom) needsConfirmation(earlier []symptom) bool {
	wasProven := slices.ContainsFunc(earlier, func(o symptom) bool {
		return o.provenAt != 0 && o.finding == s.finding && o.scope.Service == s.scope.Service
	})
	return s.provenAt != 0 && !wasProven && !fitness.OfLink(s.finding)
}

// unexplained returns the lasting failures of known clients that no symptom explains. Alarms come first.
func (m *Machine) unexplained() []clients.Failure {
	var alarms, notes []clients.Failure
	for _, f := range m.watch.failures {
		explains := func(s symptom) bool { return s.standing == harmful && s.scope.Has(f.Client) }
		switch {
		case f.KnownLast-f.KnownSince < lasting || slices.ContainsFunc(m.symptoms, explains):
		case m.isAlarm(f):
			alarms = append(alarms, f)
		default:
			notes = append(notes, f)
		}
	}
	return append(alarms, notes...)
}

// judgeSymptom has the rule of two witnesses: a symptom is harmful if clients fail as it would fail them.
func (m *Machine) judgeSymptom(s *symptom) {
	v := m.records[s.key]
	if v == nil {
		v = &record{since: s.since}
		m.records[s.key] = v
	}
	s.since = v.since
	holds := m.holdsAny(s.scope)
	v.refuted = holds && (v.refuted || m.isRefuted(s))
	excused := v.refuted || v.harmlessAt != 0 || m.isExcused(s)
	wasIdle := s.kind == mayMisroute && m.observer.Served(s.scope).Any < s.since-servedLife
	for _, f := range m.watch.failures {
		onlyStrangers := f.Known == 0 && f.Need != clients.FirstTry
		outweighed := v.refuted && !s.kind.sparesSome() || excused && onlyStrangers
		if s.explains(f) && !outweighed && !wasIdle {
			s.failures = append(s.failures, f)
			v.provenAt = max(v.provenAt, s.confirmedAt(f))
		}
	}
	speaksAlone := holds && !excused && m.isPresumed(s)
	if speaksAlone {
		v.provenAt = s.last
	}
	switch {
	case len(s.failures) > 0, speaksAlone && s.kind == notAccepting:
		s.standing, v.harmlessAt, v.refuted = harmful, 0, false
	case excused:
		s.standing, v.harmlessAt = harmless, cmp.Or(v.harmlessAt, m.now)
	case speaksAlone:
		s.standing = presumed
	}
	if !holds || s.standing == harmless {
		v.provenAt = 0
	}
	s.provenAt = v.provenAt
}

func (s *symptom) explains(f clients.Failure) bool {
	if !s.scope.Has(f.Client) || f.Young || f.Last < s.since {
		return false
	}
	switch s.kind {
	case dropsReplies, dropsService, hidesClients:
		return f.Need == clients.Connect || f.Need == clients.Reply
	case noListener, refusesClients, mayMisroute:
		return f.Need == clients.Connect && f.Last-max(f.Since, s.since) >= lasting
	case dropsLarge:
		return f.Need == clients.Reply || f.Need == clients.Large
	case dropsSome:
		return true
	case dropsUnseen, ofServer, notAccepting, barsMove:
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

// isRefuted reports whether this owner has had a success that a symptom would have prevented. A firewall often lets
// established connections pass, and so does a listener that has closed, so only like vouches for like.
func (m *Machine) isRefuted(s *symptom) bool {
	served, since := m.observer.Served(s.scope), s.since+closeFor
	switch s.kind {
	case dropsReplies, hidesClients, mayMisroute:
		return served.Any > since
	case dropsService:
		return served.Connected > since || m.peers.havePassed(m.now, s.scope.Service)
	case noListener, refusesClients:
		return served.Connected > since
	case notAccepting:
		return served.Answered > since
	case dropsLarge:
		return served.Large > since
	case dropsSome:
		return m.now-s.since >= lasting && m.observer.IsSmooth(s.scope)
	case dropsUnseen, ofServer, barsMove:
	}
	return false
}

// isExcused reports whether a symptom is harmless until known clients fail: the owner serves with it, or it concerns
// clients behind the router, and all that are served are on the link.
func (m *Machine) isExcused(s *symptom) bool {
	if !m.holdsAny(s.scope) {
		return m.peers.findHarmless(m.now, s.key)
	}
	if s.scope.Side != clients.Routed || s.kind.isOfPort() {
		return false
	}
	_, routedAt := m.observer.RoutedClient(s.scope.Has)
	hasRouted := routedAt != 0 && m.now-routedAt < routedLife
	return !hasRouted && m.observer.Served(clients.Scope{VIPs: s.scope.VIPs}).Any > s.since+closeFor
}

// isPresumed reports whether a symptom stands for clients that this owner cannot see fail.
func (m *Machine) isPresumed(s *symptom) bool {
	served := m.observer.Served(s.scope)
	endedWith := func(at time.Duration) bool {
		return at != 0 && at > s.since-servedLife && m.now-max(at, s.since) >= goneAfter
	}
	declared := slices.ContainsFunc(m.vipsOf(s.scope.VIPs), func(a netip.Addr) bool { return m.site.vips[a].probed })
	blind := !declared && (!m.seesClients(s.scope.VIPs) || endedWith(served.Any))
	switch s.kind {
	case hidesClients, dropsUnseen, notAccepting:
		return true
	case dropsLarge:
		return blind || endedWith(served.Large)
	case dropsReplies, dropsService, dropsSome:
		return blind
	case ofServer, noListener, refusesClients, barsMove, mayMisroute:
	}
	return false
}

// vipsOf resolves clients.Scope.VIPs.
func (m *Machine) vipsOf(vips []netip.Addr) []netip.Addr {
	if vips == nil {
		return m.watch.vips
	}
	return vips
}

// seesClients reports whether some VIPs have lately served a client here.
func (m *Machine) seesClients(vips []netip.Addr) bool {
	return m.isRecent(m.observer.Served(clients.Scope{VIPs: vips}).Any)
}
