package stranded

import (
	"iter"
	"slices"
)

// beginTenure prepares the release for VIPs that this host has won. It offers the clients whose connections
// it has closed itself.
func (m *Machine) beginTenure(won []*vip) {
	r := &m.release
	for c, state := range r.clients { // an earlier move's results say nothing about this one
		if !slices.Contains(won, m.byAddr[c.VIP()]) {
			continue
		}
		if state.tally != nil && state.silent == lingers {
			state.end()
		}
		if state.tally == nil {
			delete(r.clients, c)
		}
	}
	for _, v := range won {
		for c, e := range m.entriesOf(v) {
			if m.isFinisher(c, e, v) { // its list may still lack a connection that an older list has too
				r.burstAt = max(r.burstAt, m.now+listSettles)
			}
			if e.Excess > 0 {
				r.tallyOf(v.Instance, false).OverLimit += e.Excess
			}
		}
		for _, c := range v.lost {
			if v.mayRelease(c) {
				m.admit(c, v, false)
			}
		}
		v.owed, v.lost, v.unreached = union(v.lost, v.owed), nil, false
	}
}

// passOnOwed lists the connections again that this host has closed but not released, once the VIP has left.
// Its next owner, which may be this host, then releases them.
func (m *Machine) passOnOwed(v *vip) {
	if len(v.owed) > 0 && !v.standing.isMaster() {
		v.conns[Sockets], v.lost, v.owed = union(slices.Clone(v.owed), v.conns[Sockets]), v.owed, nil
		m.bind()
	}
}

// offerHeard begins to release the clients of each copy whose verdict has become releaseAll.
func (m *Machine) offerHeard() {
	for _, c := range m.copies {
		isNew := false
		for k := range c.entries {
			e := &c.entries[k]
			v, was := m.byAddr[e.VIP], e.offered
			e.offered = v != nil && e.Lists && m.verdictOn(c, e, v) == releaseAll
			if e.offered && !was {
				isNew = true
				m.dropAwaited(v)
			}
			m.spareHeard(c, e, v)
		}
		for p := 0; isNew && p < pageCount; p++ {
			m.offer(c, c.book.pages[p])
		}
	}
}

// spareHeard stops the release of the clients of a primary or of a finishing director when it is heard again.
func (m *Machine) spareHeard(c *listCopy, e *entry, v *vip) {
	if v == nil {
		return
	}
	word, heard := m.lastWord(c, v)
	was := e.spared
	if e.spared = heard && m.keepsClients(v, word); e.spared && !was {
		m.withdraw(c, v)
	}
}

// offer begins to release those of some connections of a copy whose verdict is releaseAll.
func (m *Machine) offer(of *listCopy, conns []Conn) {
	for _, c := range conns {
		e, v := of.entry(c.VIP()), m.byAddr[c.VIP()]
		if e != nil && e.offered && v.mayRelease(c) {
			m.admit(c, v, false)
		}
	}
}

// admit hands a client over to the release. late says that a report has counted it as unanswered.
func (m *Machine) admit(c Conn, v *vip, late bool) {
	r := &m.release
	if r.clients[c] != nil {
		return
	}
	t := r.tallyOf(v.Instance, late)
	if len(r.clients) == maxTracked {
		t.OverLimit++
		return
	}
	if r.clients == nil {
		r.clients = map[Conn]*client{}
	}
	r.clients[c] = &client{Conn: c, tally: t, due: m.now}
	r.queues[0] = append(r.queues[0], turn{r.clients[c], m.now})
	t.open++
}

// withdraw takes the clients of a copy out of the release, unless they have answered.
func (m *Machine) withdraw(of *listCopy, v *vip) {
	r := &m.release
	for c := range of.clientsOf(v) {
		if state := r.clients[c]; state != nil && state.tally != nil && state.answers == 0 {
			state.end()
			delete(r.clients, c)
		}
	}
}

// clientsOf yields the connections to a VIP that a successor can release.
func (c *listCopy) clientsOf(v *vip) iter.Seq[Conn] {
	return func(yield func(Conn) bool) {
		for _, conns := range &c.book.pages {
			for _, conn := range conns {
				if conn.VIP() == v.Addr && v.mayRelease(conn) && !yield(conn) {
					return
				}
			}
		}
	}
}

func (v *vip) mayRelease(c Conn) bool { return v.serves(c.port) && isRemote(c) }

// isRemote reports whether another host can reach the client. One with the VIP as its address ran on the
// former owner, which closes both ends.
func isRemote(c Conn) bool {
	a := c.Client().Addr()
	return a != c.VIP() && (a.IsGlobalUnicast() || a.Is4() && a.IsLinkLocalUnicast())
}
