package sim

import (
	"slices"
	"time"

	"quorate/sim/internal/kernel"
	"quorate/sim/wire"
)

const (
	// newsTime is how long two linked directors may need to exchange a role or a new connection.
	newsTime = 2 * time.Second
	// endsWithin is the time limit of L4. It covers the longest pauses between two probes and between two
	// tickles.
	endsWithin = 10 * time.Second
	// sparedFor is how long a silent primary keeps its clients from a director that has the VIP.
	sparedFor = 30 * time.Second
	// triesFor is how long after its first tickle a director is sure to send another one.
	triesFor = 15 * time.Minute
)

// witness has the facts about one connection that S11 and L4 need. They come from the kernels, the network
// and the scripts, and never from a stranded.Machine.
type witness struct {
	// excused is when a director last could reach the client without evidence that the server could still
	// serve it.
	excused map[*daemon]time.Duration
	// linked is since when each other director's releaser has had a good link to the server's, and knows says
	// that this has lasted for newsTime.
	linked map[*releaser]time.Duration
	knows  map[*releaser]bool
	// primarySince is since when the server's primary check passes, and told has the directors that have
	// heard of it.
	primarySince time.Duration
	told         map[*daemon]bool
	// heardAt is when each director last had a good link to the server.
	heardAt map[*daemon]time.Duration
	// tickler has sent the last tickle. It had the VIP since ticklerSince.
	tickler      *daemon
	ticklerSince time.Duration
	firstTickle  time.Duration // of that tenure
	// settledOn is the only owner since settledAt; nil during a fault.
	settledOn *daemon
	settledAt time.Duration
	hasSilent bool // a director with power is not linked to the owner
	reported  bool
}

func newWitness(now time.Duration) witness {
	return witness{excused: map[*daemon]time.Duration{}, linked: map[*releaser]time.Duration{},
		knows: map[*releaser]bool{}, told: map[*daemon]bool{}, primarySince: now,
		heardAt: map[*daemon]time.Duration{}}
}

// isClear reports whether all frames of a class pass between two hosts on the VIP's segment.
func (c *waiter) isClear(a, b *kernel.Kernel, class wire.Class) bool {
	segment, _ := a.SegmentTo(c.vip)
	passes := func(from, to *kernel.Kernel) bool {
		runs := from.On() && !from.Frozen()
		return runs && from.Reaches(to.View, segment, class) && !from.Lossy(to.View, segment, class)
	}
	return passes(a, b) && passes(b, a)
}

func (c *waiter) areLinked(a, b *daemon) bool {
	runs := func(d *daemon) bool { return d.works() && d.releaser() != nil && !d.k.DropsInput() }
	return runs(a) && runs(b) && (a == b || c.isClear(a.k, b.k, wire.ClassRaft))
}

// followsPrimary returns the primary check for which a director releases the VIP's clients by default, or "".
func (c *waiter) followsPrimary(d *daemon) string {
	if d.conf == nil {
		return ""
	}
	for _, in := range d.conf.Instances {
		for _, t := range in.TrackScripts {
			byDefault := !d.conf.Cluster.ReleasesClients(in.Name, false)
			if in.Has(c.vip) && d.conf.MarksPrimary(t.Name) && byDefault {
				return t.Name
			}
		}
	}
	return ""
}

// isPrimary reports whether a host is a primary that has not withdrawn by a stop or by a fault of its own.
func (c *waiter) isPrimary(d *daemon) bool {
	script := c.followsPrimary(d)
	if script == "" || !d.k.On() || d.hasStopped {
		return false
	}
	for _, s := range d.conf.Scripts {
		if d.exitCode(s.Name) != 0 {
			return false
		}
	}
	return !slices.ContainsFunc(d.k.NICs(), func(n *kernel.NIC) bool { return !n.Up() })
}

func (c *waiter) hasSocket() bool {
	return c.server.k.On() && c.server.k.Expects(c.conn.Ends(), c.conn.Seq())
}

// observe updates the witness of an established connection.
func (c *waiter) observe() {
	w, s := c.h.w, c.server
	isPrimary, isFast := c.isPrimary(s), (worldView{w}).MaxDelay() < slowNetwork
	if !isPrimary {
		c.primarySince = w.Now()
		clear(c.told)
	}
	for _, d := range w.members {
		c.observeLink(d)
		isOwner := s.works() && s.releaser() != nil && s.k.Holds(c.vip)
		isEvident := (isOwner || c.mustSpare(d)) && isFast && c.isClear(s.k, d.k, wire.ClassARP)
		segment, _ := d.k.SegmentTo(c.vip)
		if !isEvident && d.k.Reaches(c.h.k.View, segment, wire.ClassARP) {
			c.excused[d] = w.Now()
		}
	}
	c.judgeWait()
}

// mustSpare reports whether a director knows the server as a primary, and has not had the VIP for sparedFor
// without hearing it.
func (c *waiter) mustSpare(d *daemon) bool {
	since, holds := c.holders[d]
	return c.told[d] && (!holds || c.h.w.Now()-max(since, c.heardAt[d]) < sparedFor)
}

func (c *waiter) observeLink(d *daemon) {
	now, r := c.h.w.Now(), d.releaser()
	if !c.areLinked(c.server, d) || !c.hasSocket() {
		delete(c.linked, r)
		return
	}
	if _, is := c.linked[r]; !is {
		c.linked[r] = now
	}
	if now-c.linked[r] >= newsTime {
		c.heardAt[d] = now
	}
	c.knows[r] = c.knows[r] || now-c.linked[r] >= newsTime
	c.told[d] = c.told[d] || now-max(c.linked[r], c.primarySince) >= newsTime
}

// judgeEnd checks S11 when the client has lost its connection. A tickle may have been on its way for seconds.
func (c *waiter) judgeEnd() {
	c.look()
	if by := c.tickler; by != nil && by != c.server && c.hasSocket() && c.excused[by] < c.ticklerSince {
		c.h.w.check.NeedlessRelease(by.Name, c.vip, c.server.Name)
	}
}

// isReachable reports whether the client's packets for the VIP get to a director, and the answers back.
func (c *waiter) isReachable(d *daemon) bool {
	n, hop := c.h.k.NextHop(c.vip)
	if n == nil || !c.isClear(d.k, c.h.k, ^wire.Class(0)) {
		return false
	}
	e := c.h.k.Neighbour(n.Segment, hop)
	return hop != c.vip || e.Valid && c.h.w.net.HostOf(e.MAC) == d.Name
}

// soleOwner returns the VIP's owner if the cluster has settled: exactly one director has the VIP, the client
// reaches it, and no other one that is linked to it is a primary. hasSilent says that a director with power
// is not linked. Its host must then be able to answer ARP.
func (c *waiter) soleOwner() (owner *daemon, hasSilent bool) {
	w := c.h.w
	k := slices.IndexFunc(w.members, func(d *daemon) bool { return d.k.Holds(c.vip) })
	if k < 0 || (worldView{w}).MaxDelay() >= slowNetwork {
		return nil, false
	}
	owner = w.members[k]
	for _, d := range w.members {
		switch {
		case !d.k.On():
		case c.areLinked(owner, d):
			if d != owner && (d.k.Local(c.vip) || c.isPrimary(d)) {
				return nil, false
			}
		case d.k.Holds(c.vip) || !c.isSilent(d, owner):
			return nil, false
		default:
			hasSilent = true
		}
	}
	releases := slices.Contains(owner.releaser().site.Addrs(), c.vip)
	if !releases || !c.isReachable(owner) {
		return nil, false
	}
	return owner, hasSilent
}

// isSilent reports whether no message of a director reaches the owner, while ARP passes without loss.
func (c *waiter) isSilent(d, owner *daemon) bool {
	segment, _ := d.k.SegmentTo(c.vip)
	isMute := !d.works() || !d.k.Reaches(owner.k.View, segment, wire.ClassRaft)
	return isMute && c.isClear(d.k, owner.k, wire.ClassARP)
}

// isRemembered reports whether the owner can know of the connection. The lists are only in memory, and the
// other directors pass their copies only to a server that has rebooted.
func (c *waiter) isRemembered(owner *daemon) bool {
	knows := func(d *daemon) bool { return d.releaser() != nil && c.knows[d.releaser()] }
	if c.hasSilent {
		return owner != c.server && knows(owner)
	}
	if owner == c.server {
		return slices.ContainsFunc(c.h.w.members, knows)
	}
	return knows(owner) || knows(c.server) || c.hasSocket()
}

// judgeWait checks L4.
func (c *waiter) judgeWait() {
	w, limit := c.h.w, endsWithin
	owner, hasSilent := c.soleOwner()
	if owner != c.settledOn || hasSilent != c.hasSilent {
		c.settledOn, c.hasSilent, c.settledAt = owner, hasSilent, w.Now()
	}
	if owner != nil && c.isFinishedVia(owner) {
		c.settledAt = w.Now()
	}
	if hasSilent {
		limit += sparedFor
	}
	if owner == nil || w.Now()-c.settledAt < limit || c.reported {
		return
	}
	works := owner == c.server && c.hasSocket()
	hasTickled := c.tickler == owner && c.ticklerSince == c.holders[owner]
	isGivenUp := hasTickled && c.settledAt-c.firstTickle > triesFor
	waits := !works && !isGivenUp && c.isRemembered(owner)
	if c.isBusy { // its own packets find out without a list, unless the owner suppresses resets
		isDue := c.isRemembered(owner) || w.Now()-c.settledAt >= limit+endsWithin
		waits = isDue && w.Now()-c.answeredAt >= limit
	}
	if waits && c.conn.Open() {
		c.reported = true
		w.check.StillWaits(c.h.Name, c.vip, c.server.Name)
	}
}
