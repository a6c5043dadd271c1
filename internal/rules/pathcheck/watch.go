package pathcheck

import (
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/fitness"
)

const (
	// Without a suspicion, the owner watches for routineFor in every routineEvery. With more traffic than a
	// window holds, it watches for closeFor in every busyEvery, because each packet then passes a filter.
	routineFor, routineEvery, busyEvery = 2 * time.Second, 10 * time.Second, 20 * time.Second
	// During a suspicion, windows of closeFor follow each other. A prompt keeps them going for promptFor.
	closeFor, promptFor = time.Second, 3 * time.Second
	// learnFor is how long a new owner watches, to learn its clients and to confirm the move.
	learnFor = 6 * time.Second
	// vanishedFor is how long the owner watches after steady traffic has stopped.
	vanishedFor = 30 * time.Second
	// servedLife is for how long a served client speaks for its service. It spans the pause between two probes.
	servedLife = 40 * time.Second
	// Steady clients that are absent for goneAfter no longer speak for anything.
	goneAfter = 4 * time.Second
	maxThin   = 14
)

// watch schedules the windows in which the owner sees its clients, and keeps their result.
type watch struct {
	vips    []netip.Addr
	running bool
	asked   Watch
	began   time.Duration // the last window
	ended   time.Duration
	until   time.Duration // of the prompts
	glances bool          // one window is wanted now
	thin    uint8
	// whole says that the last window has had every segment, so a client that it lacks was absent.
	whole bool
	// awaited is clients.Observer.IsAwaited after the last window. It is false under load.
	awaited bool

	named    map[netip.AddrPort]bool // see Machine.namedServices
	failures []clients.Failure
	uneasy   []netip.AddrPort
	servedAt map[netip.AddrPort]time.Duration
}

func (w *watch) prompt(now time.Duration) { w.until = max(w.until, now+promptFor) }

func (w *watch) glance() { w.glances = true }

func (w *watch) moved(now time.Duration, vips []netip.Addr) {
	w.vips, w.until = vips, now+learnFor
	w.failures, w.uneasy, w.servedAt = nil, nil, nil
}

func (m *Machine) startWatch() {
	w := &m.watch
	if w.running || len(w.vips) == 0 || !m.site.watchesClients() {
		return
	}
	length, every := routineFor, routineEvery
	if w.thin > 0 {
		length, every = closeFor, busyEvery
	}
	if w.glances || m.isSuspicious() {
		length, every = closeFor, closeFor*3/4 // a window that was cut short does not speed up the next
	}
	if w.began == 0 || m.now >= w.began+every {
		w.running, w.glances, w.began, w.asked = true, false, m.now, Watch{w.vips, length, w.thin}
		m.do(w.asked)
	}
}

// isSuspicious reports whether a question is open that the next window can answer.
func (m *Machine) isSuspicious() bool {
	w := &m.watch
	counts := func(f clients.Failure) bool {
		return f.Extent >= clients.Some || f.Extent == clients.Troubled && w.thin == 0
	}
	if m.now < w.until || w.awaited || len(w.uneasy) > 0 || slices.ContainsFunc(w.failures, counts) {
		return true
	}
	for _, traffic := range []clients.Traffic{clients.Any, clients.Routed, clients.Large} {
		if at := m.observer.Vanished(clients.Scope{Traffic: traffic}); at != 0 && m.now-at < vanishedFor {
			return true
		}
	}
	for service, since := range m.peers.suspects {
		servedAt := w.servedAt[service]
		lacksClient := servedAt < since || m.now-servedAt > servedLife/2
		if m.held[service.Addr()] && lacksClient && m.canAfford(since) {
			return true
		}
	}
	return slices.ContainsFunc(m.symptoms, func(s symptom) bool {
		seeks := s.kind != ofServer && s.kind != dropsUnseen && s.standing != harmless
		return seeks && m.holdsAny(s.scope) && m.canAfford(s.since)
	})
}

// canAfford reports whether a question from some instant is still worth windows without a pause. Under load, each
// packet pays for them.
func (m *Machine) canAfford(since time.Duration) bool {
	return m.watch.thin == 0 || m.now-since < vanishedFor
}

func (m *Machine) recordWindow(win clients.Window) {
	w := &m.watch
	w.running, w.ended, w.whole = false, win.Ended, w.thin == 0 && !win.Incomplete
	w.adaptThinning(&win)
	if !m.site.watchesClients() {
		return
	}
	win.Segments = slices.DeleteFunc(win.Segments, func(s clients.Segment) bool { return !m.held[s.Service.Addr()] })
	m.observer.Record(win)
	wasCalm := len(w.uneasy) == 0
	w.failures, w.uneasy, w.servedAt = m.observer.Failures(m.now), m.observer.Uneasy(m.now), m.observer.Services()
	w.awaited = w.whole && m.observer.IsAwaited(m.now)
	if len(win.Segments) > 0 {
		w.named = m.namedServices()
	}
	if wasCalm && len(w.uneasy) > 0 { // the host checks may know why
		m.host.hasten = true
	}
}

// adaptThinning aims at windows that are between an eighth and half full.
func (w *watch) adaptThinning(win *clients.Window) {
	n := len(win.Segments)
	switch {
	case win.Incomplete && n > 0:
		overflow := w.asked.For / max(win.Ended-win.Began, time.Millisecond)
		w.thin = uint8(min(int(w.thin)+1+bits.Len64(uint64(overflow)), maxThin))
	case n < clients.MaxSegments/8:
		w.thin -= uint8(min(bits.Len(uint(clients.MaxSegments/8/(n+1))), int(w.thin)))
	}
}

// hasVanished reports whether steady traffic has stopped at about an instant, or later, and stays away.
func (m *Machine) hasVanished(s clients.Scope, since time.Duration) bool {
	at := m.observer.Vanished(s)
	return at != 0 && at > since-routineEvery-Round && m.watch.whole && m.watch.ended-max(at, since) >= goneAfter
}

// clientState says how the clients of a service fare, or "" if none has been seen lately.
func (m *Machine) clientState(service netip.AddrPort) fitness.ClientState {
	w := &m.watch
	isOf := func(f clients.Failure) bool { return f.Service == service }
	inDoubt := func(f clients.Failure) bool { return isOf(f) && f.Extent > clients.Strangers }
	explains := func(s symptom) bool { return slices.ContainsFunc(s.failures, isOf) }
	servedAt := w.servedAt[service]
	switch {
	case slices.ContainsFunc(m.failing, isOf) || slices.ContainsFunc(m.symptoms, explains):
		return fitness.ClientsFailing
	case slices.Contains(w.uneasy, service) || slices.ContainsFunc(w.failures, inDoubt):
		return fitness.ClientsInDoubt
	case servedAt == 0 || m.now-servedAt > servedLife:
	case servedAt < m.peers.suspects[service]: // it was served before the probes began to fail
	case m.hasVanished(clients.Scope{VIPs: []netip.Addr{service.Addr()}}, servedAt):
	default:
		return fitness.ClientsServed
	}
	return ""
}
