package speaker

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"quorate/node/announce"
	"quorate/node/host/supervisor"
)

type worker struct {
	plan    announce.Plan
	peers   []*peer // in the order of plan.Neighbors
	running sync.WaitGroup
	changed chan struct{} // a peer's status has changed
}

// Run follows the checker worker's plans until ctx ends or a plan has no neighbors. It withdraws all routes
// before it returns.
func Run(ctx context.Context, checker *supervisor.Conn, life *supervisor.Lifeline) error {
	if e, ok := supervisor.PredecessorDied("bgp"); ok {
		_ = checker.Send(supervisor.Message{Kind: supervisor.KindEntry, Entry: &e})
	}
	w := &worker{changed: make(chan struct{}, 1)}
	defer w.running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	plans, failed := make(chan announce.Plan, 1), make(chan error, 1)
	w.running.Go(func() { failed <- receive(ctx, checker, plans) })

	second, orphaned := time.Tick(time.Second), time.NewTimer(announce.OrphanedAfter)
	for {
		select {
		case err := <-failed:
			if errors.Is(err, context.Canceled) {
				return nil
			}
			return fmt.Errorf("cannot read messages from the checker worker: %w", err)
		case plan := <-plans:
			if len(plan.Neighbors) == 0 {
				return nil
			}
			orphaned.Reset(announce.OrphanedAfter)
			if before := w.peers; !slices.Equal(before, w.follow(ctx, plan)) {
				w.report(checker)
			}
		case <-orphaned.C:
			w.follow(ctx, orphan(w.plan))
		case <-w.changed:
			w.report(checker)
		case <-second:
			life.Beat()
			w.report(checker)
		}
	}
}

// receive passes on plans until it fails.
func receive(ctx context.Context, checker *supervisor.Conn, plans chan announce.Plan) error {
	if plan := newestQueued(ctx, checker); plan != nil {
		replace(plans, *plan)
	}
	for {
		m, err := checker.Recv(ctx)
		if err != nil {
			return err
		}
		if m.Kind == supervisor.KindPlan && m.Plan != nil {
			replace(plans, *m.Plan)
		}
	}
}

// newestQueued empties the queue. One timeout does not prove that it is empty, because a busy host may not
// have run this process in the meantime.
func newestQueued(ctx context.Context, checker *supervisor.Conn) (plan *announce.Plan) {
	for timeouts := 0; timeouts < 3; timeouts++ {
		brief, cancel := context.WithTimeout(ctx, time.Millisecond)
		m, err := checker.Recv(brief)
		cancel()
		if err == nil {
			timeouts = -1
		}
		if m.Kind == supervisor.KindPlan && m.Plan != nil {
			plan = m.Plan
		}
	}
	return plan
}

// replace puts a plan into a channel of capacity 1 that has no other sender.
func replace(plans chan announce.Plan, plan announce.Plan) {
	select {
	case <-plans:
	default:
	}
	plans <- plan
}

func orphan(plan announce.Plan) announce.Plan {
	plan.Routes = slices.Clone(plan.Routes)
	for i, r := range plan.Routes {
		plan.Routes[i] = r.Orphaned()
	}
	return plan
}

// follow starts, updates, replaces and stops peers. It returns the new list.
func (w *worker) follow(ctx context.Context, plan announce.Plan) []*peer {
	left := slices.Clone(w.peers)
	w.plan, w.peers = plan, nil
	for _, n := range plan.Neighbors {
		var p *peer
		if i := slices.IndexFunc(left, func(p *peer) bool { return p.addr.Addr() == n.Addr.Addr() }); i >= 0 {
			p = left[i]
			left = slices.Delete(left, i, i+1)
		}
		if s := newSettings(plan, n); p == nil || p.settings != s {
			p = w.start(ctx, s, p)
		}
		replace(p.plans, plan)
		w.peers = append(w.peers, p)
	}
	for _, p := range left {
		p.stop(nil)
	}
	return w.peers
}

// start starts a peer in place of old, which may be nil.
func (w *worker) start(ctx context.Context, s settings, old *peer) *peer {
	p := &peer{settings: s, plan: w.plan, plans: make(chan announce.Plan, 1), changed: w.changed,
		done: make(chan struct{}), restarted: true,
		status: announce.Session{Neighbor: s.addr.Addr(), RemoteAS: s.remoteAS, Since: time.Now()}}
	ctx, p.stop = context.WithCancelCause(ctx)
	if old != nil {
		p.status.Flaps = old.session().Flaps
		if old.identity == s.identity {
			old.stop(errRestart)
		} else {
			old.stop(nil)
		}
	}
	w.running.Go(func() {
		defer close(p.done)
		if old != nil {
			<-old.done
		}
		p.run(ctx)
	})
	return p
}

// report sends the sessions. A lost report is repeated within a second.
func (w *worker) report(checker *supervisor.Conn) {
	var status announce.Status
	for _, p := range w.peers {
		status.Sessions = append(status.Sessions, p.session())
	}
	for i, s := range status.Sessions {
		// With one session for each family, neither lacks anything.
		if s.Carries(s.Neighbor) && slices.ContainsFunc(status.Sessions, func(o announce.Session) bool {
			return o.Neighbor.Is4() != s.Neighbor.Is4() && o.Carries(o.Neighbor)
		}) {
			status.Sessions[i].Error, status.Sessions[i].Todo = "", ""
		}
	}
	_ = checker.Send(supervisor.Message{Kind: supervisor.KindSessions, PID: os.Getpid(), BGP: &status})
}
