package stranded

import (
	"net/netip"
	"slices"
	"time"
)

// A director that is alone behind a switch misses the owner just as one does whose owner has lost power. Its
// tickles would wait in the kernel's queues or be repeated, and reach the clients when the switch returns. So
// the clients of a silent director are only awaited at first. Each Seek asks for their next hops, and then
// for the director.

const (
	// The pause between two Seeks grows. Switches limit the rate of ARP.
	firstSeekPause, longestSeekPause = time.Second, 4 * time.Second
	// seekLead lets a Seek end just before the next retry of a tickle.
	seekLead = SeekWait + 30*time.Millisecond
	// maxRoutes bounds the time that the driver needs to look up the next hops of one VIP.
	maxRoutes = 8192
	// reportWait is how long a report waits for clients that are not reached, as it does for those that do
	// not answer.
	reportWait = 2400 * time.Millisecond
	// aloneLimit is how long a director that reaches no client at all goes on asking.
	aloneLimit = time.Hour
	// spareFor is how long a silent primary without the VIP keeps its clients while its host may be up, and a
	// finishing director whose host cannot be asked. That is longer than a restart or an upgrade of its
	// clusterd takes.
	spareFor = 30 * time.Second
)

// finding is what this tenure has found out about an entry of a silent director. The next notice erases it.
type finding struct {
	presence presence
	asked    bool // by the running Seek
	// missed says that the last Seek has found less than presence. The next one decides, because probes get
	// lost.
	missed  bool
	awaited bool // its clients have been added to the inquiry
	// sparedUntil ends the protection of maybeUp. It is 0 unless this host serves the VIP alone.
	sparedUntil time.Duration
}

// inquiry is the state of the Seeks for a VIP.
type inquiry struct {
	soughtAt, seekPause time.Duration
	// awaited are the addresses of the clients that are not reached yet, in the order of asking. The first
	// few have had no probe.
	awaited    []netip.Addr
	unprobed   int
	since      time.Duration // when the last address was added
	anyReached bool
	delays     bool // the report waits for the awaited clients
}

// dropAwaited makes the inquiry start again once the rival has gone.
func (m *Machine) dropAwaited(v *vip) {
	v.awaited, v.unprobed, v.delays = nil, 0, false
	for _, e := range m.entriesOf(v) {
		e.awaited = false
	}
}

// pruneAwaited forgets the awaited clients once their directors are heard again, or their lists are gone.
func (m *Machine) pruneAwaited(v *vip) {
	for _, e := range m.entriesOf(v) {
		if e.awaited {
			return
		}
	}
	m.dropAwaited(v)
}

// isDoubtful reports whether a copy's director must be sought when it is silent.
func (m *Machine) isDoubtful(c *listCopy, e *entry, v *vip) bool {
	_, heard := m.lastWord(c, v)
	return m.isHolder(c, e, v) || e.Lists && !heard
}

// isDefended reports whether a silent director has answered for a VIP in the last Seek.
func (m *Machine) isDefended(v *vip) bool {
	for _, e := range m.entriesOf(v) {
		if e.presence == claimsVIP && !e.missed {
			return true
		}
	}
	return false
}

// needsAwaiting reports whether the next Seek may free an entry's clients, which the inquiry lacks so far.
func (m *Machine) needsAwaiting(c *listCopy, e *entry, v *vip) bool {
	if e.awaited || e.presence > absent && !e.missed {
		return false
	}
	_, heard := m.lastWord(c, v)
	return !heard && !m.isDefended(v)
}

// seekTime returns when to ask the segment about a VIP. That is never before all other holders are silent.
func (m *Machine) seekTime(v *vip) time.Duration {
	if m.seeking || !v.isServing() {
		return never
	}
	at, allSilentAt := never, time.Duration(0)
	for c, e := range m.entriesOf(v) {
		silentAt := c.heard + silentAfter
		if m.isHolder(c, e, v) {
			allSilentAt = max(allSilentAt, silentAt)
		}
		if m.isDoubtful(c, e, v) || e.Lists && c.live(m.now) {
			at = min(at, max(silentAt, m.nextQuestion(c, e, v)))
		}
	}
	return max(at, allSilentAt)
}

// nextQuestion returns when to ask for one silent director.
func (m *Machine) nextQuestion(c *listCopy, e *entry, v *vip) time.Duration {
	isUndecided := e.presence == unasked || e.missed
	if isUndecided || v.unprobed > 0 || m.needsAwaiting(c, e, v) {
		return 0
	}
	at := never
	if e.presence > absent || len(v.awaited) > 0 {
		at = v.soughtAt + v.seekPause
	}
	if e.presence == maybeUp && e.sparedUntil > 0 {
		at = min(at, e.sparedUntil)
	}
	if retry := m.release.deadline(); retry != never && e.presence == absent { // it may have returned by then
		at = min(at, max(retry-seekLead, v.soughtAt+firstSeekPause))
	}
	return at
}

func (m *Machine) nextSeek() time.Duration {
	next := never
	for _, v := range m.vips {
		next = min(next, m.seekTime(v))
	}
	return next
}

func (m *Machine) startSeek() {
	var s Seek
	for _, v := range m.vips {
		if m.seekTime(v) > m.now {
			continue
		}
		s.VIPs = append(s.VIPs, v.Addr)
		for c, e := range m.entriesOf(v) {
			if e.asked = !c.live(m.now) && m.isDoubtful(c, e, v); !e.asked {
				continue
			}
			if m.needsAwaiting(c, e, v) {
				m.await(c, e, v)
			}
			word, heard := m.lastWord(c, v)
			host, mayServe := Neighbour{v.Interface, word.Host.Addr}, !heard && m.keepsClients(v, word)
			if mayServe && host.Addr.IsValid() && !slices.Contains(s.Hosts, host) {
				s.Hosts = append(s.Hosts, host)
			}
		}
		s.Routes = append(s.Routes, v.nextRoutes()...)
	}
	if len(s.VIPs) > 0 {
		m.seeking = true
		m.emit(s)
	}
}

// await adds the clients of a copy to the inquiry. It cancels a release that began while their director
// was heard.
func (m *Machine) await(c *listCopy, e *entry, v *vip) {
	m.withdraw(c, v)
	known := map[netip.Addr]bool{}
	for _, a := range v.awaited {
		known[a] = true
	}
	var added []netip.Addr
	for conn := range c.clientsOf(v) {
		isNew := !v.unrivalled || m.release.clients[conn] == nil // a new tenure forgets the earlier results
		if a := conn.Client().Addr(); isNew && !known[a] {
			added, known[a] = append(added, a), true
		}
	}
	if e.awaited = true; len(added) > 0 {
		v.awaited, v.unprobed = append(added, v.awaited...), v.unprobed+len(added)
		v.since, v.seekPause, v.delays = m.now, 0, !v.unrivalled || !v.unreached
	}
}

// nextRoutes returns the first awaited clients, and moves them to the end of the line.
func (v *vip) nextRoutes() (routes []Route) {
	n := min(len(v.awaited), maxRoutes)
	for _, a := range v.awaited[:n] {
		routes = append(routes, Route{v.Addr, a})
	}
	v.awaited, v.unprobed = slices.Concat(v.awaited[n:], v.awaited[:n]), max(v.unprobed-n, 0)
	return routes
}

func (m *Machine) sought(ev Sought) {
	m.seeking = false
	isUnsought := func(v *vip) bool { return !slices.Contains(ev.VIPs, v.Addr) }
	vips := slices.DeleteFunc(slices.Clone(m.vips), isUnsought)
	for _, v := range vips {
		v.soughtAt, v.seekPause = m.now, min(max(2*v.seekPause, firstSeekPause), longestSeekPause)
		for c, e := range m.entriesOf(v) {
			if e.asked {
				m.record(c, e, v, m.presenceOf(c, e, v, ev))
			}
		}
	}
	m.judgeOwnership()
	reached := map[Route]bool{}
	for _, r := range ev.Reached {
		reached[r] = true
	}
	for _, v := range vips {
		m.offerReached(v, reached)
	}
}

// record takes the result of a Seek. A director that answers again stops the release of its clients.
func (m *Machine) record(c *listCopy, e *entry, v *vip, found presence) {
	if found == maybeUp && e.sparedUntil == 0 {
		e.sparedUntil = m.now + spareFor
	}
	isOverdue := found == maybeUp && m.now >= e.sparedUntil
	if isOverdue {
		found = absent
	}
	if e.missed = found < e.presence && !e.missed; e.missed {
		return
	}
	if found == absent && e.presence == maybeUp && !isOverdue {
		e.sparedUntil = 0 // this host may be cut off, and that time does not count
	}
	if found > absent && e.awaited {
		m.withdraw(c, v)
		m.dropAwaited(v)
	}
	e.presence = found
}

// offerReached begins to release the awaited clients whose next hop has answered.
func (m *Machine) offerReached(v *vip, reached map[Route]bool) {
	if !v.unrivalled {
		m.dropAwaited(v)
	}
	before := len(v.awaited)
	v.awaited = slices.DeleteFunc(v.awaited, func(a netip.Addr) bool { return reached[Route{v.Addr, a}] })
	v.unprobed, v.anyReached = min(v.unprobed, len(v.awaited)), v.anyReached || len(v.awaited) < before
	for c, e := range m.entriesOf(v) {
		if e.asked && len(v.awaited) < before && m.verdictOn(c, e, v) == releaseReached {
			for conn := range c.clientsOf(v) {
				if reached[Route{v.Addr, conn.Client().Addr()}] {
					m.admit(conn, v, v.unreached && !v.delays)
				}
			}
		}
		e.asked = false
	}
}

// delayReports keeps the tallies open that wait for clients, and counts those as unanswered after reportWait.
// A director that has reached none reports nothing.
func (m *Machine) delayReports() {
	for _, t := range m.delayed {
		t.open--
	}
	m.delayed = nil
	for _, v := range m.vips {
		if !v.delays || !v.unrivalled {
			continue
		}
		isProbing := v.unprobed > 0 || m.seeking && v.seekPause == 0 // some have had no chance yet
		switch {
		case len(v.awaited) == 0:
			v.delays = false
		case m.now-v.since < reportWait || isProbing:
			t := m.release.tallyOf(v.Instance, false)
			t.open++
			m.delayed = append(m.delayed, t)
		case !v.anyReached: // this host may be cut off, while the owner serves them all
			v.unreached = true
		default:
			m.release.tallyOf(v.Instance, false).Unanswered += m.countAwaited(v)
			v.delays, v.unreached = false, true
		}
	}
}

func (m *Machine) countAwaited(v *vip) int {
	conns := map[Conn]bool{}
	for c, e := range m.entriesOf(v) {
		if m.verdictOn(c, e, v) != releaseReached {
			continue
		}
		for conn := range c.clientsOf(v) {
			if m.release.clients[conn] == nil {
				conns[conn] = true
			}
		}
	}
	return len(conns)
}

// isAlone reports whether this host has reached none of the clients that it awaits. It is probably cut off,
// and will need the lists when it returns.
func (v *vip) isAlone(now time.Duration) bool {
	return len(v.awaited) > 0 && !v.anyReached && now-v.since < aloneLimit
}

// awaits reports whether the next hops of some clients are still worth asking for.
func (v *vip) awaits(now time.Duration) bool { return len(v.awaited) > 0 && now-v.since < lingerFor }
