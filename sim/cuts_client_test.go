package sim

import (
	"fmt"
	"net/netip"
	"time"

	"quorate/sim/internal/kernel"
	"quorate/sim/internal/neverworse"
	"quorate/sim/wire"
)

// A habit is how a client uses an established connection.
type habit struct {
	name    string
	asks    time.Duration // the pause after an answer; 0: it asks again only when the test is over
	givesUp time.Duration // without an answer; 0: never
}

var habits = []habit{
	{name: "idle"},
	{name: "patient", asks: 2 * time.Second},
	{name: "busy", asks: 200 * time.Millisecond, givesUp: neverworse.ConnTimeout},
}

// A cutConn is one connection of a client in the table of cuts. It is never opened again.
type cutConn struct {
	habit
	id     string // the same in both runs
	host   *Host
	conn   *kernel.Conn
	server string // that has answered; empty: the connection was never established
	lost   string // why

	seq     uint32
	waiting bool
	last    bool // it has asked its last question
}

// openCutConns opens two connections of each habit from a host, which round robin spreads over both servers.
func openCutConns(h *Host, when string) (list []*cutConn) {
	for _, habit := range habits {
		for n := range 2 {
			c := &cutConn{habit: habit, host: h, id: fmt.Sprintf("%s/%s/%s/%d", h.Name, when, habit.name, n)}
			list = append(list, c)
			h.w.after(time.Duration(len(list))*10*time.Millisecond, func() {
				c.conn = h.k.Dial(kernel.Dialer{Remote: netip.MustParseAddrPort(cutService), Timeout: 300 * time.Millisecond,
					Stream: c, Done: func(r kernel.Result) { c.lost = r.Detail }})
			})
		}
	}
	return list
}

func (c *cutConn) Connected() { c.ask() }

func (c *cutConn) Received(ack uint32, server string) {
	switch {
	case !c.waiting || ack != c.seq+1:
	case c.server != "" && c.server != server:
		c.conn.Close(kernel.Result{Detail: "reset by " + server})
	default:
		if c.server, c.waiting = server, false; c.asks > 0 && !c.last {
			c.host.w.after(c.asks, c.ask)
		}
	}
}

func (c *cutConn) ask() {
	if c.conn == nil || !c.conn.Open() || c.waiting {
		return
	}
	c.seq++
	c.waiting = true
	c.send(c.seq, c.host.w.Now(), tcpFirstRTO)
}

// send retransmits with TCP's backoff.
func (c *cutConn) send(seq uint32, began, rto time.Duration) {
	w := c.host.w
	switch {
	case c.seq != seq || !c.waiting || !c.conn.Open():
	case c.givesUp > 0 && w.Now()-began >= c.givesUp:
		c.conn.Close(kernel.Result{Detail: "timed out"})
	default:
		c.conn.Send(wire.TCP{Seq: seq, Ack: seq, Flags: wire.PSH | wire.ACK}, []byte("?"))
		w.after(rto, func() { c.send(seq, began, 2*rto) })
	}
}

func (c *cutConn) established() bool { return c.server != "" }

// undecided reports whether the connection still waits for an answer.
func (c *cutConn) undecided() bool { return c.established() && c.lost == "" && c.waiting }

func (c *cutConn) kept() bool { return c.established() && c.lost == "" && !c.waiting }
