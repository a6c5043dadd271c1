package sim

import (
	"net/netip"
	"slices"
	"time"

	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// waiter is a client's connection to a VIP with release_clients. It sends nothing, and reconnects after an error. It
// also has the facts for invariants S11 and L4. With drain_connections, a client has several, each with a
// usage.
type waiter struct {
	h    *Host
	vip  netip.Addr
	conn *kernel.Conn // nil if there is none
	// server has accepted the connection; nil before that.
	server *daemon
	// doubted is when the server last was no evident owner, and succeeded whether another director has had the VIP.
	doubted   time.Duration
	succeeded bool
	holders   map[*daemon]time.Duration // since when each other director has the VIP
	witness
	usage
	drainWitness
}

const (
	waiterLook = 50 * time.Millisecond
	// slowNetwork is the delay from which an answer to a probe may be late.
	slowNetwork = 50 * time.Millisecond
)

// wait gives a client a waiter for a VIP, once a director releases its clients.
func (h *Host) wait(vip netip.Addr) {
	w := h.w
	releases := func(d *daemon) bool { return d.releaser() != nil && slices.Contains(d.releaser().site.Addrs(), vip) }
	has := slices.ContainsFunc(w.waiters, func(o *waiter) bool { return o.h == h && o.vip == vip })
	if has || !vip.Is4() || !slices.ContainsFunc(w.members, releases) {
		return
	}
	for _, usage := range h.usagesFor(vip) {
		c := &waiter{h: h, vip: vip, holders: map[*daemon]time.Duration{}, usage: usage}
		w.waiters = append(w.waiters, c)
		c.tick()
	}
}

func (c *waiter) tick() {
	c.h.w.after(waiterLook, c.tick)
	if c.look(); !c.h.k.On() {
		return
	}
	if c.conn != nil && c.conn.Open() {
		c.talk()
		return
	}
	c.server, c.succeeded = nil, false
	d := kernel.Dialer{Remote: netip.AddrPortFrom(c.vip, kernel.LocalPort), Timeout: Patience, Stream: c,
		Done: c.ended}
	c.begin(&d)
	c.conn = c.h.k.Dial(d)
}

func (c *waiter) ended(r kernel.Result) {
	if !r.OK && !c.closing {
		c.judgeBreak(r)
		if c.server != nil {
			c.judgeEnd()
			c.h.w.note(c.h.Name, EventClient, "the "+c.name+" connection to "+c.server.Name+" has ended: "+r.Detail)
		}
	}
	c.server = nil
}

// Connected implements kernel.Stream.
func (c *waiter) Connected() {
	for _, d := range c.h.w.members {
		if d.k.Expects(c.conn.Ends(), c.conn.Seq()) {
			c.server, c.witness = d, newWitness(c.h.w.Now())
			if c.lastServer != d {
				c.lastServer, c.movedAt = d, c.h.w.Now()
			}
			c.connFacts = connFacts{answeredAt: c.h.w.Now()}
		}
	}
	c.look()
}

// Received implements kernel.Stream.
func (c *waiter) Received(uint32, string) { c.answeredAt = c.h.w.Now() }

func (w *World) watchWaiters() {
	for _, c := range w.waiters {
		c.look()
	}
}

// look updates the facts from the kernels and the network.
func (c *waiter) look() {
	w, s := c.h.w, c.server
	evident := s != nil && s.works() && s.releaser() != nil && s.k.Holds(c.vip) && (worldView{w}).MaxDelay() < slowNetwork
	for _, d := range w.members {
		if !d.k.Local(c.vip) {
			delete(c.holders, d)
			continue
		}
		if _, known := c.holders[d]; !known {
			c.holders[d] = w.Now()
		}
		if s != nil && d != s {
			c.succeeded, evident = true, evident && answersARP(s, d, c.vip)
		}
	}
	if !evident {
		c.doubted = w.Now()
	}
	c.observeDrain()
	if s != nil {
		c.observe()
	}
}

// answersARP reports whether one director certainly gets the other's answer to a probe.
func answersARP(a, b *daemon, vip netip.Addr) bool {
	segment, _ := a.k.SegmentTo(vip)
	passes := func(from, to *daemon) bool {
		return from.k.Reaches(to.k.View, segment, wire.ClassARP) && !from.k.Lossy(to.k.View, segment, wire.ClassARP)
	}
	return passes(a, b) && passes(b, a)
}

func (w *World) waiterOf(s kernel.Socket) *waiter {
	for _, c := range w.waiters {
		if c.server != nil && c.conn.Ends() == s {
			c.look()
			return c
		}
	}
	return nil
}

// judgeTickle checks S11 for a director that is about to draw a connection to itself.
func (w *World) judgeTickle(by *daemon, s kernel.Socket) {
	c := w.waiterOf(s)
	if c == nil {
		return
	}
	if c.tickler != by || c.ticklerSince != c.holders[by] {
		c.tickler, c.ticklerSince, c.firstTickle = by, c.holders[by], w.Now()
	}
	if c.server != by && c.doubted < c.holders[by] && c.hasSocket() {
		w.check.NeedlessRelease(by.Name, c.vip, c.server.Name)
	}
	c.judgeFinisherTickle(by)
}

// judgeClose checks S11 for a director that is about to close its own connection.
func (w *World) judgeClose(by *daemon, s kernel.Socket) {
	c := w.waiterOf(s)
	if c == nil || c.conn.ISN != 0 && !by.k.Expects(s, c.conn.Seq()) { // the client has used the port again
		return
	}
	if !c.succeeded && !c.isPastDeadline() || w.Now()-c.primarySince > newsTime {
		w.check.NeedlessRelease(by.Name, c.vip, by.Name)
	}
}
