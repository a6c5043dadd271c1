package bfd

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// Event is an input of Speaker.Step.
type Event interface{ event() }

// Configure says which sessions there are from now on. One that was there before goes on, with its
// new timers, if its name, neighbour and number of hops are the same.
type Configure struct{ Sessions []Config }

// Receive is a datagram that came to Port or, with Multihop, to MultihopPort.
type Receive struct {
	Src      netip.Addr
	TTL      uint8 // or hop limit
	Multihop bool
	Payload  []byte // not kept
}

// Tick says only that time has passed.
type Tick struct{}

// Shutdown ends all sessions; the neighbours hear that they were switched off.
type Shutdown struct{}

func (Configure) event() {}
func (Receive) event()   {}
func (Tick) event()      {}
func (Shutdown) event()  {}

// Action is an output of Ready, to be carried out in order.
type Action interface{ action() }

// Send transmits a packet to the neighbour of a session, from the session's own port.
type Send struct {
	Session string
	Packet  Packet
}

// Changed tells that a session is up or down: the first time as soon as that is known, then on
// every change. A session that the neighbour switches off stays what it was.
type Changed struct {
	Session string
	Up      bool
	Why     string
}

// Trouble tells why a session cannot come up, once until it is up; then with an empty Why.
type Trouble struct{ Session, Why string }

func (Send) action()    {}
func (Changed) action() {}
func (Trouble) action() {}

// Status is what there is to know of a session.
type Status struct {
	Name      string
	Neighbor  netip.Addr
	State     State
	Why       string
	Told, Up  bool          // as in the last Changed, if there was one
	Since     time.Duration // of that
	Interval  time.Duration // of our packets
	Detection time.Duration // how long a silence of the neighbour means nothing
}

// Speaker is the machine of all sessions of one host.
type Speaker struct {
	now      time.Duration
	seed     uint64
	sessions []*session
	out      []Action
}

// NewSpeaker returns one without sessions. What is random about them comes from seed; it must not
// be that of an earlier one, whose sessions the neighbours may remember.
func NewSpeaker(seed uint64) *Speaker { return &Speaker{seed: seed} }

// random is splitmix64.
func (s *Speaker) random() uint64 {
	s.seed += 0x9e3779b97f4a7c15
	z := s.seed
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// Step takes one input. now never decreases.
func (s *Speaker) Step(now time.Duration, ev Event) {
	s.now = max(s.now, now)
	switch ev := ev.(type) {
	case Configure:
		s.configure(ev.Sessions)
	case Receive:
		s.receive(ev)
	case Tick:
		for _, i := range s.sessions {
			i.tick(s.now)
		}
	case ExpectRestart:
		for _, i := range s.sessions {
			i.expectRestart(s.now)
		}
	case Shutdown:
		s.configure(nil)
	}
}

// Ready returns what to do now, in order, and forgets it.
func (s *Speaker) Ready() []Action {
	out := s.out
	s.out = nil
	return out
}

// Deadline is the next instant at which Step(now, Tick{}) is wanted.
func (s *Speaker) Deadline() (at time.Duration, ok bool) {
	for _, i := range s.sessions {
		if t, waits := i.deadline(); waits && (!ok || t < at) {
			at, ok = t, true
		}
	}
	return at, ok
}

// Doubts reports whether a Tick now would take a silence for the death of a neighbour.
func (s *Speaker) Doubts(now time.Duration) bool {
	return slices.ContainsFunc(s.sessions, func(i *session) bool { return i.state != Down && i.silent(now) })
}

// Status returns a row per session, in the order of the configuration.
func (s *Speaker) Status() []Status {
	rows := make([]Status, 0, len(s.sessions))
	for _, i := range s.sessions {
		r := Status{Name: i.cfg.Name, Neighbor: i.cfg.Neighbor, State: i.state, Why: i.why(), Told: i.told, Up: i.up,
			Since: i.since, Interval: i.interval()}
		if i.remote.My != 0 {
			r.Detection = i.detection()
		}
		rows = append(rows, r)
	}
	return rows
}

func (s *Speaker) configure(list []Config) {
	old := s.sessions
	s.sessions = make([]*session, 0, len(list))
	for _, cfg := range list {
		at := slices.IndexFunc(old, func(o *session) bool {
			return o.cfg.Name == cfg.Name && o.cfg.Neighbor == cfg.Neighbor && o.cfg.Multihop == cfg.Multihop
		})
		if at >= 0 {
			i := old[at]
			old = slices.Delete(slices.Clone(old), at, at+1)
			i.cfg = cfg
			i.renegotiate()
			s.sessions = append(s.sessions, i)
			continue
		}
		i := &session{cfg: cfg, out: &s.out, random: s.random, state: Down, waits: true, from: s.now, since: s.now,
			next: s.now}
		if i.resumable() {
			i.next += max(cfg.MinRx, time.Second)
		}
		for i.my == 0 || slices.ContainsFunc(s.sessions, func(o *session) bool { return o.my == i.my }) {
			i.my = uint32(s.random())
		}
		i.renegotiate()
		s.sessions = append(s.sessions, i)
	}
	for _, i := range old {
		if i.remote.My != 0 { // else nobody listens
			i.state, i.diag, i.polling = AdminDown, SwitchedOff, false
			i.send(s.now, false)
		}
	}
}

// receive finds the session by the number that the packet has for it, before the neighbour knows
// that by where the packet comes from (RFC 5881 3).
func (s *Speaker) receive(ev Receive) {
	p, err := Parse(ev.Payload)
	src := ev.Src.Unmap().WithZone("")
	at := slices.IndexFunc(s.sessions, func(i *session) bool {
		if err != nil || p.Your == 0 || i.resumable() && p.State == Up {
			return i.cfg.Neighbor.WithZone("") == src && i.cfg.Multihop == ev.Multihop
		}
		return i.my == p.Your
	})
	if at < 0 {
		return
	}
	i, why := s.sessions[at], ""
	switch {
	case err != nil:
		why = "packet rejected: " + err.Error()
	case ev.TTL < i.cfg.TTL:
		why = fmt.Sprintf("packet rejected: TTL %d, expected %d", ev.TTL, i.cfg.TTL)
	case p.Flags&Auth != 0:
		why = "packet rejected: it uses BFD authentication, which is not supported"
	}
	if why == "" {
		i.receive(s.now, p)
	} else if i.state != Up { // else it is of no interest
		i.troubled(why)
	}
}
