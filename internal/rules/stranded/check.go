package stranded

import "time"

// checkEvery keeps a long release from scanning without a pause.
const checkEvery = 100 * time.Millisecond

// check finds out whether this host has the connections of the clients that have answered. A client may have
// connected again from the same port. So a reset is safe only if a complete scan, begun after the answer, has
// not found it.
type check struct {
	waiting, running []question
	scans            [sources]int // that decide the running ones
	nextAt           time.Duration
}

// question is void once its client has answered with another number.
type question struct {
	*client
	expects uint32
}

func (k *check) add(c *client) {
	c.stage, c.contest = answered, nil
	k.waiting = append(k.waiting, question{c, c.last.Expects})
}

// checkTime returns when the next check begins. Its clients would wait behind the first tickles, so it does
// too.
func (r *release) checkTime() time.Duration {
	if k := &r.check; len(k.waiting) > 0 && len(k.running) == 0 && len(r.queues[newQueue]) == 0 {
		return k.nextAt
	}
	return never
}

func (m *Machine) advanceCheck() {
	k, sockets, published := &m.release.check, &m.own.pacers[Sockets], &m.own.pacers[Published]
	scanned := sockets.finished >= k.scans[Sockets] && published.finished >= k.scans[Published]
	if len(k.running) > 0 && scanned {
		m.finishCheck(!m.marks && sockets.complete && published.complete)
	}
	if m.now < m.release.checkTime() {
		return
	}
	k.running, k.waiting, k.nextAt = k.waiting, nil, m.now+checkEvery
	k.scans = [sources]int{sockets.started + 1, published.started + 1}
	for _, v := range m.vips {
		if v.held() {
			v.rescan()
		}
	}
}

// finishCheck gives the clients their next stage. certain says that the scans have shown every connection
// that this host serves.
func (m *Machine) finishCheck(certain bool) {
	var lists [][]Conn
	for _, v := range m.vips {
		lists = append(lists, v.conns[:]...)
	}
	r, here := &m.release, setOf(lists...)
	for _, q := range r.check.running {
		switch void := q.tally == nil || q.stage != answered || q.last.Expects != q.expects; {
		case void:
		case here[q.Conn]:
			q.stage, q.contest = contested, &contest{}
			r.enqueue(checkedQueue, m.now, q.client)
		case certain:
			q.stage = unserved
			r.enqueue(checkedQueue, m.now, q.client)
		}
	}
	r.check.running = nil
}
