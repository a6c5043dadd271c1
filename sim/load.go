package sim

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"quorate/sim/internal/kernel"
	"quorate/sim/internal/neverworse"
	"quorate/sim/internal/sched"
	"quorate/sim/wire"
)

// load is a client that asks a VIP for an answer at a steady rate and keeps account of what it got:
// its own idea of an outage, which is the only one that counts. Requests are ICMP echoes; like the
// packets of a connection through LVS they are answered by the kernel that holds the VIP, whether
// or not a daemon lives there. With a port each is a connection of its own, with a question that a
// real server answers.
type load struct {
	h     *Host
	vip   netip.Addr
	port  uint16
	every time.Duration
	id    uint16
	seq   uint16
	open  map[uint16]bool // sent, not answered

	sent, good uint64
	lost       uint64        // of sent, counted when the answer that ends an outage arrives
	begun      time.Duration // of the load
	last       time.Duration // answer
	server     string        // that gave it
	longest    time.Duration // outage since the last fault verb
	total      time.Duration // of all outages
	// of connections: how many begun since the last fault verb came to nothing, and why
	lostSince int
	failedAt  time.Duration // the last time that one did, or that an answer ended an outage
	marked    time.Duration // that verb
	reasons   map[string]int
	gaps      []Span
	held      []*held // connections that stay open; none if each question has one of its own
	turn      int     // whose turn it is to ask
	opened    int     // how many of them have been open since the last fault verb

	// For comparisons with plain VRRP, over the whole run:
	unserved time.Duration // the sum of overdue
	moves    int           // changes of server
	broken   []neverworse.BrokenConn
	met      []neverworse.Conditions
	// fallbacks are the times for which the client, after being served by another director, was served
	// by one whose daemon did not run.
	fallbacks []Span
}

// startLoad begins sending now.
func (h *Host) startLoad(vip netip.Addr, port uint16, every time.Duration, keep bool) *load {
	l := &load{h: h, vip: vip, port: port, every: every, id: uint16(len(h.loads) + 1),
		open: map[uint16]bool{}, begun: h.w.Now(), last: h.w.Now()}
	h.loads = append(h.loads, l)
	for range heldOpen {
		if keep {
			l.held = append(l.held, &held{l: l})
		}
	}
	l.tick()
	return l
}

func (l *load) tick() {
	l.observe()
	l.h.wait(l.vip)
	if l.h.k.On() && l.held != nil {
		l.held[l.turn].ask()
		l.turn = (l.turn + 1) % len(l.held)
	} else if l.h.k.On() && l.port > 0 {
		l.sent++
		l.connect()
	} else if l.h.k.On() {
		l.seq++
		if l.open[l.seq] {
			l.lost++ // 65,536 requests ago and never answered
		}
		l.open[l.seq] = true
		l.sent++
		l.h.k.Ping(l.vip, nil, l.id, l.seq)
	}
	l.h.w.after(l.every, l.tick)
}

// gapIsOutage: a pause of fewer than three requests is the network's own jitter, and where
// connections are kept each of them has its turn before.
func (l *load) gapIsOutage(gap time.Duration) bool {
	return gap >= time.Duration(len(l.held)+3)*l.every
}

func (l *load) answered(seq uint16, from wire.MAC) {
	if !l.open[seq] {
		return // a duplicate
	}
	delete(l.open, seq)
	l.served(l.h.w.net.HostOf(from))
}

// Patience is how long a client waits for the answer to one question.
const Patience = time.Second

// connect asks one question.
func (l *load) connect() {
	begun := l.h.w.Now()
	l.h.k.Dial(kernel.Dialer{Remote: netip.AddrPortFrom(l.vip, l.port), Timeout: Patience, Request: true,
		Done: func(a kernel.Result) {
			if a.OK {
				l.served(a.Server)
				return
			}
			l.lost, l.failedAt = l.lost+1, l.h.w.Now()
			if begun >= l.marked { // else it is of the time before the last fault
				l.lose(a.Detail)
			}
			switch a.Cause {
			case kernel.NoServer:
				l.h.w.saw("owner with no real servers left")
			case kernel.Refused:
				l.h.w.saw("connection to a dead real server")
			}
		}})
}

// lose counts a connection that came to nothing.
func (l *load) lose(why string) {
	if l.reasons == nil {
		l.reasons = map[string]int{}
	}
	if l.lostSince++; l.reasons[why] == 0 {
		l.note("%v: %s", netip.AddrPortFrom(l.vip, l.port), why)
	}
	l.reasons[why]++
}

// why lists what the lost connections came to.
func (l *load) why() string {
	text := ""
	for _, r := range slices.Sorted(maps.Keys(l.reasons)) {
		text += fmt.Sprintf(", %d× %s", l.reasons[r], r)
	}
	return text
}

// served is an answer.
func (l *load) served(server string) {
	now := l.h.w.Now()
	gap := now - l.last
	outage := l.gapIsOutage(gap)
	l.good++
	if outage {
		l.longest = max(l.longest, gap)
		l.total, l.failedAt = l.total+gap, now
		l.gaps = append(l.gaps, Span{From: l.last, To: now, What: "no answer"})
	}
	l.unserved += l.overdue()
	l.noteFallback(server)
	if l.server != "" && server != l.server {
		l.moves++
	}
	l.last = now
	switch {
	case l.server == "" && !outage:
		l.note("%v is served by %s", l.vip, server)
	case outage:
		l.note("%v is served by %s after %s without an answer", l.vip, server, sched.Seconds(gap))
		l.h.w.saw("client outage")
	case server != l.server && l.port > 0: // a balancer at work
	case server != l.server:
		l.note("%v is served by %s now, without a gap", l.vip, server)
		l.h.w.saw("owner change without a client outage")
	}
	l.server = server
}

func (l *load) noteFallback(server string) {
	h, n := l.h.w.Host(server), len(l.fallbacks)
	switch {
	case h == nil || !h.director || h.d.works():
	case l.server != "" && l.server != server:
		l.fallbacks = append(l.fallbacks, Span{From: l.h.w.Now(), To: l.h.w.Now(), What: server})
	case n > 0 && l.fallbacks[n-1].To == l.last:
		l.fallbacks[n-1].To = l.h.w.Now()
	}
}

// isServedFor reports whether every request of some time has had its answer.
func (l *load) isServedFor(d time.Duration) bool {
	now := l.h.w.Now()
	return now-max(l.begun, l.failedAt) >= d && !l.gapIsOutage(now-l.last) && l.silent() == 0
}

// overdue is how late the next answer is. Jitter of less than half an interval does not count.
func (l *load) overdue() time.Duration {
	if late := l.h.w.Now() - l.last - l.every; late > l.every/2 {
		return late
	}
	return 0
}

func (l *load) note(format string, args ...any) {
	l.h.w.note(l.h.Name, EventClient, fmt.Sprintf(format, args...))
}

// outage is the longest time without an answer since the last fault verb, one that still
// lasts included.
func (l *load) outage() time.Duration {
	if gap := l.h.w.Now() - l.last; l.gapIsOutage(gap) {
		return max(l.longest, gap)
	}
	return l.longest
}

// held is a connection that a client keeps open and asks on again and again. TCP sends a question
// again until it is answered. Servers keep no state of connections, so the client looks whether it
// is still the same one that answers: another one would have reset the connection.
type held struct {
	l       *load
	d       *kernel.Conn // nil: it is closed
	server  string
	seq     uint32 // of the last question
	waiting bool   // for its answer
	asked   time.Duration
	since   time.Duration // when its SYN was sent
}

const (
	heldOpen    = 10 // connections of a client
	tcpFirstRTO = 200 * time.Millisecond
)

// ask opens the connection if need be, else it asks if there is nothing to wait for.
func (c *held) ask() {
	switch {
	case c.d == nil || !c.d.Open():
		c.open()
	case c.d.Connected() && !c.waiting && c.expired():
		d := c.d
		c.d = nil // so it does not count as lost
		d.Send(wire.TCP{Seq: c.seq + 1, Ack: c.seq, Flags: wire.FIN | wire.ACK}, nil)
		d.Close(kernel.Result{OK: true})
		c.open()
	case c.d.Connected() && !c.waiting:
		c.l.sent++
		c.seq++
		c.waiting, c.asked = true, c.l.h.w.Now()
		c.say(tcpFirstRTO)
	}
}

// expired reports whether the client wants to replace the connection.
func (c *held) expired() bool {
	h := c.l.h
	return h.reconnect > 0 && (h.w.Now()-c.since)/h.reconnect > time.Duration(slices.Index(c.l.held, c))
}

func (c *held) open() {
	*c = held{l: c.l, since: c.l.h.w.Now()}
	c.d = c.l.h.k.Dial(kernel.Dialer{Remote: netip.AddrPortFrom(c.l.vip, c.l.port), Timeout: Patience, Stream: c,
		Done: func(a kernel.Result) {
			connected := c.d != nil && c.d.Connected()
			if !a.OK {
				c.l.failedAt = c.l.h.w.Now()
			}
			if c.d = nil; connected {
				c.l.lost++
				c.l.broken = append(c.l.broken, neverworse.BrokenConn{Slot: slices.Index(c.l.held, c), Opened: c.since,
					Broke: c.l.h.w.Now()})
				c.l.lose(a.Detail)
			}
		}})
}

func (c *held) Connected() { c.l.opened++ }

// say sends the question, and again after a time that doubles.
func (c *held) say(again time.Duration) {
	d, seq, w := c.d, c.seq, c.l.h.w
	d.Send(wire.TCP{Seq: seq, Ack: seq, Flags: wire.PSH | wire.ACK}, []byte("?"))
	w.after(again, func() {
		switch {
		case c.d != d || c.seq != seq || !c.waiting || !d.Open():
		case w.Now()-c.asked >= neverworse.ConnTimeout:
			d.Send(wire.TCP{Seq: seq + 1, Ack: seq, Flags: wire.FIN | wire.ACK}, nil)
			d.Close(kernel.Result{Detail: "no answer within " + neverworse.ConnTimeout.String()})
		default:
			c.say(2 * again)
		}
	})
}

func (c *held) Received(ack uint32, server string) {
	switch {
	case !c.waiting || ack != c.seq+1:
	case c.server != "" && c.server != server:
		c.d.Close(kernel.Result{Detail: "connection reset by " + server})
	default:
		if now := c.l.h.w.Now(); now-c.asked >= tcpFirstRTO {
			c.l.failedAt = now
		}
		c.server, c.waiting = server, false
		c.l.served(server)
	}
}

// connected is how many connections are open.
func (l *load) connected() (n int) {
	for _, c := range l.held {
		if c.d != nil && c.d.Connected() && c.d.Open() {
			n++
		}
	}
	return n
}

// silent is how many of them have no answer and should have.
func (l *load) silent() (n int) {
	for _, c := range l.held {
		if c.d != nil && c.waiting && c.d.Open() && l.h.w.Now()-c.asked >= Patience {
			n++
		}
	}
	return n
}

// Outages are the client's stretches without an answer, the present one included.
func (l *load) outages() []Span {
	out := slices.Clone(l.gaps)
	if l.gapIsOutage(l.h.w.Now() - l.last) {
		out = append(out, Span{From: l.last, To: l.h.w.Now(), What: "no answer"})
	}
	return out
}
