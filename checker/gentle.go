package checker

import (
	"cmp"
	"slices"
	"time"
)

// What a pool does so that failures of checks do not become worse than the failures of servers: a
// server that fails again and again waits before it is back, one that is back gets its clients
// little by little, and of a pool that fails as a whole a part stays.

// calm is how many times Damping a server has to be well until its failures are forgotten, and the
// longest that it waits.
const calm = 10

// left notes a failure.
func (p *Pool) left(now time.Duration, m *member) {
	if p.cfg.Damping > 0 {
		if m.flaps > 0 && now-m.failed > calm*p.cfg.Damping {
			m.flaps = 0
		}
		m.flaps++
	}
	m.failed, m.fell, m.held, m.rising, m.untried = now, !m.untried, 0, false, false
}

// returned: the first return is at once. Each further one within ten times Damping waits for
// Damping, then twice as long, and so on.
func (p *Pool) returned(now time.Duration, m *member) {
	if m.flaps > 1 && p.live(true) > m.weight { // somebody else is there
		m.held = now + min(p.cfg.Damping<<min(m.flaps-2, calm), calm*p.cfg.Damping)
		return
	}
	p.rise(now, m)
}

// rise begins a slow start, unless nobody else is there.
func (p *Pool) rise(now time.Duration, m *member) {
	m.held, m.back = 0, now
	m.rising = p.cfg.SlowStart > 0 && p.live(true) > m.weight
}

// settle ends what has lasted long enough.
func (p *Pool) settle(now time.Duration) {
	alone := p.live(true) == 0 // then whoever is well is wanted at once
	for k := range p.servers {
		m := &p.servers[k]
		if m.held > 0 && (alone || now >= m.held) {
			p.rise(now, m)
			p.actions = append(p.actions, ServerReturned{k})
		}
		if m.rising && now >= m.back+p.cfg.SlowStart {
			m.rising = false
		}
	}
}

// risenSteps is how often the weight of a server changes during its slow start.
const risenSteps = 10

// risen is the weight of a server during its slow start, at least 1.
func (p *Pool) risen(now time.Duration, m member) int {
	if !m.rising || m.weight == 0 {
		return m.weight
	}
	step := int((now - m.back) * risenSteps / p.cfg.SlowStart)
	return max(1, m.weight*(step+1)/(risenSteps+1))
}

// Deadline is the next instant at which a Tick is wanted, and the lines may be others.
func (p *Pool) Deadline(now time.Duration) (at time.Duration, ok bool) {
	for _, m := range p.servers {
		next := m.held
		if m.rising {
			step := p.cfg.SlowStart / risenSteps
			next = m.back + ((now-m.back)/step+1)*step
		}
		if next > 0 && (!ok || next < at) {
			at, ok = next, true
		}
	}
	return at, ok
}

// keep decides which failed servers keep their clients: with a panic threshold of 50 at least half
// of all servers do, those that failed last. When most of them fail at once the checks, their
// network or the load are more likely to be at fault than every server.
func (p *Pool) keep() {
	if p.cfg.PanicThreshold == 0 && p.kept == 0 {
		return
	}
	var down []int
	in := 0
	for k := range p.servers {
		m, s := &p.servers[k], p.cfg.Servers[k]
		m.kept = false
		switch {
		case s.Backup || s.Order.Mode != Ready || m.untried:
		case m.up:
			in++
		case m.fell: // one that was never up is not known to be any good
			down = append(down, k)
		}
	}
	slices.SortStableFunc(down, func(a, b int) int {
		return cmp.Compare(p.servers[b].failed, p.servers[a].failed)
	})
	want := (len(down) + in) * p.cfg.PanicThreshold
	if p.cfg.Sorry && !p.held {
		want = 0 // the sorry server answers for all of them
	}
	kept := min(len(down), max(0, (want+99)/100-in))
	for _, k := range down[:kept] {
		p.servers[k].kept = true
	}
	if kept != p.kept {
		p.kept = kept
		p.actions = append(p.actions, Panicked{Kept: kept})
	}
}
