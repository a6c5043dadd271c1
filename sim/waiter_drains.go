package sim

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

// This file checks S13, and tells S11 and L4 about a director that is finishing its connections.

const (
	// calmAfter is how long after a fault S13 protects connections again.
	calmAfter = 5 * time.Second
	// calmAfterBlock also covers the pause until a path that has failed its test is tested again.
	calmAfterBlock = 13 * time.Second
	// longestStall is how long a planned move may leave a request unanswered.
	longestStall = 2 * time.Second
	// rulesStay is how long a director passes packets on after it has lost the VIP, plus one beat.
	rulesStay = 3600 * time.Millisecond
	// lifetimeSlack covers the whole seconds in which Linux counts the lifetime of an address.
	lifetimeSlack = 1500 * time.Millisecond
)

// drainWitness has the facts about a client's way to a VIP with drain_connections. Like those of witness,
// they never come from a stranded.Machine.
type drainWitness struct {
	calmAt  time.Duration             // when the last fault no longer counts
	lostAt  map[*daemon]time.Duration // when each director last had the VIP
	running []*daemon                 // at the last look
	// movedAt is when a connection was first accepted by another director than the one before it, lastServer.
	movedAt    time.Duration
	lastServer *daemon
	connFacts
}

// connFacts are those about the present connection.
type connFacts struct {
	answeredAt time.Duration
	// protected says that the server was the only owner at some time without faults, and none has occurred
	// since.
	protected bool
	// deadline is when the server must give up the connection. It is 0 while the server has the VIP.
	deadline time.Duration
	// promisedUntil is the same, except that a visit of the VIP for less than one look need not renew it.
	promisedUntil time.Duration
	// finisherTo has the directors that have had the time to hear that the server is finishing, and spares since
	// when each of those could tell without a break that its host is up.
	finisherTo  map[*releaser]bool
	spares      map[*releaser]time.Duration
	hasOutlived bool
}

// watchDrains notices a fault that ends before the next look.
func (w *World) watchDrains() {
	for _, c := range w.waiters {
		c.observeDrain()
	}
}

// isSound reports whether a running director could take every part in a planned move.
func (c *waiter) isSound(d *daemon) bool {
	isReady := c.areLinked(d, d) && d.k.HasNftables() && !d.k.DropsAdverts() && d.drainTime(c.vip) > 0
	if !isReady || !c.isClear(d.k, c.h.k, ^wire.Class(0)) {
		return false
	}
	for _, s := range d.conf.Scripts {
		if d.exitCode(s.Name) != 0 {
			return false
		}
	}
	isCutOff := func(o *Host) bool {
		isNeeded := o.server || o.d != d && o.d.proc != nil
		return isNeeded && (!c.isClear(d.k, o.k, ^wire.Class(0)) || o.faults != "")
	}
	isDown := func(n *kernel.NIC) bool { return !n.Up() || !d.k.HasAddrs(n.Segment) }
	return len(d.tracked) == 0 && !slices.ContainsFunc(d.k.NICs(), isDown) &&
		!slices.ContainsFunc(c.h.w.hosts, isCutOff)
}

// failsPathTest reports whether a director hears another one whose test frames may not come.
func (c *waiter) failsPathTest(d *daemon) bool {
	return slices.ContainsFunc(c.running, func(o *daemon) bool {
		isHeard := o != d && o.k.Reaches(d.k.View, 0, wire.ClassRaft)
		isFiltered := d.k.DropsInput() || o.k.DropsInput()
		return isHeard && (isFiltered || !c.isClear(d.k, o.k, wire.ClassTCP|wire.ClassRaft))
	})
}

// observeFaults counts the moment at which a director stops as a fault, but neither its absence nor its
// start. An upgrade is no fault either. A second without an owner is one.
func (c *waiter) observeFaults() {
	w := c.h.w
	isHealing := func(o node.VIPOrder) bool { return o.Kind() == node.OverrideHealing }
	hasFault := (worldView{w}).MaxDelay() >= slowNetwork || slices.ContainsFunc(w.orders, isHealing) ||
		slices.ContainsFunc(c.running, func(d *daemon) bool { return d.proc == nil })
	c.running = c.running[:0]
	for _, d := range w.members {
		if d.proc == nil {
			hasFault = hasFault || d.k.Local(c.vip) || d.k.Keeps(c.vip)
			continue
		}
		c.running, hasFault = append(c.running, d), hasFault || !c.isSound(d)
	}
	hadVIP := func(d *daemon) bool {
		return d.k.Local(c.vip) || c.lostAt[d] > 0 && w.Now()-c.lostAt[d] < Patience
	}
	if hasFault || !slices.ContainsFunc(c.running, hadVIP) {
		c.calmAt, c.protected = max(c.calmAt, w.Now()+calmAfter), false
	}
	if hasFault && slices.ContainsFunc(c.running, c.failsPathTest) {
		c.calmAt = w.Now() + calmAfterBlock
	}
}

func (c *waiter) observeHolders() {
	if c.lostAt == nil {
		c.lostAt = map[*daemon]time.Duration{}
	}
	for d := range c.holders {
		c.lostAt[d] = c.h.w.Now()
	}
}

func (c *waiter) observeDrain() {
	if c.dice == nil {
		return
	}
	defer c.observeHolders()
	c.observeFaults()
	now, s := c.h.w.Now(), c.server
	switch {
	case s == nil:
		return
	case s.k.Local(c.vip):
		c.deadline, c.finisherTo, c.spares = 0, nil, nil
		if now-c.holders[s] >= waiterLook {
			c.promisedUntil = 0
		}
		isSettled := now >= c.calmAt && len(c.holders) == 1
		if !c.protected && isSettled && c.hasSocket() {
			c.protected, c.answeredAt = true, now
		}
	case c.deadline == 0:
		c.deadline = now + s.drainTime(c.vip)
		if r := s.releaser(); r != nil && now-r.startedAt < waiterLook { // it may not have seen the VIP leave
			c.protected = false
		}
		c.promisedUntil = cmp.Or(c.promisedUntil, c.deadline)
		c.finisherTo, c.spares = map[*releaser]bool{}, map[*releaser]time.Duration{}
	}
	c.protected = c.protected && !slices.ContainsFunc(c.h.w.members, c.mistakes)
	c.observeFinisher()
	if c.isBusy && c.isPromised() && now-c.answeredAt > longestStall {
		c.protected = false
		c.h.w.check.HarmfulDrain("the %s connection of %s to %s hangs after a planned move", c.name, c.h.Name,
			s.Name)
	}
	if c.isOverdue() && s.k.Keeps(c.vip) && !c.hasOutlived {
		c.hasOutlived = true
		c.h.w.check.HarmfulDrain("%s keeps %v after its deadline", s.Name, c.vip)
	}
}

// mistakes reports whether a director has got the VIP back, and cannot tell the connection from an earlier
// one with the same ports. Either it still has the socket of that, or the rules of its last tenure, which
// has just ended. Or it has been a backup, and the news that the port now leads to another director has not
// reached it.
func (c *waiter) mistakes(d *daemon) bool {
	since, holds := c.holders[d]
	if !holds || d == c.server {
		return false
	}
	to, passes := d.k.PassesTo(c.conn.Ends())
	isMisled := passes && c.h.w.net.HostOf(to) != c.server.Name && since == c.h.w.Now()
	isRecent := since-c.lostAt[d] < rulesStay || since-c.movedAt < newsTime
	return isMisled && isRecent || slices.Contains(d.k.Sockets(), c.conn.Ends())
}

// isPromised reports whether S13 demands that the connection works now.
func (c *waiter) isPromised() bool { return c.protected && !c.closing && !c.isPastDeadline() }

func (c *waiter) isPastDeadline() bool {
	return c.promisedUntil > 0 && c.h.w.Now() >= c.promisedUntil-lifetimeSlack
}

// isOverdue reports whether even the kernel of a dead daemon must have ended the drain.
func (c *waiter) isOverdue() bool {
	return c.deadline > 0 && c.h.w.Now() > c.deadline+stranded.KeepMargin+lifetimeSlack
}

// isFinishing reports whether the server's kernel still serves the connection without the VIP.
func (c *waiter) isFinishing() bool {
	return c.deadline > 0 && !c.isOverdue() && c.server.k.Keeps(c.vip) && c.hasSocket()
}

// isFinishedVia reports whether a director's kernel passes the client's packets on to a server that takes
// them.
func (c *waiter) isFinishedVia(owner *daemon) bool {
	to, passes := owner.k.PassesTo(c.conn.Ends())
	if !passes || !c.isFinishing() || c.h.w.net.HostOf(to) != c.server.Name {
		return false
	}
	segment, _ := owner.k.SegmentTo(c.vip)
	return owner.k.Reaches(c.server.k.View, segment, wire.ClassTCP)
}

// observeFinisher finds the directors that must spare a finishing server, as they must spare a primary.
func (c *waiter) observeFinisher() {
	w, s := c.h.w, c.server
	if !c.isFinishing() || c.isPastDeadline() || (worldView{w}).MaxDelay() >= slowNetwork {
		clear(c.spares)
		return
	}
	for _, d := range w.members {
		r := d.releaser()
		if since, isLinked := c.linked[r]; isLinked && c.areLinked(s, d) && w.Now()-since >= newsTime {
			c.finisherTo[r] = c.finisherTo[r] || w.Now()-(c.deadline-s.drainTime(c.vip)) >= waiterLook
		}
		_, wasSparing := c.spares[r]
		switch isRecent := w.Now()-c.heardAt[d] < sparedFor; {
		case !c.finisherTo[r] || !isRecent || !c.isClear(s.k, d.k, wire.ClassARP):
			delete(c.spares, r)
		case !wasSparing:
			c.spares[r] = w.Now()
		}
	}
}

// judgeFinisherTickle checks S11 for a server that is finishing. A release that has begun earlier may go on.
func (c *waiter) judgeFinisherTickle(by *daemon) {
	if since, spares := c.spares[by.releaser()]; spares && by != c.server && c.firstTickle-since >= newsTime {
		c.h.w.check.NeedlessRelease(by.Name, c.vip, c.server.Name)
	}
}

// judgeBreak checks S13 when a connection, or an attempt to open one, has failed.
func (c *waiter) judgeBreak(r kernel.Result) {
	if c.dice == nil {
		return
	}
	c.look()
	w := c.h.w
	switch {
	case c.server != nil && c.isPromised():
		w.check.HarmfulDrain("the %s connection of %s to %s has broken without a fault", c.name, c.h.Name,
			c.server.Name)
	case !c.conn.Connected() && w.Now()-c.conn.Timeout >= c.calmAt:
		w.check.HarmfulDrain("%s cannot connect to %v without a fault: %s", c.h.Name, c.vip, r.Detail)
	}
}

// judgePassing checks S13 for a segment that a director's kernel passes on.
func (w *World) judgePassing(by *daemon, from wire.MAC, s kernel.Socket, t wire.TCP) {
	sender := w.Host(w.net.HostOf(from))
	switch {
	case sender != nil && sender.director:
		w.check.HarmfulDrain("%s passes on a frame that %s has passed on", by.Name, sender.Name)
	case t.Flags&wire.SYN != 0:
		w.check.HarmfulDrain("%s passes on a new connection from %v", by.Name, s.Remote)
	case by.k.Holds(s.Local.Addr()) && by.k.Expects(s, t.Seq):
		w.check.HarmfulDrain("%s passes on its own connection from %v", by.Name, s.Remote)
	}
}

// judgeARP checks S13 for an ARP packet in which a director says that it has an address.
func (w *World) judgeARP(by *daemon, addr netip.Addr) {
	if by.k.Keeps(addr) && !by.k.Local(addr) {
		w.check.HarmfulDrain("%s claims %v by ARP, although it is only finishing its connections", by.Name, addr)
	}
}
