package stranded

import (
	"slices"
	"time"
)

const (
	// At most burst packets are sent every burstEvery, which also spreads the clients' reconnections.
	burst, burstEvery = 250, 10 * time.Millisecond
	// retryPause is longer than the 500 ms in which Linux answers only one invalid segment of a connection.
	retryPause, longestPause = 600 * time.Millisecond, 4800 * time.Millisecond
	// A client is given up after maxSilent tickles without an answer, which take 39 s. A provider may need that long
	// to move an address.
	maxSilent = 12
	// The report waits for promptSilent of them, which take 2.4 s.
	promptSilent = 3
	// A client is also given up after maxAnswers, because no reset seems to reach it.
	maxAnswers = 12
	// maxTracked limits the memory for the lists of all directors together.
	maxTracked = 2 * MaxConns
)

// pauseAfter returns how long to wait after some tickles in a row without an answer.
func pauseAfter(silent uint8) time.Duration {
	if silent <= 2 || silent == maxSilent {
		return retryPause
	}
	return min(retryPause<<(silent-2), longestPause)
}

// client is a connection that is being released. Its states are:
//
//	new        it has had no tickle
//	tickled    silent is not 0
//	answered   the kernel should have reset it, which one more tickle confirms
//	done       tally is nil
type client struct {
	Conn
	tally   *tally
	due     time.Duration
	expects uint32 // see Answer
	silent  uint8  // tickles since the last answer
	answers uint8
	broad   bool // a narrow tickle has had no answer
}

// tally is the result for an instance so far.
type tally struct {
	Report
	open int
	late bool // its clients were reported as unanswered, so it has a report only if some are released
}

// turn is a client's place in a queue. It is void once the client has another due time.
type turn struct {
	*client
	at time.Duration
}

// release is the state of all clients that are being released.
type release struct {
	clients map[Conn]*client // also those that are done, because a page may arrive again
	// queues[0] has the new clients, and the others those with a pause, by their number of silent tickles. So each
	// queue is sorted, and the first tickle of one client precedes the retries of all others.
	queues  [maxSilent + 2][]turn
	tallies []*tally
	burstAt time.Duration
	endedAt time.Duration // of the last tally

	// Clients that have answered twice were not reset. They wait for a scan that shows whether this host has them.
	unreset, checking []*client
	checkedBy         [sources]int // the scans for checking
}

func (r *release) tallyOf(instance string, late bool) *tally {
	for _, t := range r.tallies {
		if t.Instance == instance && t.late == late {
			return t
		}
	}
	r.tallies = append(r.tallies, &tally{Report: Report{Instance: instance}, late: late})
	return r.tallies[len(r.tallies)-1]
}

// postpone counts a client as unanswered, so that the report need not wait for its retries.
func (r *release) postpone(c *client) {
	late := r.tallyOf(c.tally.Instance, true)
	c.tally.Unanswered++
	c.end()
	c.tally, late.open = late, late.open+1
}

// end takes a client out of the release without counting it.
func (c *client) end() { c.tally.open, c.tally = c.tally.open-1, nil }

// gone records that the client no longer has the connection.
func (c *client) gone() {
	if c.answers > 0 {
		c.tally.Released++
	}
	c.end()
}

func (r *release) wait(now time.Duration, c *client) {
	c.due = now + pauseAfter(c.silent)
	r.queues[c.silent+1] = append(r.queues[c.silent+1], turn{c, c.due})
}

func (r *release) hear(now time.Duration, answers Answers) {
	for _, a := range answers {
		switch c := r.clients[a.Conn]; {
		case c == nil || c.tally == nil:
		case a.Ends:
			c.gone()
		case c.silent > 0:
			c.silent, c.answers, c.expects = 0, c.answers+1, a.Expects
			if r.wait(now, c); c.answers > 1 {
				r.unreset = append(r.unreset, c)
			}
		}
	}
}

func (r *release) deadline() time.Duration {
	next := never
	for _, q := range r.queues {
		if len(q) > 0 {
			next = min(next, max(q[0].at, r.burstAt))
		}
	}
	return next
}

func (m *Machine) advanceRelease() {
	r := &m.release
	if m.now >= r.burstAt {
		m.tickle()
	}
	m.resetUnknown()
	r.tallies = slices.DeleteFunc(r.tallies, func(t *tally) bool {
		if t.open == 0 && t.Released+t.Unanswered+t.OverLimit > 0 {
			m.emit(t.Report)
		}
		r.endedAt = m.now
		return t.open == 0
	})
	if r.clients != nil && m.now-r.endedAt > forgetAfter {
		*r = release{}
	}
}

// tickle serves the clients that are due, up to one burst.
func (m *Machine) tickle() {
	r := &m.release
	var t Tickle
	packets := func() int { return len(t.Narrow) + len(t.Broad)*(1+BroadACKs) }
	for k := range r.queues {
		for q := &r.queues[k]; len(*q) > 0 && (*q)[0].at <= m.now && packets() < burst; {
			next := (*q)[0]
			if *q = (*q)[1:]; next.tally == nil || next.due != next.at || !m.needsTickle(next.client) {
				continue
			}
			if next.broad = next.broad || next.silent > 0; next.broad {
				t.Broad = append(t.Broad, next.Conn)
			} else {
				t.Narrow = append(t.Narrow, next.Conn)
			}
			next.silent++
			r.wait(m.now, next.client)
		}
	}
	if packets() > 0 {
		r.burstAt = m.now + burstEvery
		m.emit(t)
	}
}

// needsTickle ends the release of a client that needs none.
func (m *Machine) needsTickle(c *client) bool {
	v := m.byAddr[c.VIP()]
	confirmed := c.answers > 0 && c.silent > 0 // a firewall drops what a closed connection sends
	lost := v == nil || !v.unrivalled          // the next owner has its own copy
	if overdue := c.silent == promptSilent || c.answers == maxAnswers; overdue && !c.tally.late && !lost {
		m.release.postpone(c)
		v.unreached = true
	}
	switch {
	case confirmed || lost:
		c.gone()
	case c.silent == maxSilent || c.answers == maxAnswers:
		c.end()
	default:
		return true
	}
	return false
}

// resetUnknown resets the clients that the kernel has not reset. That is safe only for a connection which a complete
// scan, begun after the client's answer, has not found here. The client may have connected again from the same port.
func (m *Machine) resetUnknown() {
	r, pacers := &m.release, &m.own.pacers
	checked := pacers[Sockets].finished >= r.checkedBy[Sockets] && pacers[Published].finished >= r.checkedBy[Published]
	if len(r.checking) > 0 && checked {
		m.resetChecked(!m.marks && pacers[Sockets].complete && pacers[Published].complete)
		r.checking = nil
	}
	if len(r.checking) > 0 || len(r.unreset) == 0 {
		return
	}
	r.checking, r.unreset = r.unreset, nil
	for s := range sources {
		r.checkedBy[s] = pacers[s].started + 1
	}
	for _, v := range m.vips {
		if v.held() {
			v.rescan()
		}
	}
}

// resetChecked ends resetUnknown. certain says that the scans have shown every connection that this host serves.
func (m *Machine) resetChecked(certain bool) {
	var lists [][]Conn
	for _, v := range m.vips {
		lists = append(lists, v.conns[:]...)
	}
	here := setOf(lists...)
	var reset Reset
	for _, c := range m.release.checking {
		switch v := m.byAddr[c.VIP()]; {
		case c.tally == nil || v == nil || !v.unrivalled:
		case here[c.Conn]:
			c.end()
		case certain:
			reset.Answers = append(reset.Answers, Answer{Conn: c.Conn, Expects: c.expects})
		}
	}
	if len(reset.Answers) > 0 {
		m.emit(reset)
	}
}
