package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/sim/wire"
)

// held is a connection that a client keeps open and asks on again and again. TCP sends a question
// again until it is answered. Servers keep no state of connections, so the client looks whether it
// is still the same one that answers: another one would have reset the connection.
type held struct {
	l       *load
	d       *dial // nil: it is closed
	server  string
	seq     uint32 // of the last question
	waiting bool   // for its answer
	asked   time.Duration
	since   time.Duration // when its SYN was sent
}

// brokenConn is a held connection that ended after it was established.
type brokenConn struct {
	slot          int // index in load.held
	opened, broke time.Duration
}

const (
	heldOpen = 10 // connections of a client
	// heldPatience is how long a client waits for an answer before it gives the connection up.
	heldPatience = 15 * time.Second
	tcpFirstRTO  = 200 * time.Millisecond
)

// ask opens the connection if need be, else it asks if there is nothing to wait for.
func (c *held) ask() {
	switch {
	case c.d == nil || !c.d.open():
		c.open()
	case c.d.connected && !c.waiting:
		c.l.sent++
		c.seq++
		c.waiting, c.asked = true, c.l.h.w.now
		c.say(tcpFirstRTO)
	}
}

func (c *held) open() {
	*c = held{l: c.l, since: c.l.h.w.now}
	c.l.h.dial(netip.AddrPortFrom(c.l.vip, c.l.port), netip.Addr{}, Patience,
		dial{held: c, done: func(a answer) {
			connected := c.d != nil && c.d.connected
			if c.d = nil; connected {
				c.l.lost++
				c.l.broken = append(c.l.broken, brokenConn{slices.Index(c.l.held, c), c.since, c.l.h.w.now})
				c.l.lose(a.detail)
			}
		}})
}

func (c *held) opened() { c.l.opened++ }

// say sends the question, and again after a time that doubles.
func (c *held) say(again time.Duration) {
	d, seq, w := c.d, c.seq, c.l.h.w
	d.send(wire.TCP{Seq: seq, Ack: seq, Flags: wire.PSH | wire.ACK}, []byte("?"))
	w.after(again, func() {
		switch {
		case c.d != d || c.seq != seq || !c.waiting || !d.open():
		case w.now-c.asked >= heldPatience:
			d.send(wire.TCP{Seq: seq + 1, Ack: seq, Flags: wire.FIN | wire.ACK}, nil)
			d.end(answer{detail: "no answer within " + heldPatience.String(), silent: true})
		default:
			c.say(2 * again)
		}
	})
}

func (c *held) answered(t wire.TCP, server string) {
	switch {
	case !c.waiting || t.Ack != c.seq+1:
	case c.server != "" && c.server != server:
		c.d.end(answer{detail: "connection reset by " + server})
	default:
		c.server, c.waiting = server, false
		c.l.served(server)
	}
}

// connected is how many connections are open.
func (l *load) connected() (n int) {
	for _, c := range l.held {
		if c.d != nil && c.d.connected && c.d.open() {
			n++
		}
	}
	return n
}

// silent is how many of them have no answer and should have.
func (l *load) silent() (n int) {
	for _, c := range l.held {
		if c.d != nil && c.waiting && c.d.open() && l.h.w.now-c.asked >= Patience {
			n++
		}
	}
	return n
}
