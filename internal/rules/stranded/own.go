package stranded

import (
	"net/netip"
	"slices"
	"time"
)

// keepList is how long a former owner offers its list after it has learned of its successor. It offers it
// for longer if the successor has not reached all clients.
const keepList = 30 * time.Second

// own is this director's list.
type own struct {
	book     book
	pacers   [sources]pacer
	asked    [sources]Services // by the running scan
	last     [sources]*Listing // spares the work if the next scan has the same result; may be nil
	counters Counters
	counted  bool // since the last look at the pacers
}

// tenure is a VIP's part of the list. It stays after the VIP has left, for the successor.
type tenure struct {
	conns    [sources][]Conn
	excess   [sources]int
	open     int           // see countOpen
	unlisted int           // all that the book lacks
	outdated [sources]bool // a scan is needed at once
	// succeeded says that another director has served the VIP since it left, first at succeededAt.
	succeeded   bool
	succeededAt time.Duration
	closed      bool
}

func (t *tenure) rescan() { t.outdated = [sources]bool{true, true} }

func (t *tenure) lists() bool { return len(t.conns[Sockets])+len(t.conns[Published]) > 0 }

// countOpen leaves out the clients on this host. They stop with it, and its health checks would never end. It
// also leaves out those on the successor, which cannot reach this host.
func (v *vip) countOpen() {
	v.open = v.excess[Sockets] + v.excess[Published]
	for _, conns := range v.conns {
		for _, c := range conns {
			if isRemote(c) && c.Client().Addr() != v.heirHost {
				v.open++
			}
		}
	}
}

// isLocal reports whether this host's connections to a VIP work, so that its list follows them.
func (v *vip) isLocal() bool { return v.held() || v.isFinishing() }

func (m *Machine) readCounters() {
	if slices.ContainsFunc(m.vips, (*vip).isLocal) {
		m.emit(ReadCounters{})
	}
}

func (o *own) count(c Counters) {
	for s := range sources {
		o.pacers[s].count(s, o.counters, c)
	}
	o.counters, o.counted = c, true
}

func (m *Machine) startScans() {
	o := &m.own
	for s := range sources {
		p := &o.pacers[s]
		drains := slices.ContainsFunc(m.vips, (*vip).isFinishing)
		p.news = p.news || drains // a drain waits for the count
		urgent := slices.ContainsFunc(m.vips, func(v *vip) bool { return v.outdated[s] })
		if p.running || !urgent && !(o.counted && p.due(m.now)) {
			continue
		}
		services := Services{}
		for _, v := range m.vips {
			if v.outdated[s] {
				o.last[s] = nil
			}
			if v.isLocal() || v.outdated[s] {
				services[v.Addr], v.outdated[s] = v.VIP, false
			}
		}
		if len(services) > 0 {
			o.asked[s] = services
			p.start(m.now, o.counters)
			m.emit(Scan{s, services, drains && s == Sockets})
		}
	}
	o.counted = false
}

func (m *Machine) scanned(ev Scanned) {
	o, s := &m.own, ev.Source
	asked := o.asked[s]
	o.asked[s] = nil
	o.pacers[s].finish(ev)
	for _, v := range m.vips {
		if s == Sockets && v.isFinishing() {
			v.stall.flow, v.stall.flowAt, v.stall.scannedAt = ev.Flows[v.Addr], o.pacers[s].began, m.now
		}
	}
	if ev.Failed || ev.equals(o.last[s]) {
		return
	}
	o.last[s] = &ev.Listing
	found := map[netip.Addr][]Conn{}
	for _, c := range ev.Conns {
		found[c.VIP()] = append(found[c.VIP()], c)
	}
	for _, v := range m.vips {
		if _, is := asked[v.Addr]; !is {
			continue
		}
		if v.isLocal() {
			v.conns[s], v.excess[s] = found[v.Addr], ev.Excess[v.Addr]
		} else { // a socket that was closed after the VIP had left could not tell its client
			v.conns[s], v.excess[s] = union(found[v.Addr], v.conns[s]), max(v.excess[s], ev.Excess[v.Addr])
		}
		v.countOpen()
	}
	m.bind()
}

func union(a, b []Conn) []Conn {
	has := setOf(a)
	for _, c := range b {
		if !has[c] {
			a = append(a, c)
		}
	}
	return a
}

func setOf(lists ...[]Conn) map[Conn]bool {
	set := map[Conn]bool{}
	for _, list := range lists {
		for _, c := range list {
			set[c] = true
		}
	}
	return set
}

// mayBeRealServer reports whether this host's connections to a VIP may come through another director's LVS. A real
// server has the VIP without being MASTER, and a firewall mark does not say which ports are balanced.
func (m *Machine) mayBeRealServer(v *vip) bool { return m.marks && v.present && !v.standing.isMaster() }

// bind makes the book from the VIPs' lists.
func (m *Machine) bind() {
	b, total := &m.own.book, 0
	*b = book{}
	for _, v := range m.vips {
		v.unlisted = 0
		if m.mayBeRealServer(v) {
			continue
		}
		for s := range sources {
			v.unlisted += v.excess[s]
			for _, c := range v.conns[s] {
				if total < MaxConns && b.add(m.life, c) {
					total++
				} else {
					v.unlisted++
				}
			}
		}
	}
	m.changed = true
}

// scanning reports whether the VIP's list is about to change.
func (m *Machine) scanning(v *vip) bool {
	for s := range sources {
		if _, asked := m.own.asked[s][v.Addr]; asked || v.outdated[s] {
			return true
		}
	}
	return false
}

// yield closes the connections of the VIPs that another director now serves. That the VIP has left is not enough: it
// may return before any other host has had it, and the connections then go on.
func (m *Machine) yield() {
	lost := Services{}
	for _, v := range m.vips {
		if v.standing.isMaster() {
			v.succeeded, v.closed = false, false
			continue
		}
		if !v.lists() || m.scanning(v) || v.staysPrimary(v.role()) || v.isFinishing() {
			continue
		}
		served := m.anyLive(v.Addr, func(r role) bool { return r == serves })
		if served && !v.succeeded {
			v.succeeded, v.succeededAt = true, m.now
		}
		if served && !v.closed && !v.present {
			lost[v.Addr], v.closed = v.VIP, true
		}
		if v.succeeded && m.now-v.succeededAt >= keepList && !m.anyUnreached(v.Addr) {
			v.tenure = tenure{}
			m.bind()
		}
	}
	if len(lost) > 0 {
		m.emit(Close{lost})
	}
}
