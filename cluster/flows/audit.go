package flows

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
	"slices"
	"time"

	"quorate/ipvs/connsync"
)

// audit compares the kernel's connection counters with the table, one page of real servers at a time. An
// owner whose kernel has more than the table scans it. A backup whose kernel has fewer injects the table
// again, and so does an owner (restore.go). The counters cover established TCP and SCTP connections and persistence templates.
//
// The invariant: once the kernel has been given the whole table, it counts for each pool at least the rows that other
// directors reported, less those that changed after the counters were read. A pool that satisfies it is complete. One
// that does not has entries missing. A pool whose real server is not in the kernel is unknown, never complete. Entries
// on ports that the kernel does not count, and disputed rows, are outside the invariant: only markers confirm them.
type audit struct {
	id      uint64 // of the last Count
	waiting bool   // for its answer
	next    time.Duration
	from    int    // the next page
	edits   uint64 // of the table, at the Count
	settled bool   // the kernel had the whole table then
	hurry   bool   // a Flush waits for the end of this round

	confirming bool // the next page repeats the last one, for lostByOwner

	trafficAt   time.Duration // when the kernel last reported a connection
	established uint32        // the timeout in its last report of an established one; 0: there was none
	doubtUntil  time.Duration // like ownerAudit.doubtUntil, for all pools

	page    map[connsync.Pool]*census // nil unless the table is being counted
	counted Counted
	place   Place

	pools            map[connsync.Pool]*poolAudit
	excluded         connsync.Excluded
	round            uint64 // completed ones
	missing          int    // in all pools
	repairAt, repair time.Duration
}

// AuditState is the result of comparing a kernel's counters with the table.
type AuditState struct {
	Rounds uint64 `json:"rounds"` // completed comparisons of all real servers
	// Servers is how many real servers there are, counted once per VIP. Compared are those of the current round.
	Servers  int `json:"servers"`
	Compared int `json:"compared,omitempty"`
	// Kernel is the kernel's count of established connections and templates.
	Kernel int `json:"kernel"`
	// Missing counts the entries of the table that the kernel lacks. Lasting are those that it still
	// lacked after a repair.
	Missing int `json:"missing,omitempty"`
	Lasting int `json:"lasting,omitempty"`
	// Lacking lists the first pools with missing entries, if those are known.
	Lacking  []connsync.Pool   `json:"lacking,omitempty"`
	Excluded connsync.Excluded `json:"excluded,omitzero"`
	// LastingVIPs are the first VIPs with Lasting connections; a lost template breaks none. The zero address stands for
	// firewall marks and for more VIPs.
	LastingVIPs []netip.Addr `json:"lasting_vips,omitempty"`
	// Unknown lists the first pools whose entries the kernel cannot hold, because their real server is not in its table.
	// They are lost in a failover unless the owner lacks that server too.
	Unknown []connsync.Pool `json:"unknown,omitempty"`
}

// maxLacking bounds the lists of AuditState.
const maxLacking = 16

// Lacks reports whether the kernel may lack entries of a VIP. The zero address stands for firewall marks.
func (s AuditState) Lacks(vip netip.Addr) bool {
	return len(s.Lacking) == maxLacking || s.Missing > 0 && s.Lacking == nil ||
		slices.ContainsFunc(s.Lacking, func(p connsync.Pool) bool { return p.VIP == vip })
}

// poolAudit is what earlier rounds found for a Pool.
type poolAudit struct {
	round     uint64
	kernel    int
	missing   int
	templates int  // among the missing
	repairs   int  // since it was last complete
	unknown   bool // see AuditState.Unknown
	// unlisted are the connections and templates that the kernel counts here beyond the pool's rows.
	unlisted [2]int

	explained    int           // a surplus that a scan has already looked into
	surplusSince time.Duration // 0: there is no other
	last         uint64        // connsync.PoolCount.Opened
	older, newer sample        // of Opened, at least halfOpenFor apart

	ownerAudit
}

// awaitsRepair reports whether connections are missing, or templates whose repair has not failed yet. The kernel
// does not move a template while old connections depend on it, which can last for hours, and its loss breaks none.
func (a *audit) awaitsRepair() bool {
	if a.missing == 0 {
		return false
	}
	for _, p := range a.pools {
		if p.missing > p.templates || p.missing > 0 && p.repairs <= 1 {
			return true
		}
	}
	return false
}

type sample struct {
	at     time.Duration
	opened uint64
}

// census counts the rows of a Pool. Index 0 is for connections, and 1 for templates.
type census struct {
	*connsync.PoolCount
	all, copies [2]int
	marked      [2]int // those of all with a firewall mark whose pool is not on this page
	// own has the copies that this kernel may have reported itself, by the bit length of their remaining time.
	own [2][33]int32
	// served and servedNAT are the connections of VIPs that this director owns, without and with NAT.
	served, servedNAT int
}

const (
	auditEvery = 10 * time.Second
	// auditPerRow lengthens the pause after a page, so that counting a large table uses about 1 % of a CPU.
	auditPerRow = 20 * time.Microsecond
	pagePause   = 200 * time.Millisecond
	// countPatience is after how long a Count is repeated. An older checker worker never answers.
	countPatience = 30 * time.Second
	// expiresSoon is how many seconds a row must have left to be expected in a kernel.
	expiresSoon = 10
	// halfOpenFor is longer than the kernel keeps a half-open connection, which it counts but never reports.
	halfOpenFor = 70 * time.Second
	// cheapScan is up to how many entries a scan takes so little time that a suspicion is reason enough.
	cheapScan = 20_000
	// surplusFor is longer than a report is on its way, and than PoolCount.Opened lags.
	surplusFor    = 5 * time.Second
	maxRepairRest = 10 * time.Minute
)

// Audit returns the latest result.
func (r *Relay) Audit() AuditState {
	a := &r.audit
	s := AuditState{Rounds: a.round, Servers: a.counted.Of, Compared: a.from, Excluded: a.excluded}
	for pool, p := range a.pools {
		if s.Kernel += p.kernel; p.missing > 0 {
			s.Lacking = append(s.Lacking, pool)
		}
		if s.Missing += p.missing; p.repairs > 1 {
			s.Lasting += p.missing
			if p.missing > p.templates {
				s.LastingVIPs = append(s.LastingVIPs, pool.VIP)
			}
		}
		if p.unknown {
			s.Unknown = append(s.Unknown, pool)
		}
	}
	slices.SortFunc(s.LastingVIPs, netip.Addr.Compare)
	if s.LastingVIPs = slices.Compact(s.LastingVIPs); len(s.LastingVIPs) > maxLacking {
		s.LastingVIPs = []netip.Addr{{}}
	}
	slices.SortFunc(s.Unknown, connsync.Pool.Compare)
	s.Unknown = s.Unknown[:min(len(s.Unknown), maxLacking)]
	slices.SortFunc(s.Lacking, connsync.Pool.Compare)
	s.Lacking = s.Lacking[:min(len(s.Lacking), maxLacking)]
	return s
}

// nextCount returns when the kernel's counters are to be read. The Count must follow all injections.
func (r *Relay) nextCount() (at time.Duration, ok bool) {
	s := &r.sink
	return r.audit.next, r.audit.page == nil && r.joined && s.told && s.began && s.walk == nil && s.done == r.t.rev
}

// advanceAudit reports whether it has more to do at once.
func (r *Relay) advanceAudit() (more bool) {
	a, s := &r.audit, &r.sink
	if at, ok := r.nextCount(); ok && r.now >= at {
		a.id++
		a.waiting, a.next, a.edits = true, r.now+countPatience, r.t.edits
		a.settled = s.next == nil && len(s.reroutes.list) == 0
		r.actions = append(r.actions, Count{ID: a.id, From: a.from})
	}
	if a.page == nil {
		return false
	}
	if r.t.Walk(&a.place, maxLooked, r.countRow); !a.place.Done() {
		return true
	}
	r.judgePage()
	return false
}

// hasten starts a round now, unless one is under way.
func (a *audit) hasten(now time.Duration) {
	if a.hurry = true; !a.waiting && a.page == nil && !a.confirming {
		a.next = now
	}
}

// abandon drops the current page, because the table or the checker worker is new.
func (a *audit) abandon(now time.Duration) { a.waiting, a.page, a.next = false, nil, now+time.Second }

func (a *audit) take(c Counted) {
	if !a.waiting || c.ID != a.id {
		return
	}
	a.waiting, a.counted, a.place, a.page = false, c, Place{}, make(map[connsync.Pool]*census, len(c.Pools))
	if a.from == 0 {
		a.excluded = c.Excluded
	}
	for k := range c.Pools {
		a.page[c.Pools[k].Pool] = &census{PoolCount: &c.Pools[k]}
	}
}

// isCounted reports whether the kernel counts an entry as an active connection or a template.
func isCounted(e connsync.Entry) bool {
	return e.IsTemplate() || e.Protocol() != protocolUDP && !e.Closes()
}

// countRow adds a row, which has its remaining time as timeout, to the census of its Pool.
func (r *Relay) countRow(e connsync.Entry) {
	if !isCounted(e) {
		return
	}
	vip, server, mark, kind := virtual(e), e.Server(), e.Mark(), 0
	if e.IsTemplate() {
		kind = 1
	}
	if e.Protocol() == 0 {
		mark = binary.BigEndian.Uint32(e.Virtual().Addr().AsSlice())
	}
	var c *census
	if mark != 0 {
		c = r.audit.page[connsync.Pool{Mark: mark, Server: server.Addr()}]
	}
	sure := c != nil || mark == 0 // otherwise the mark's service may be on another page
	if c == nil {
		if c = r.audit.page[connsync.Pool{VIP: vip, Server: server.Addr()}]; c == nil {
			return
		}
	}
	if c.all[kind]++; !sure {
		c.marked[kind]++
	}
	fleeting := e.Opens() || e.Timeout() <= expiresSoon
	if !sure || fleeting || !c.Counts(server.Port()) || r.isDisputed(e) {
		return
	}
	switch a := r.find(vip); {
	case a == nil || a.served && !a.here && a.released:
		c.own[kind][bits.Len32(e.Timeout())]++
	case !a.here && a.released:
		c.copies[kind]++
	case !a.here || !a.mine || e.IsTemplate() || !r.audit.ownerMustHave(e):
	case e.Flags()&connsync.ForwardMask == forwardNAT:
		c.servedNAT++
	default:
		c.served++
	}
}

// isDisputed reports whether a kernel has reported another real server for a row. That kernel keeps its own entry, so
// no repair could make it count the row.
func (r *Relay) isDisputed(row connsync.Entry) bool {
	if !r.active.has(row) {
		return false
	}
	_, s := r.t.lookUp(row)
	return s.lineage == disputed
}

// expected is how many copies the kernel must have. Its own entries lack the table's margin of up to a
// quarter, so only the rows with the most time left count among those.
func (c *census) expected(kind int) int {
	own := c.own[kind][:]
	for len(own) > 6 && own[len(own)-1] == 0 {
		own = own[:len(own)-1]
	}
	if len(own) == 6 { // under 32 s
		return c.copies[kind]
	}
	return c.copies[kind] + int(own[len(own)-1]+own[len(own)-2])
}

// judgePage compares the census with the counters, and schedules the next page.
func (r *Relay) judgePage() {
	a := &r.audit
	if a.pools == nil {
		a.pools = map[connsync.Pool]*poolAudit{}
	}
	slack := int(r.t.edits - a.edits) // rows that changed after the counters were read
	entries, repaired, unconfirmed := r.t.Len(), false, false
	for _, counted := range a.counted.Pools {
		c, p := a.page[counted.Pool], a.pools[counted.Pool]
		if p == nil {
			p = &poolAudit{last: c.Opened, newer: sample{r.now, c.Opened}}
			a.pools[c.Pool] = p
		}
		p.round, p.kernel = a.round, c.Active+c.Templates
		p.unknown = c.Absent && c.all[0]+c.all[1] > 0
		p.unlisted = [2]int{max(0, c.Active-c.all[0]+c.marked[0]), max(0, c.Templates-c.all[1]+c.marked[1])}
		entries += c.Inactive + max(0, c.Active-c.all[0])
	}
	elsewhere := a.misfiled()
	for _, counted := range a.counted.Pools {
		c, p := a.page[counted.Pool], a.pools[counted.Pool]
		if c.Opened < p.last { // the kernel resets the counter when another program removes the server and adds it again
			p.doubtUntil = r.now + doubtFor
		}
		lost, open := r.lostByOwner(c, p, slack+elsewhere(c.Pool)[0], c.Opened-min(p.last, c.Opened))
		unconfirmed = unconfirmed || open
		r.judgeSurplus(c, p, slack+r.all.total(), entries <= cheapScan)
		a.missing -= p.missing
		repaired = a.settled && r.judgeCopies(c, p, slack, elsewhere(c.Pool), lost) || repaired
		a.missing += p.missing
	}
	pause := pagePause
	if !a.hurry {
		pause += time.Duration(r.t.Len()) * auditPerRow
	}
	switch {
	case repaired: // the same page again, after the walk
		a.repair = min(2*a.repair+time.Second, maxRepairRest)
		a.repairAt, pause = r.now+a.repair, pagePause
	case unconfirmed && !a.confirming: // the same page again, but only once
		pause = confirmAfter
	case a.counted.Next > 0:
		a.from = a.counted.Next
	default:
		r.endRound()
		pause = auditEvery + time.Duration(r.t.Len())*auditPerRow
	}
	a.confirming = unconfirmed && !a.confirming
	a.page, a.counted.Pools, a.next = nil, nil, r.now+pause
}

// misfiled returns a function that says how many of a pool's entries the kernel may count for another pool. The
// kernel's list of connections has no firewall marks, so a scan guesses them from the real server. A row with a wrong
// guess is counted for the VIP on the director that opened the connection, and for the mark on all others.
func (a *audit) misfiled() func(connsync.Pool) [2]int {
	type sums struct{ marked, all [2]int }
	servers := map[netip.Addr]sums{}
	for pool, p := range a.pools {
		s := servers[pool.Server]
		for kind, n := range p.unlisted {
			if s.all[kind] += n; pool.Mark != 0 {
				s.marked[kind] += n
			}
		}
		servers[pool.Server] = s
	}
	return func(pool connsync.Pool) [2]int {
		if pool.Mark != 0 {
			return servers[pool.Server].all
		}
		return servers[pool.Server].marked
	}
}

func (r *Relay) endRound() {
	a, complete := &r.audit, true
	for pool, p := range a.pools {
		if p.round != a.round { // it has left the configuration
			delete(a.pools, pool)
			a.missing -= p.missing
		} else if p.missing > 0 {
			complete = false
		}
	}
	if complete && r.now > a.repairAt {
		a.repair /= 2
	}
	a.round, a.from, a.hurry = a.round+1, 0, false
}

// judgeCopies reports whether it has started a repair. lost is the result of lostByOwner.
func (r *Relay) judgeCopies(c *census, p *poolAudit, slack int, elsewhere [2]int, lost int) (repairs bool) {
	p.templates = max(0, c.expected(1)-c.Templates-slack-elsewhere[1])
	if p.missing = max(lost, c.expected(0)-c.Active-slack-elsewhere[0]) + p.templates; c.Partial || p.missing == 0 {
		p.missing, p.repairs = 0, 0
		return false
	}
	if r.now < r.audit.repairAt {
		return false
	}
	var vips []netip.Addr // none: all
	if c.VIP.IsValid() {
		vips = append(vips, c.VIP)
	}
	if r.sink.again(true, vips...); lost > 0 {
		r.restoreServers([]netip.Addr{c.Server}, vips...)
	}
	// An injection does not move an existing template to another server.
	if p.repairs++; p.repairs > 1 && p.templates > 0 && r.sink.next != nil {
		r.sink.next.reroute(c.Server)
	}
	return true
}

// judgeSurplus asks for a scan if the kernel has more than the table, and recently opened connections do not
// explain that. A SYN flood must not cause one scan after the other.
func (r *Relay) judgeSurplus(c *census, p *poolAudit, slack int, cheap bool) {
	if r.now-p.newer.at >= halfOpenFor {
		p.older, p.newer = p.newer, sample{r.now, c.Opened}
	}
	since, known := p.older.opened, p.older.at != 0
	if cheap {
		since, known = p.last, true
	}
	// Without traffic, a surplus is hardly on its way. For a Flush, a cheap scan settles any doubt.
	idle := slack == 0 && c.Opened == p.last && r.now-r.audit.trafficAt > reportTakes // Opened lags by two seconds
	quiet := cheap && (idle || r.audit.hurry)
	if quiet {
		since, slack = c.Opened, 0
	}
	p.last = c.Opened
	if !known || c.Opened < since {
		return
	}
	surplus := max(0, c.Active-c.all[0]-slack-int(c.Opened-since)) + max(0, c.Templates-c.all[1]-slack)
	p.explained = min(p.explained, surplus)
	a := r.find(c.VIP)
	serves := a != nil && a.here || a == nil && (c.Mark == 0 || r.Serves() || r.active.vips != nil)
	switch {
	case surplus <= p.explained+p.explained/4 || !serves || r.t.Len() >= r.t.most:
		p.surplusSince = 0
	case p.surplusSince == 0 && !quiet:
		p.surplusSince = r.now
	case r.scan.running || r.now < r.scan.next: // a Flush would wait for the scan
	case quiet || r.now-p.surplusSince >= surplusFor:
		if p.explained, p.surplusSince = surplus, 0; a != nil {
			a.unread = true
		} else {
			r.rescan()
		}
	}
}
