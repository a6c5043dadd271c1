package routing

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/announce"
)

const (
	silentAfter = 3 * time.Second // the bgp worker reports every second
	downAfter   = 5 * time.Second // a start or a graceful restart takes less
	// A session flaps if it is lost flapCount times within flapSpan. It then causes no further events.
	flapCount, flapSpan = 3, 5 * time.Minute
)

// Sessions tracks the configured sessions. The zero value has none.
type Sessions struct {
	list    []*session
	heardAt time.Duration
}

type session struct {
	announce.Session
	known     bool // the bgp worker has reported it
	changedAt time.Duration
	losses    []time.Duration // the latest flapCount
	logged    bool            // the last event was bgp.down
	stopping  bool            // see Sessions.Stop
}

func (s *session) flapping(now time.Duration) bool {
	return len(s.losses) == flapCount && now < s.losses[0]+flapSpan
}

// Configure keeps the state of the neighbors that stay. b may be nil.
func (t *Sessions) Configure(now time.Duration, b *config.BGP) {
	old := *t
	if t.list = nil; b == nil {
		return
	}
	if len(old.list) == 0 {
		t.heardAt = now
	}
	for _, n := range b.Neighbors {
		s := cmp.Or(old.find(n.Addr), &session{changedAt: now})
		if s.Neighbor, s.RemoteAS = n.Addr, uint32(n.RemoteAS.V); !n.BFD.V {
			s.BFD = ""
		}
		t.list = append(t.list, s)
	}
}

func (t *Sessions) find(neighbor netip.Addr) *session {
	if k := slices.IndexFunc(t.list, func(s *session) bool { return s.Neighbor == neighbor }); k >= 0 {
		return t.list[k]
	}
	return nil
}

// SetBFD records the state of a neighbor's BFD session.
func (t *Sessions) SetBFD(neighbor netip.Addr, state string) {
	if s := t.find(neighbor); s != nil {
		s.BFD = state
	}
}

// Hear takes a report of the bgp worker, and returns the journal entries that follow from it.
func (t *Sessions) Hear(now time.Duration, list []announce.Session) (entries []node.Entry) {
	t.heardAt = now
	for _, next := range list {
		if s := t.find(next.Neighbor); s != nil {
			entries = append(entries, s.update(now, next)...)
		}
	}
	return entries
}

// Tick marks the sessions as down if the bgp worker is silent.
func (t *Sessions) Tick(now time.Duration) (entries []node.Entry) {
	if now < t.heardAt+silentAfter {
		return nil
	}
	for _, s := range t.list {
		entries = append(entries, s.update(now, announce.Session{Neighbor: s.Neighbor, RemoteAS: s.RemoteAS,
			Error: "the bgp worker is not responding",
			Todo:  "check that clusterbgp is installed beside clusterd; for the cause, run journalctl -u clusterd"})...)
	}
	return entries
}

// Stop returns the entries for a stop of clusterd. What the routers do after that is only their reaction, and
// causes no entries.
func (t *Sessions) Stop() (entries []node.Entry) {
	for _, s := range t.list {
		if s.Up && !s.stopping {
			entries = append(entries, node.Entry{Instance: s.Neighbor.String(), Event: node.EventBGPDown,
				Detail: "this director ends the BGP session, because clusterd is stopping"})
		}
		s.stopping = true
	}
	return entries
}

func (s *session) update(now time.Duration, next announce.Session) []node.Entry {
	quiet, wasUp, lost := s.flapping(now), s.Up, s.known && next.Flaps > s.Flaps
	next.BFD, next.Error, next.Todo = s.BFD, fmt.Sprintf("%.300s", next.Error), fmt.Sprintf("%.300s", next.Todo)
	if s.Session, s.known = next, true; s.Up != wasUp {
		s.changedAt = now
	}
	if lost {
		s.losses = append(s.losses[max(0, len(s.losses)-flapCount+1):], now)
	}
	e := node.Entry{Instance: s.Neighbor.String()}
	switch {
	case quiet, s.stopping:
		return nil
	case s.Up && (!wasUp || s.logged):
		e.Event, e.Detail = node.EventBGPUp, fmt.Sprintf("the BGP session with AS %d is established", s.RemoteAS)
	case !s.Up && !s.logged && (lost || now >= s.changedAt+downAfter):
		e.Event, e.Detail, e.Warn = node.EventBGPDown, s.downText(), true
	default:
		return nil
	}
	s.logged = !s.Up
	return []node.Entry{e}
}

func (s *session) downText() string {
	return "the BGP session is down: " + cmp.Or(s.Error, "the router has not answered yet")
}

// List returns the sessions in the order of the configuration.
func (t *Sessions) List() (list []announce.Session) {
	for _, s := range t.list {
		list = append(list, s.Session)
	}
	return list
}

// Conditions returns one condition for each session that is down or flaps.
func (t *Sessions) Conditions(now time.Duration) (list []node.Condition) {
	for _, s := range t.list {
		c := node.Condition{Kind: node.EventBGPDown, Subject: s.Neighbor.String(), Reported: true}
		switch {
		case !s.Up && now >= s.changedAt+downAfter:
			c.Text, c.Todo, c.SinceAt = s.downText(), s.Todo, s.changedAt
		case s.flapping(now):
			c.Text = fmt.Sprintf("the BGP session is flapping: it was lost %d or more times in %.0f minutes",
				flapCount, flapSpan.Minutes())
			c.Todo, c.SinceAt = "check the router's log, the link, and the BFD and hold timers", s.losses[0]
		default:
			continue
		}
		list = append(list, c)
	}
	return list
}
