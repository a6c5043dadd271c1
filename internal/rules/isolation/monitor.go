package isolation

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// Requests on all interfaces together are askEvery apart, and askSilentEvery once none is in doubt.
	// Switches limit the rate of ARP, often to 15 frames a second.
	askEvery, askSilentEvery = 200 * time.Millisecond, 500 * time.Millisecond
	// silentAfter fits between an overdue advert and the takeover, with default timers.
	silentAfter = 7 * askEvery
	// MeetingTime is how much later another director's port may open, or its adverts may pass: a switch has to learn
	// the multicast groups.
	MeetingTime = 10 * time.Second
)

// State is what is known of an interface.
type State uint8

// The states, see the package comment.
const (
	Connected State = iota
	Doubted
	Silent
	Meeting
)

// Ask makes the driver listen on an interface, and send one request. The driver reports the first packet, and also
// that it cannot listen.
type Ask struct {
	Interface string
	Addr      netip.Addr    // of a director, or invalid for the gateway
	For       time.Duration // outlasts the next Ask on that interface
}

// Monitor is one director's machine. The zero value is ready.
type Monitor struct {
	links []*link // those that are not Connected
	asked time.Duration
}

type link struct {
	name      string
	state     State
	directors []netip.Addr  // the other ones on the link
	since     time.Duration // the first request, or the start of Meeting
	asked     time.Duration // the latest request
	requests  int
}

func (m *Monitor) link(name string) *link {
	if at := slices.IndexFunc(m.links, func(l *link) bool { return l.name == name }); at >= 0 {
		return m.links[at]
	}
	return nil
}

// Check makes the Monitor watch an interface until a packet arrives. directors are the addresses of the other
// directors on that link.
func (m *Monitor) Check(name string, directors []netip.Addr) {
	if m.link(name) == nil {
		m.links = append(m.links, &link{name: name, state: Doubted, directors: directors})
	}
}

// Keep forgets all interfaces but some.
func (m *Monitor) Keep(wanted func(name string) bool) {
	m.links = slices.DeleteFunc(m.links, func(l *link) bool { return !wanted(l.name) })
}

// Heard takes a packet from another host, and reports whether the state has changed.
func (m *Monitor) Heard(now time.Duration, name string) bool {
	switch l := m.link(name); {
	case l == nil || l.state == Meeting:
		return false
	case l.state == Doubted:
		m.Keep(func(other string) bool { return other != name })
	default:
		l.state, l.since = Meeting, now
	}
	return true
}

// State returns the state of an interface.
func (m *Monitor) State(name string) State {
	if l := m.link(name); l != nil {
		return l.state
	}
	return Connected
}

// Deadline returns when Next has something to do.
func (m *Monitor) Deadline() (time.Duration, bool) {
	if slices.ContainsFunc(m.links, func(l *link) bool { return l.state == Doubted }) {
		return m.asked + askEvery, true
	}
	return m.asked + askSilentEvery, len(m.links) > 0
}

// Next runs at the deadline. It lets time pass, and returns a request unless every interface has had its packet.
func (m *Monitor) Next(now time.Duration) (a Ask, due bool) {
	m.asked = now
	m.links = slices.DeleteFunc(m.links, func(l *link) bool { return l.state == Meeting && now-l.since >= MeetingTime })
	waiting := slices.DeleteFunc(slices.Clone(m.links), func(l *link) bool { return l.state == Meeting })
	if len(waiting) == 0 {
		return a, false
	}
	for _, l := range waiting {
		if l.requests > 0 && now-l.since >= silentAfter {
			l.state = Silent
		}
	}
	l := slices.MinFunc(waiting, func(a, b *link) int { return cmp.Compare(a.asked, b.asked) })
	if l.requests == 0 { // it may have waited for its turn
		l.since = now
	}
	a = Ask{Interface: l.name, For: time.Duration(len(waiting)+1) * askSilentEvery}
	if turn := l.requests % (len(l.directors) + 1); turn < len(l.directors) {
		a.Addr = l.directors[turn]
	}
	l.asked = now
	l.requests++
	return a, true
}
