package stranded

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// At most burst tickles are sent every burstEvery, which also spreads the clients' reconnections.
	burst, burstEvery = 250, 10 * time.Millisecond
	// retryPause is longer than the 500 ms in which Linux answers only one invalid segment of a connection.
	retryPause, longestPause = 600 * time.Millisecond, 4800 * time.Millisecond
	// maxSilent tickles without an answer take 39 s. A provider may need that long to move an address.
	// A client that has never answered then lingers, and any other is given up.
	maxSilent = 12
	// The report waits for promptSilent of them, which take 2.4 s.
	promptSilent = 3
	// A client is also given up after maxAnswers, because no reset seems to reach it.
	maxAnswers = 12
	// Before Linux 6.0, a host sends about 1,000 challenge ACKs a second. So the silence of a connection does
	// not count for throttledFor after another one from the same address has first answered.
	throttledFor = 1500 * time.Millisecond
	// lateReportWait is how long a later report collects confirmations while other clients are still tried.
	lateReportWait = 10 * time.Second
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

// stage is how far the release of a client has come. A reset by this host's kernel can end the connection at
// any stage, but only the client's own reset or SYN confirms that.
type stage uint8

const (
	blind     stage = iota // the client has not answered
	answered               // a scan has yet to show whether this host has the connection
	unserved               // this host lacks it, so a reset precedes each tickle
	contested              // this host has a connection with the same ports, see contest
)

// client is a connection that is being released.
type client struct {
	Conn
	tally   *tally // nil once the release has ended
	contest *contest
	due     time.Duration
	last    Numbers // of the last answer
	stage   stage
	silent  uint8 // tickles since the last answer
	answers uint8
	broad   bool // a narrow tickle has had no answer
}

func (c *client) probe() Probe {
	if c.stage == blind {
		return Probe{Conn: c.Conn, Ack: BlindAck}
	}
	return Probe{Conn: c.Conn, Exact: true, Seq: c.last.Expects - 1, Ack: c.last.Seq,
		Contested: c.stage == contested}
}

// sentReset reports whether a reset is the client's answer to a probe. A masquerading router answers the
// segments that it does not translate with resets of its own. Those have another number, or have passed fewer
// hops.
func (c *client) sentReset(n Numbers) bool {
	return n.Seq == c.probe().Ack && (c.stage == blind || n.TTL == c.last.TTL)
}

// tally is the result for an instance so far.
type tally struct {
	Report
	open int
	late bool // its clients were reported as unconfirmed, so it has a report only if some are released
	// quietAt is when it last had nothing to report.
	quietAt time.Duration
}

// turn is a client's place in a queue. It is void once the client has another due time.
type turn struct {
	*client
	at time.Duration
}

// The queues of a release. Each is sorted, and the first tickle of one client precedes the retries of all
// others.
const (
	newQueue     = iota
	checkedQueue // a scan has just decided their stage
	pausedQueue  // the first of those for clients with a pause, by their number of silent tickles
)

// release is the state of all clients that are being released.
type release struct {
	clients  map[Conn]*client // also those that are done, because a page may arrive again
	queues   [pausedQueue + maxSilent + 1][]turn
	progress map[netip.Addr]time.Duration // by client address: the last first answer of a connection
	tallies  []*tally
	burstAt  time.Duration
	endedAt  time.Duration // of the last tally
	check    check
	rounds   rounds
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

// postpone counts a client as unconfirmed, so that the report need not wait for its retries.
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

func (r *release) enqueue(queue int, due time.Duration, c *client) {
	c.due, r.queues[queue] = due, append(r.queues[queue], turn{c, due})
}

func (r *release) wait(now time.Duration, c *client) {
	r.enqueue(pausedQueue+int(c.silent), now+pauseAfter(c.silent), c)
}

func (r *release) hear(now time.Duration, answers Answers) {
	for _, a := range answers {
		c := r.clients[a.Conn]
		if c == nil || c.tally == nil {
			continue
		}
		lingered := c.silent == lingers
		switch {
		case a.Kind == Ended, a.Kind == Refuses && c.sentReset(a.Numbers):
			c.gone()
		case a.Kind == Local && c.stage == contested:
			c.contest.local = &a.Numbers
		case a.Kind == Holds && (c.silent > 0 || c.stage == blind):
			r.holds(now, c, a.Numbers)
		}
		if lingered && (c.tally == nil || c.silent == 0) {
			r.rounds.hurry(now, c)
		}
	}
}

// holds records that a client still has a connection.
func (r *release) holds(now time.Duration, c *client, n Numbers) {
	if c.stage == blind {
		if r.progress == nil {
			r.progress = map[netip.Addr]time.Duration{}
		}
		r.progress[c.Client().Addr()] = now
	}
	checked := c.stage == contested || c.stage == unserved && n.Expects == c.last.Expects
	c.silent, c.answers, c.last = 0, c.answers+1, n
	if r.wait(now, c); !checked {
		r.check.add(c)
	}
}

func (r *release) deadline() time.Duration {
	next := min(r.checkTime(), max(r.rounds.deadline(), r.burstAt))
	for _, q := range r.queues {
		if len(q) > 0 {
			next = min(next, max(q[0].at, r.burstAt))
		}
	}
	return next
}

func (m *Machine) advanceRelease() {
	r := &m.release
	m.advanceCheck()
	if m.now >= r.burstAt {
		m.sendBurst()
	}
	r.tallies = slices.DeleteFunc(r.tallies, func(t *tally) bool {
		if t.Released+t.Unanswered+t.OverLimit == 0 {
			t.quietAt = m.now
		} else if t.open == 0 || t.late && m.now-t.quietAt >= lateReportWait {
			m.emit(t.Report)
			t.Report, t.quietAt = Report{Instance: t.Instance}, m.now
		}
		r.endedAt = m.now
		return t.open == 0
	})
	if r.clients != nil && m.now-r.endedAt > forgetAfter {
		*r = release{}
	}
}

// volley is one burst.
type volley struct {
	Reset
	Tickle
}

func (v *volley) tickles() int { return len(v.Narrow) + (len(v.Broad)+len(v.Own))*(1+BroadACKs) }

func (v *volley) add(c *client) {
	if c.broad {
		v.Broad = append(v.Broad, c.probe())
	} else {
		v.Narrow = append(v.Narrow, c.probe())
	}
}

// sendBurst serves the clients that are due, and then this host's own connections. The first tickles of
// MaxConns clients take 8 s. Their confirmations must follow within 10 s, after which connection tracking
// forgets a reset connection.
func (m *Machine) sendBurst() {
	r := &m.release
	var v volley
	for k := range r.queues {
		m.serve(&v, k)
	}
	m.serveLingering(&v)
	m.promptOwn(&v)
	if len(v.Answers) > 0 {
		m.emit(v.Reset)
	}
	if v.tickles() > 0 {
		r.burstAt = m.now + burstEvery
		m.emit(v.Tickle)
	}
}

// serve adds the clients of a queue that are due, while the burst has room.
func (m *Machine) serve(v *volley, queue int) {
	r := &m.release
	for q := &r.queues[queue]; len(*q) > 0 && (*q)[0].at <= m.now && v.tickles() < burst; {
		c, isVoid := (*q)[0].client, (*q)[0].isVoid()
		if *q = (*q)[1:]; isVoid || !m.needsTickle(c) {
			continue
		}
		switch c.stage {
		case unserved:
			v.Answers = append(v.Answers, Answer{c.Conn, Holds, c.last})
		case contested:
			if r.settle(v, c); c.tally == nil {
				continue
			}
		case blind, answered:
		}
		c.broad = c.broad || c.silent > 0
		v.add(c)
		c.silent++
		r.wait(m.now, c)
	}
}

// needsTickle ends the release of a client that needs none.
func (m *Machine) needsTickle(c *client) bool {
	r, v := &m.release, m.byAddr[c.VIP()]
	if v == nil || !v.unrivalled { // the next owner has its own copy
		if c.answers > 0 && !c.tally.late {
			c.tally.Unanswered++
		}
		c.end()
		return false
	}
	if m.isFinishedElsewhere(c.Conn, v) { // the finishing director's list offers it again at the end
		c.end()
		delete(r.clients, c.Conn)
		return false
	}
	if at, known := r.progress[c.Client().Addr()]; known && c.stage == blind && m.now-at < throttledFor {
		c.silent = min(c.silent, 1)
	}
	if overdue := c.silent == promptSilent || c.answers == maxAnswers; overdue && !c.tally.late {
		r.postpone(c)
		v.unreached = true
	}
	if c.silent == maxSilent && c.answers == 0 {
		r.rounds.add(m.now, c)
		return false
	}
	if c.silent == maxSilent || c.answers == maxAnswers {
		c.end()
	}
	return c.tally != nil
}
