package stranded

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

const (
	// silentAfter is how long a notice counts as the director's present word.
	silentAfter = 2*beat + 100*time.Millisecond
	// forgetAfter is how long another director must have served a VIP until a silent one's list of it is dropped.
	// That is longer than a release takes until its clients linger.
	forgetAfter = time.Minute
	// maxCopies is more than a cluster has directors. Each restart of one leaves a copy for a while.
	maxCopies = 32
)

// listCopy is what one life of another director has published. A silent director's copy stays for as long as nobody
// serves the VIP, because an operator may promote a database hours after a power loss.
type listCopy struct {
	member string
	life   uint64
	heard  time.Duration
	// steadySince is when it was first heard after its last silence.
	steadySince time.Duration
	paths       []*testedPath
	relayed     bool // only another director has heard this life
	entries     []entry
	book        book
	missing     [pageCount]bool
	next        uint8 // the page to ask for first, so that busy ones cannot starve the rest
}

func (c *listCopy) live(now time.Duration) bool { return now-c.heard < silentAfter }

// entry returns the part about a VIP, or nil.
func (c *listCopy) entry(a netip.Addr) *entry {
	for k := range c.entries {
		if c.entries[k].VIP == a {
			return &c.entries[k]
		}
	}
	return nil
}

// anyLive reports whether a director that is not silent has a certain role for a VIP.
func (m *Machine) anyLive(a netip.Addr, is func(role) bool) bool {
	return slices.ContainsFunc(m.copies, func(c *listCopy) bool {
		e := c.entry(a)
		return e != nil && c.live(m.now) && is(e.Role)
	})
}

// anyUnreached reports whether a successor has failed to reach some of a VIP's former clients, and no other
// one has served the VIP for long enough since. The VIP may return to this host, which must then release
// them.
func (m *Machine) anyUnreached(a netip.Addr) bool { return m.now < m.byAddr[a].keepUntil }

func (m *Machine) noteUnreached(v *vip) {
	var isServed, isUnreached bool
	for c, e := range m.entriesOf(v) {
		if c.live(m.now) {
			isServed, isUnreached = isServed || e.Role == serves, isUnreached || e.Unreached
		}
	}
	switch {
	case v.unrivalled:
		v.keepUntil = 0
	case isUnreached || !isServed && m.now < v.keepUntil:
		v.keepUntil = m.now + keepList
	}
}

func (m *Machine) copyOf(member string, life uint64) *listCopy {
	for _, c := range m.copies {
		if c.member == member && c.life == life {
			return c
		}
	}
	return nil
}

func (m *Machine) hearNotice(ev Heard) {
	n, valid := decodeNotice(ev.Data)
	if !valid {
		return
	}
	c := m.copyOf(ev.Member, n.Life)
	if c == nil {
		if len(m.copies) == maxCopies {
			m.dropOldestCopy()
		}
		c = &listCopy{member: ev.Member, life: n.Life}
		m.copies = append(m.copies, c)
	}
	if c.entries == nil || !c.live(m.now) {
		c.steadySince = m.now
	}
	c.take(n, m.now)
	c.relayed = false
	m.sendTests(c)
	m.askForPages(c)
	m.relayTo(c)
}

// take replaces the copy's notice.
func (c *listCopy) take(n notice, heard time.Duration) {
	for k := range n.VIPs {
		if was := c.entry(n.VIPs[k].VIP); was != nil {
			n.VIPs[k].offered, n.VIPs[k].spared = was.offered, was.spared
		}
		if keeps := time.Duration(n.VIPs[k].Keeps); keeps > 0 {
			n.VIPs[k].keepsUntil = heard + keeps*time.Second
		}
	}
	c.heard, c.entries = heard, n.VIPs
	for p := range pageCount {
		if n.sum(p) == 0 {
			c.book.setPage(c.life, uint8(p), nil)
		}
		c.missing[p] = n.sum(p) != c.book.sums[p]
	}
}

func (m *Machine) dropOldestCopy() {
	oldest := 0
	for k, c := range m.copies {
		if c.heard < m.copies[oldest].heard {
			oldest = k
		}
	}
	m.copies = slices.Delete(m.copies, oldest, oldest+1)
}

// askForPages is not repeated after a loss, because the next notice has the same effect.
func (m *Machine) askForPages(c *listCopy) {
	var wanted []uint8
	for k := range pageCount {
		if p := c.next + uint8(k); c.missing[p] {
			wanted = append(wanted, p)
		}
	}
	if len(wanted) > 0 {
		m.emit(Publish{topicFor(topicWant, c.life), encodeWant(m.life, wanted)})
	}
}

// hearPages also takes the pages that another director has asked for.
func (m *Machine) hearPages(ev Heard) {
	life, pages, valid := decodePages(ev.Data)
	c := cmp.Or(m.copyOf(ev.Member, life), m.relayedCopy(life))
	if !valid || c == nil {
		return
	}
	if c.relayed { // several directors may answer
		pages = slices.DeleteFunc(pages, func(p page) bool { return !c.missing[p.number] })
		if len(pages) == 0 {
			return
		}
	}
	m.judgeOwnership() // the director may have fallen silent since the last step
	for k := range c.entries {
		c.entries[k].awaited = false
	}
	progress := false
	for _, p := range pages {
		progress = progress || c.missing[p.number]
		c.book.setPage(c.life, p.number, p.conns)
		c.missing[p.number], c.next = false, p.number+1
		m.offer(c, p.conns)
	}
	if progress && ev.Topic == topicFor(topicPages, m.life) {
		m.askForPages(c)
	}
}

// noteNeeds records which lists of a VIP are still needed.
func (m *Machine) noteNeeds(v *vip) {
	served := v.unrivalled || m.anyLive(v.Addr, func(r role) bool { return r == serves })
	if !served || v.isAlone(m.now) {
		v.lastUnserved = m.now
	}
	finished := len(m.release.tallies) == 0 && len(v.awaited) == 0 && !v.unreached
	if v.unrivalled && finished {
		v.owed = nil
	}
	// While clients are tried, the copy is needed to notice that its director has returned.
	isTrying := len(m.release.rounds.turns) > 0 && v.unreached || v.awaits(m.now)
	for c, e := range m.entriesOf(v) {
		if !v.unrivalled || c.live(m.now) {
			continue
		}
		if isTrying || m.verdictOn(c, e, v) == spare {
			e.neededAt = m.now
		} else if finished {
			e.handled = true
		}
	}
}

// forgetSilent drops what silent directors have said about VIPs that no longer need it.
func (m *Machine) forgetSilent() {
	for _, v := range m.vips {
		m.pruneAwaited(v)
		m.noteUnreached(v)
		m.noteNeeds(v)
	}
	m.copies = slices.DeleteFunc(m.copies, func(c *listCopy) bool {
		if c.live(m.now) {
			return false
		}
		before := len(c.entries)
		c.entries = slices.DeleteFunc(c.entries, func(e entry) bool {
			v := m.byAddr[e.VIP]
			if v == nil || !e.Lists && !e.Role.hasVIP() {
				return true
			}
			return m.now-max(v.lastUnserved, c.heard, e.neededAt) > forgetAfter
		})
		if len(c.entries) < before {
			c.dropUnlisted()
		}
		return len(c.entries) == 0
	})
}

// dropUnlisted removes the connections of the VIPs that have no entry.
func (c *listCopy) dropUnlisted() {
	for p, conns := range c.book.pages {
		c.book.setPage(c.life, uint8(p), slices.DeleteFunc(conns, func(o Conn) bool { return c.entry(o.VIP()) == nil }))
	}
}
