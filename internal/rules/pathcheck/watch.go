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
	// closelyFor limits how long a busy owner watches for the answer to one question.
	closelyFor = 30 * time.Second
	// uneasyFor is how long the owner watches after a client that used to be served has failed.
	uneasyFor = 10 * time.Second
	// doubtFor is for how long such failures leave the state of a service open. A second witness appears sooner.
	doubtFor = 15 * time.Second
	// servedLife is for how long a served client speaks for its service. It spans the pause between two probes.
	servedLife = 40 * time.Second
	maxThin    = 14
)

// watch schedules the windows in which the owner sees its clients, and keeps their result.
type watch struct {
	vips    []netip.Addr
	running bool
	asked   Watch
	began   time.Duration // the last window
	until   time.Duration // of the prompts
	glances bool          // one window is wanted now
	thin    uint8

	named    map[netip.AddrPort]bool // see Machine.namedServices
	failures []clients.Failure
	served   map[netip.AddrPort]clients.Successes
}

func (w *watch) prompt(now time.Duration) { w.until = max(w.until, now+promptFor) }

func (w *watch) glance() { w.glances = true }

func (w *watch) moved(now time.Duration, vips []netip.Addr) {
	w.vips, w.until = vips, now+learnFor
	w.failures, w.served = nil, nil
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
	if m.now < w.until || m.isUneasy() {
		return true
	}
	for service, since := range m.peers.suspects {
		servedAt := w.served[service].Connected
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

// isUneasy reports whether a client that used to be served has just failed, and nobody like it has succeeded since.
func (m *Machine) isUneasy() bool {
	return slices.ContainsFunc(m.watch.failures, func(f clients.Failure) bool {
		return f.Known > 0 && m.now-f.KnownLast < uneasyFor && m.canAfford(f.KnownSince)
	})
}

// canAfford reports whether a question from some instant is still worth windows without a pause. Under load, each
// packet pays for them.
func (m *Machine) canAfford(since time.Duration) bool {
	return m.watch.thin == 0 || m.now-since < closelyFor
}

func (m *Machine) recordWindow(win clients.Window) {
	w := &m.watch
	w.running = false
	w.adaptThinning(&win)
	if !m.site.watchesClients() {
		return
	}
	if len(win.Segments) > 0 {
		w.named = m.namedServices()
	}
	win.Segments = slices.DeleteFunc(win.Segments, func(s clients.Segment) bool {
		return !m.held[s.Service.Addr()] || !m.judged(s.Service).IsValid()
	})
	m.observer.Record(win, m.judged)
	wasUneasy := m.isUneasy()
	w.failures, w.served = m.observer.Failures(m.now), m.observer.Services()
	if !wasUneasy && m.isUneasy() { // the host checks may know why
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

// clientState says how the new clients of a service fare, or "" if that is not known.
func (m *Machine) clientState(service netip.AddrPort) fitness.ClientState {
	var stalled, begins, crowd bool
	for _, f := range m.watch.failures {
		if f.Service == service && f.Need == clients.Connect {
			stalled, crowd = stalled || !f.Young, crowd || m.isAlarm(f)
			begins = begins || f.Known > 0 && m.now-f.KnownSince < doubtFor
		}
	}
	proves := func(s symptom) bool {
		isOf := func(f clients.Failure) bool { return f.Service == service }
		return s.standing == harmful && (s.scope.Service == service || slices.ContainsFunc(s.failures, isOf))
	}
	suspectedAt, suspected := m.peers.suspects[service]
	vouches := func(at time.Duration) bool { return m.isRecent(at) && at >= suspectedAt }
	switch served := m.watch.served[service]; {
	case slices.ContainsFunc(m.symptoms, proves), crowd && !vouches(served.Connected):
		return fitness.ClientsFailing
	case begins || crowd:
		return fitness.ClientsInDoubt
	case vouches(served.Connected):
		return fitness.ClientsServed
	case suspected && vouches(served.Any) && !stalled: // an old connection forbids a move on probes alone
		return fitness.ClientsInDoubt
	}
	return ""
}

// isRecent reports whether a success still speaks for its clients.
func (m *Machine) isRecent(at time.Duration) bool { return at != 0 && m.now-at < servedLife }
