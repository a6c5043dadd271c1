package isolation

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// Requests on all interfaces together are askEvery apart, and askSilentEvery once none is in doubt.
	// Switches limit the rate of ARP, often to 15 frames a second.
	askEvery, askSilentEvery = 200 * time.Millisecond, 500 * time.Millisecond
	// silentAfter unanswered requests in a row fit between an overdue advert and the takeover, with default
	// timers.
	silentAfter = 7
	// A silence of up to briefSilence may only mean that no neighbour was known until the first clients came.
	// Each other director is then asked returnTries times, and no longer waited for.
	briefSilence, returnTries = 5 * time.Second, 3
	// returnLimit is how much later another director's port may open. Its adverts may lag as long behind its
	// ARP replies, because a switch has to learn the multicast groups.
	returnLimit = 10 * time.Second
)

// State is what is known of an interface.
type State uint8

// The states, see the package comment.
const (
	Connected State = iota
	Doubted         // the last request has had no answer so far
	Silent          // no host answers
	Returning       // hosts answer again, but no other director does
	Meeting         // another director answers, but its adverts may not arrive yet
)

// Ask is a request to one neighbour. The driver reports an answer, and also a request that it could not send.
type Ask struct {
	Interface string
	// Addr, if invalid, leaves the choice to the driver. It takes the Turn-th of the hosts that the kernel
	// knows on the interface, modulo their number. Gateways come first.
	Addr netip.Addr
	Turn int
}

// Monitor is one director's machine. The zero value is ready.
type Monitor struct {
	links []*link
	asked time.Duration
	busy  int // the links that are not Connected
}

type link struct {
	name      string
	state     State
	directors []netip.Addr  // the other ones on the link
	witness   netip.Addr    // has answered last
	since     time.Duration // the first unanswered request
	asked     time.Duration // the latest request
	requests  int           // in this state
	entered   time.Duration // Returning or Meeting
}

func (m *Monitor) link(name string) *link {
	if at := slices.IndexFunc(m.links, func(l *link) bool { return l.name == name }); at >= 0 {
		return m.links[at]
	}
	return nil
}

func (m *Monitor) set(l *link, s State) {
	if l.state != Connected {
		m.busy--
	}
	if l.state, l.requests = s, 0; s != Connected {
		m.busy++
	}
}

// Check makes the Monitor ask on an interface until a host answers. directors are the addresses of the other
// directors on that link.
func (m *Monitor) Check(now time.Duration, name string, directors []netip.Addr) {
	l := m.link(name)
	if l == nil {
		l = &link{name: name}
		m.links = append(m.links, l)
	}
	if l.directors = directors; l.state == Connected {
		m.set(l, Doubted)
		l.since = now
	}
}

// Keep forgets all interfaces but some.
func (m *Monitor) Keep(wanted func(name string) bool) {
	m.links = slices.DeleteFunc(m.links, func(l *link) bool {
		if wanted(l.name) {
			return false
		}
		m.set(l, Connected)
		return true
	})
}

// Answered takes an answer. from is invalid if the driver cannot ask on that interface.
func (m *Monitor) Answered(now time.Duration, name string, from netip.Addr) {
	if l := m.link(name); l != nil && from.IsValid() {
		l.witness = from
		m.reached(now, l, slices.Contains(l.directors, from))
	} else if l != nil {
		m.set(l, Connected)
	}
}

// Heard takes another router's advert.
func (m *Monitor) Heard(now time.Duration, name string) {
	if m.busy == 0 { // the usual case must cost nothing
		return
	}
	if l := m.link(name); l != nil {
		m.reached(now, l, true)
	}
}

func (m *Monitor) reached(now time.Duration, l *link, director bool) {
	switch {
	case l.state == Doubted:
		m.set(l, Connected)
	case l.state == Connected, l.state == Meeting:
	case director || len(l.directors) == 0: // directors behind a router cannot be asked
		m.set(l, Meeting)
		l.entered = now
	case l.state == Silent:
		m.set(l, Returning)
		l.entered = now
	}
}

// Resume continues the silence that a previous worker has found on an interface. It follows Check.
func (m *Monitor) Resume(now time.Duration, name string) {
	l := m.link(name)
	m.set(l, Silent)
	l.since = now - briefSilence
}

// State returns the state of an interface. Unless that is Connected, since is when it stopped answering.
func (m *Monitor) State(name string) (s State, since time.Duration) {
	if l := m.link(name); l != nil {
		return l.state, l.since
	}
	return Connected, 0
}

// Missed reports whether a request on some interface has had no answer in time.
func (m *Monitor) Missed() bool {
	return slices.ContainsFunc(m.links, func(l *link) bool { return l.state == Doubted && l.requests == 2 })
}

// Deadline returns when Next has something to do.
func (m *Monitor) Deadline() (time.Duration, bool) {
	if m.busy == 0 {
		return 0, false
	}
	if slices.ContainsFunc(m.links, (*link).urgent) {
		return m.asked + askEvery, true
	}
	return m.asked + askSilentEvery, true
}

func (l *link) urgent() bool { return l.state == Doubted || l.state == Returning }

// Next lets time pass, and returns the request that is due, if any.
func (m *Monitor) Next(now time.Duration) (a Ask, due bool) {
	if at, wanted := m.Deadline(); !wanted || now < at {
		return a, false
	}
	var next *link
	for _, l := range m.links {
		if m.expire(now, l); l.state != Connected && (next == nil || l.precedes(next)) {
			next = l
		}
	}
	if next == nil {
		return a, false
	}
	if next.state == Doubted && next.requests == 0 { // it may have waited for its turn
		next.since = now
	}
	m.asked, next.asked = now, now
	next.requests++
	return next.request(), true
}

func (l *link) precedes(o *link) bool { return l.asked < o.asked }

func (m *Monitor) expire(now time.Duration, l *link) {
	alone := l.entered-l.since < briefSilence && l.requests >= returnTries*len(l.directors)
	switch {
	case l.state == Doubted && l.requests >= silentAfter:
		m.set(l, Silent)
	case l.state == Returning && alone, l.state >= Returning && now-l.entered >= returnLimit:
		m.set(l, Connected)
	}
}

// request alternates between the hosts that are likely to answer and those that the kernel knows.
func (l *link) request() Ask {
	n := l.requests - 1
	likely := l.directors
	if l.state >= Returning && len(likely) > 0 {
		return Ask{Interface: l.name, Addr: likely[n%len(likely)]}
	}
	if l.witness.IsValid() {
		others := slices.DeleteFunc(slices.Clone(likely), func(a netip.Addr) bool { return a == l.witness })
		likely = append([]netip.Addr{l.witness}, others...)
	}
	switch {
	case len(likely) == 0:
		return Ask{Interface: l.name, Turn: n}
	case n%2 == 1:
		return Ask{Interface: l.name, Turn: n / 2}
	}
	return Ask{Interface: l.name, Addr: likely[n/2%len(likely)]}
}
