package speaker

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"quorate/node/announce"
)

const (
	minRetry, maxRetry = 50 * time.Millisecond, time.Second
	// stableAfter is how long a connection must last to reset the delay between attempts.
	stableAfter = 5 * time.Second
	openTimeout = 10 * time.Second
	// rejectionLasts is the longest time for which BIRD refuses connections after an error, by default.
	rejectionLasts = 5 * time.Minute
)

// errRestart stops a peer without withdrawing its routes, because another one takes its place.
var errRestart = errors.New("the session is restarting because its settings changed")

// identity is what a router recognizes a session by.
type identity struct {
	addr              netip.AddrPort
	source            netip.Addr
	localAS, remoteAS uint32
}

// settings is the part of a plan that cannot change during a session.
type settings struct {
	identity
	routerID              netip.Addr
	password              string
	ttl                   int
	minTTL                int // 0 without ttl_security
	holdTime, restartTime time.Duration
}

func newSettings(p announce.Plan, n announce.Neighbor) settings {
	s := settings{identity: identity{n.Addr, n.Source, p.LocalAS, n.RemoteAS}, routerID: p.RouterID,
		password: string(n.Password), ttl: max(n.Multihop, 1), holdTime: p.HoldTime, restartTime: p.GracefulRestart}
	if n.TTLSecurity {
		s.minTTL = 256 - s.ttl
	}
	if s.internal() || n.TTLSecurity {
		s.ttl = 255
	}
	return s
}

func (s settings) internal() bool { return s.localAS == s.remoteAS }

// peer maintains the session with one neighbor.
type peer struct {
	settings
	plans   chan announce.Plan
	changed chan<- struct{}
	stop    context.CancelCauseFunc
	done    chan struct{}

	// Only run uses these.
	plan      announce.Plan
	restarted bool // no session has been established yet

	mu     sync.Mutex
	status announce.Session
}

func (p *peer) session() announce.Session {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status
}

func (p *peer) update(change func(*announce.Session)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := p.status
	if change(&p.status); p.status.Up != before.Up {
		p.status.Since = time.Now()
	}
	if p.status != before {
		select {
		case p.changed <- struct{}{}:
		default:
		}
	}
}

func (p *peer) run(ctx context.Context) {
	var cause error
	var causeAt time.Time
	for delay := minRetry; ; delay = min(2*delay, maxRetry) {
		began := time.Now()
		err := p.attempt(ctx)
		if ctx.Err() != nil {
			return
		}
		wasUp := p.session().Up
		if wasUp || !followsFrom(err, cause) || time.Since(causeAt) > rejectionLasts {
			cause, causeAt = err, time.Now()
		}
		p.update(func(s *announce.Session) {
			if wasUp {
				s.Flaps++
			}
			s.Up, s.Sent, s.GracefulRestart = false, 0, false
			s.NoIPv4, s.NoIPv6 = false, false
			s.Error, s.Todo = p.explain(cause)
		})
		if time.Since(began) > stableAfter {
			delay = minRetry
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
	}
}

// newestPlan returns the current plan without waiting.
func (p *peer) newestPlan() announce.Plan {
	select {
	case p.plan = <-p.plans:
	default:
	}
	return p.plan
}

// attempt runs one connection and returns why it ended.
func (p *peer) attempt(ctx context.Context) error {
	conn, err := p.dial(ctx, p.newestPlan())
	if err != nil {
		return err
	}
	e := newEngine(p.settings, newWire(conn, p.restarted))
	defer e.close()
	if err = e.establish(ctx, p.newestPlan()); err == nil {
		p.restarted = false
		err = p.serve(ctx, e)
	}
	if errors.Is(context.Cause(ctx), errRestart) && e.graceful() {
		return err
	}
	if ctx.Err() != nil {
		e.withdrawAndCease()
	}
	return err
}

// serve applies plans to an established session.
func (p *peer) serve(ctx context.Context, e *engine) error {
	for {
		if err := e.load(p.newestPlan()); err != nil {
			return err
		}
		p.update(func(s *announce.Session) {
			sent, problem := e.coverage(p.plan)
			s.Up, s.Sent, s.GracefulRestart = true, sent, e.graceful()
			s.NoIPv4, s.NoIPv6 = e.lacks(bgp.RF_IPv4_UC), e.lacks(bgp.RF_IPv6_UC)
			s.Ignored += e.wire.ignored.Swap(0)
			s.Error, s.Todo = p.explain(problem)
		})
		select {
		case p.plan = <-p.plans:
		case <-e.wire.alive.Done():
			return context.Cause(e.wire.alive)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
