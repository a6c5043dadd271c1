package stranded

import (
	"slices"
	"time"
)

// A client that has answered none of maxSilent tickles has probably gone. But it may only be cut off, and
// then still waits when it returns. So it lingers: it gets one tickle in each of many slow rounds.

const (
	// lingerFor is how long a client is tried that has never answered, or whose next hop has not.
	lingerFor = 15 * time.Minute
	// slowGap separates the tickles of a round, unless that would take more than longestRound. Rounds begin
	// at least longestPause apart.
	slowGap, longestRound = 50 * time.Millisecond, 55 * time.Second
	// hurryEvery keeps clients that return one by one from causing a flood.
	hurryEvery = time.Minute
	// lingers is the count of silent tickles of a lingering client.
	lingers = maxSilent + 1
)

// rounds has the lingering clients. The time of a turn is when its client began to linger.
type rounds struct {
	turns      []turn
	next, size int // of this round, which has the first turns
	number     int
	began, gap time.Duration
	// Each stride-th tickle of a round is broad, or none if it is 0.
	stride    int
	hurryFrom time.Duration
}

func (t turn) isVoid() bool { return t.tally == nil || t.due != t.at }

func (s *rounds) add(now time.Duration, c *client) {
	if len(s.turns) == 0 {
		s.began = now - retryPause // its last tickle
	}
	c.silent, c.due = lingers, now
	s.turns = append(s.turns, turn{c, now})
}

func (s *rounds) deadline() time.Duration {
	switch {
	case len(s.turns) == 0:
		return never
	case s.next == s.size:
		return s.began + max(longestPause, time.Duration(s.size)*s.gap)
	}
	return s.began + time.Duration(s.next)*s.gap
}

// begin starts a round. However long it is, it has about one broad tickle in each slowGap.
func (s *rounds) begin(now time.Duration) {
	if s.turns = slices.DeleteFunc(s.turns, turn.isVoid); len(s.turns) == 0 {
		*s = rounds{}
		return
	}
	s.next, s.size, s.number, s.began = 0, len(s.turns), s.number+1, now
	s.gap = min(slowGap, longestRound/time.Duration(s.size))
	s.stride = int(slowGap / s.gap)
}

// hurry starts a round at full speed, because a lingering client has answered. The others may have been
// behind the same obstacle. They get the kind of tickle that has worked.
func (s *rounds) hurry(now time.Duration, answered *client) {
	if now < s.hurryFrom {
		return
	}
	s.begin(now)
	s.gap, s.stride, s.hurryFrom = 0, 0, now+hurryEvery
	if answered.broad {
		s.stride = 1
	}
}

// serveLingering adds the lingering clients that are due, while the burst has room.
func (m *Machine) serveLingering(v *volley) {
	r, s := &m.release, &m.release.rounds
	for s.deadline() <= m.now && v.tickles() < burst {
		if s.next == s.size {
			s.begin(m.now)
			continue
		}
		t := s.turns[s.next]
		s.next++
		switch c := t.client; {
		case t.isVoid() || !m.needsTickle(c):
		case c.silent != lingers: // another connection from its address has answered
			r.enqueue(newQueue, m.now, c)
		case m.now-t.at > lingerFor:
			c.end()
		default:
			c.broad = s.stride > 0 && (s.next+s.number)%s.stride == 0
			v.add(c)
		}
	}
}
