package checker

import (
	"fmt"
	"strings"
	"time"
)

// PoolConfig is one virtual service. What keepalived has means what it means there.
type PoolConfig struct {
	Quorum       int  // the live weight that the service needs, at least 1
	Hysteresis   int  // below Quorum
	Sorry        bool // there is a sorry server, which answers while the quorum is lost
	SorryInhibit bool // it stays in the table with weight 0 while it is not wanted
	Servers      []ServerConfig
	// HadQuorum starts the pool as one that has had its quorum, which the hysteresis may then keep.
	HadQuorum bool

	// Of ours; 0: off.
	PanicThreshold int           // percent of the servers that keep their clients even when their checks fail
	SlowStart      time.Duration // the weight of a server that comes back rises for so long
	// how long a server that fails again and again has to be well before it is back
	Damping time.Duration
}

// ServerConfig is one real server of a Pool.
type ServerConfig struct {
	Weight  int
	Inhibit bool      // inhibit_on_failure: stays in the table with weight 0 while it is down
	Backup  bool      // gets clients only while the others are below the quorum
	Checks  []Opinion // what each of its checks says now; without a check it is always up
	Order   Order
	// Untried is for a new server that counts as up, but gets no clients until Passed. It is ignored if the
	// service has no quorum without it, unless the service had none before and keeps all its servers.
	Untried bool
}

// Opinion is what a check says of its real server.
type Opinion struct {
	Up     bool
	Weight Weight
}

// Order is what an operator wants of a real server, whatever its checks say.
type Order struct {
	Mode   Mode
	Weight Weight // Sets: instead of every other
}

// Mode is whether a real server may get clients.
type Mode uint8

// Modes of an Order.
const (
	Ready Mode = iota
	Drain      // no new clients; those it has stay
	Maint      // out of the table
)

// PoolEvent is an input of Pool.Step: Configure, Finding, Passed, Ordered or Tick.
type PoolEvent interface{ poolEvent() }

// Configure begins, or changes the configuration. The quorum stays as it was if the new servers
// allow it, and so does what is known of a server whose place in the list before was Was.
type Configure struct {
	PoolConfig
	Was []int // for each server; -1: it is new; nil: all are
}

// Finding is what a check says from now on.
type Finding struct {
	Server, Check int // places in PoolConfig.Servers and ServerConfig.Checks
	Opinion
}

// Passed says that all checks of an untried server have passed.
type Passed struct{ Server int }

// Ordered is what an operator says of a server from now on.
type Ordered struct {
	Server int
	Order
}

func (Configure) poolEvent() {}
func (Finding) poolEvent()   {}
func (Passed) poolEvent()    {}
func (Ordered) poolEvent()   {}
func (Tick) poolEvent()      {}

// PoolAction is an output of Pool.Ready: ServerChanged, ServerReturned, QuorumChanged or Panicked.
type PoolAction interface{ poolAction() }

// ServerChanged says that a real server goes up or down.
type ServerChanged struct {
	Server int
	Up     bool
	Held   bool // it gets no clients by then, because of Damping
}

// ServerReturned says that a real server gets clients again, after a ServerChanged that was Held.
type ServerReturned struct{ Server int }

// QuorumChanged says that the service has gained or lost its quorum, because the live weight is
// Live now. It comes behind the ServerChanged that tipped it, as keepalived 2.2.7 was measured to
// tell it.
type QuorumChanged struct {
	Held               bool
	Live, Quorum, Hyst int
}

// Panicked says that failed servers keep their clients from now on, or with 0 that none does any
// more.
type Panicked struct{ Kept int }

func (ServerChanged) poolAction()  {}
func (ServerReturned) poolAction() {}
func (QuorumChanged) poolAction()  {}
func (Panicked) poolAction()       {}

// String gives the sum in the form in which operators know it.
func (q QuorumChanged) String() string {
	if q.Held {
		return fmt.Sprintf("Gained quorum %d+%d=%d <= %d", q.Quorum, q.Hyst, q.Quorum+q.Hyst, q.Live)
	}
	return fmt.Sprintf("Lost quorum %d-%d=%d > %d", q.Quorum, q.Hyst, q.Quorum-q.Hyst, q.Live)
}

// Line is what the IPVS table should have of a server.
type Line struct {
	In     bool
	Weight int
}

// Pool decides which real servers of one virtual service get clients. It is a machine like Check;
// its lines may change with every Step.
type Pool struct {
	cfg     PoolConfig
	servers []member
	begun   bool
	held    bool // the quorum
	primary bool // without the backup servers
	kept    int  // failed servers that keep their clients
	actions []PoolAction
}

// member is one server of the pool.
type member struct {
	up      bool          // no check of it is down
	weight  int           // what the configuration, the checks and the operator make of it
	failed  time.Duration // when it went down last
	back    time.Duration // when it came back; its weight rises from then on
	held    time.Duration // it is back then: it has failed again and again
	flaps   int
	untried bool // see ServerConfig.Untried
	rising  bool
	fell    bool // it has been up before
	kept    bool // it is down and keeps its clients
}

// NewPool returns a pool without servers, which waits for its Configure.
func NewPool() *Pool { return &Pool{} }

// Step takes one event.
func (p *Pool) Step(now time.Duration, ev PoolEvent) {
	switch ev := ev.(type) {
	case Configure:
		p.configure(ev)
	case Finding:
		if ev.Server >= len(p.servers) || ev.Check >= len(p.cfg.Servers[ev.Server].Checks) {
			return
		}
		p.cfg.Servers[ev.Server].Checks[ev.Check] = ev.Opinion
		p.judge(now, ev.Server)
	case Passed:
		p.servers[ev.Server].untried = false
	case Ordered:
		if ev.Server >= len(p.servers) {
			return
		}
		p.cfg.Servers[ev.Server].Order = ev.Order
		p.judge(now, ev.Server)
	case Tick:
	}
	p.settle(now)
	p.count()
	p.keep()
}

func (p *Pool) configure(ev Configure) {
	old := p.servers
	p.cfg = ev.PoolConfig
	p.servers = make([]member, len(p.cfg.Servers))
	total, kept := 0, 0
	for k, s := range p.cfg.Servers {
		if k < len(ev.Was) && ev.Was[k] >= 0 && ev.Was[k] < len(old) {
			p.servers[k] = old[ev.Was[k]]
			kept++
		}
		p.servers[k].up, p.servers[k].weight = s.judge()
		p.servers[k].untried = p.servers[k].up && (p.servers[k].untried || s.Untried)
		total += s.Weight
	}
	// More than all servers together have can never be reached (keepalived lowers it as well).
	p.cfg.Quorum = max(1, min(p.cfg.Quorum, total))
	p.cfg.Hysteresis = max(0, min(p.cfg.Hysteresis, p.cfg.Quorum-1))
	replaces := p.held || kept < len(old)
	if replaces && !p.enough(p.held, p.live(!p.primary), true) {
		for k := range p.servers {
			p.servers[k].untried = false
		}
	}
	if !p.begun {
		p.begun = true
		need := p.cfg.Quorum
		if p.cfg.HadQuorum {
			need -= p.cfg.Hysteresis
		}
		p.primary = p.live(false) >= need
		p.held = p.primary || p.live(true) >= need
	}
}

// judge: a server is up when none of its checks is down. Several checks that set or add to the
// weight add up to what each of them changes (keepalived 2.2.7).
func (s ServerConfig) judge() (up bool, weight int) {
	up, weight = true, s.Weight
	for _, o := range s.Checks {
		up = up && o.Up
		weight += o.Weight.change(s.Weight)
	}
	if s.Order.Weight.Sets {
		weight = s.Order.Weight.N
	}
	return up, max(0, weight)
}

func (p *Pool) judge(now time.Duration, k int) {
	m := &p.servers[k]
	was := m.up
	m.up, m.weight = p.cfg.Servers[k].judge()
	if m.up == was {
		return
	}
	held := m.held > 0
	if m.up {
		p.returned(now, m)
		held = m.held > 0
	} else {
		p.left(now, m)
	}
	p.actions = append(p.actions, ServerChanged{Server: k, Up: m.up, Held: held})
}

func (m member) serves() bool { return m.up && m.held == 0 && !m.untried }

// live is the weight of the servers that may get clients and are up.
func (p *Pool) live(backups bool) (sum int) {
	for k, m := range p.servers {
		if s := p.cfg.Servers[k]; m.serves() && s.Order.Mode == Ready && (backups || !s.Backup) {
			sum += m.weight
		}
	}
	return sum
}

// count gains or loses the quorum, first without the backup servers and then with them.
func (p *Pool) count() {
	p.primary = p.enough(p.primary, p.live(false), false)
	live := p.live(!p.primary)
	held := p.primary || p.enough(p.held, live, true)
	if held == p.held {
		return
	}
	p.held = held
	p.actions = append(p.actions, QuorumChanged{Held: held, Live: live, Quorum: p.cfg.Quorum,
		Hyst: p.cfg.Hysteresis})
}

// enough: the quorum is lost below quorum-hysteresis and gained from quorum+hysteresis on
// (keepalived 2.2.7, measured), or with every server up: then there is nothing to wait for, even if
// all of them together weigh less than that. keepalived stays on the sorry server for ever.
func (p *Pool) enough(was bool, live int, backups bool) bool {
	if was {
		return live > 0 && live >= p.cfg.Quorum-p.cfg.Hysteresis
	}
	if live >= p.cfg.Quorum+p.cfg.Hysteresis {
		return true
	}
	for k, m := range p.servers {
		if (!m.up || m.untried) && (backups || !p.cfg.Servers[k].Backup) {
			return false
		}
	}
	return live >= p.cfg.Quorum
}

// Ready returns what has changed, in order, and forgets it.
func (p *Pool) Ready() []PoolAction {
	a := p.actions
	p.actions = nil
	return a
}

// Up reports whether no check of the server is down.
func (p *Pool) Up(server int) bool { return p.servers[server].up }

// Untried reports whether the server waits for Passed.
func (p *Pool) Untried(server int) bool { return p.servers[server].untried }

// Held reports whether the service has its quorum.
func (p *Pool) Held() bool { return p.held }

// Kept is how many failed servers keep their clients.
func (p *Pool) Kept() int { return p.kept }

// Line is what the table should have of a real server at now. Without its quorum, and with a sorry
// server, the pool gives clients to none.
func (p *Pool) Line(now time.Duration, server int) Line {
	m, s := p.servers[server], p.cfg.Servers[server]
	switch {
	case s.Order.Mode == Maint:
		return Line{}
	case s.Order.Mode == Drain && m.up:
		return Line{In: true}
	case p.cfg.Sorry && !p.held, s.Backup && p.primary, !m.up && !m.kept, m.held > 0, m.untried:
		return Line{In: s.Inhibit}
	}
	return Line{In: true, Weight: p.risen(now, m)}
}

// SorryLine is what the table should have of the sorry server.
func (p *Pool) SorryLine() Line {
	if p.cfg.Sorry && !p.held {
		return Line{In: true, Weight: 1}
	}
	return Line{In: p.cfg.Sorry && p.cfg.SorryInhibit}
}

// String returns the state, for example "quorum held, live 4: 0=up/2 1=down 2=up/2".
func (p *Pool) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "quorum %s, live %d:", map[bool]string{true: "held", false: "lost"}[p.held],
		p.live(!p.primary))
	for k, m := range p.servers {
		if m.up {
			fmt.Fprintf(&b, " %d=up/%d", k, m.weight)
		} else {
			fmt.Fprintf(&b, " %d=down", k)
		}
	}
	return b.String()
}
