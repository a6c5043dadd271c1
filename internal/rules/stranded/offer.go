package stranded

import "slices"

// offerAll begins to release the clients of VIPs that this host has won: those of the other directors, and those whose
// connections it has closed itself.
func (m *Machine) offerAll(won []*vip) {
	r := &m.release
	for c, state := range r.clients { // an earlier move's results say nothing about this one
		if state.tally == nil && slices.Contains(won, m.byAddr[c.VIP()]) {
			delete(r.clients, c)
		}
	}
	for _, c := range m.copies {
		m.offerCopy(c)
		for _, v := range won {
			e := c.entry(v.Addr)
			if e == nil {
				continue
			}
			if e.handled = !m.spares(c, v); e.Excess > 0 {
				r.tallyOf(v.Instance, false).OverLimit += e.Excess
			}
		}
	}
	for _, v := range won {
		m.offer(&listCopy{}, v.lost)
		v.lost, v.unreached = nil, false
	}
}

func (m *Machine) offerCopy(c *listCopy) {
	for _, conns := range c.book.pages {
		m.offer(c, conns)
	}
}

// offer begins to release those of another director's connections whose VIP this host serves.
func (m *Machine) offer(of *listCopy, conns []Conn) {
	r := &m.release
	for _, c := range conns {
		v := m.byAddr[c.VIP()]
		if v == nil || !v.unrivalled || m.spares(of, v) {
			continue
		}
		if !v.serves(c.port) || !isRemote(c) || r.clients[c] != nil {
			continue
		}
		t := r.tallyOf(v.Instance, false)
		if len(r.clients) == maxTracked {
			t.OverLimit++
			continue
		}
		if r.clients == nil {
			r.clients = map[Conn]*client{}
		}
		r.clients[c] = &client{Conn: c, tally: t, due: m.now}
		r.queues[0] = append(r.queues[0], turn{r.clients[c], m.now})
		t.open++
	}
}

// isRemote reports whether another host can reach the client. One with the VIP as its address ran on the former
// owner, which closes both ends.
func isRemote(c Conn) bool {
	a := c.Client().Addr()
	return a != c.VIP() && (a.IsGlobalUnicast() || a.Is4() && a.IsLinkLocalUnicast())
}
