package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"quorate/agent/internal/localstore"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/internal/pulse"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// loadActive finds what this director ran before it was restarted.
func (s *Server) loadActive() {
	var g cluster.Generation
	n, err := s.self.Gens.ActiveNumber()
	switch {
	case err == nil:
		if g, err = s.self.Gens.Load(n); err != nil {
			g = cluster.Generation{Number: n} // and without a hash, so that it is saved anew
		}
	case !errors.Is(err, generations.ErrNone):
		s.self.Log.Error("cannot determine the active generation on disk", "error", err)
	}
	s.follow(rollout.NewFollower(s.self.Name(), g))
}

// follow begins anew with what is on the disk.
func (s *Server) follow(f *rollout.Follower) {
	s.following.Lock()
	defer s.following.Unlock()
	s.follower = f
	s.publish()
}

// publish tells everybody else here how far the follower is.
func (s *Server) publish() {
	f := s.follower.Status()
	g := api.GenerationStatus{Committed: f.Committed, Saved: f.Saved.Number, Author: f.Saved.Author,
		Time: f.Saved.Time, Failed: f.Failed, Trial: f.Trial}
	if f.Err != nil {
		g.Error = f.Err.Error()
	}
	s.workers.SetGeneration(g.Saved)
	s.mu.Lock()
	was := s.gen
	s.gen = g
	s.mu.Unlock()
	if f.Err != nil && (g.Error != was.Error || g.Failed != was.Failed) {
		s.self.Log.Error("cannot load the active generation; keeping the previous one", "generation", g.Failed,
			"error", f.Err)
	}
}

// rollout hands an event to the follower and does what it wants.
func (s *Server) rollout(ev rollout.Event) {
	for ev != nil {
		s.following.Lock()
		s.follower.Step(time.Since(s.began), ev)
		actions := s.follower.Ready()
		s.publish()
		s.following.Unlock()
		ev = nil
		for _, a := range actions {
			switch a := a.(type) {
			case rollout.CatchUp:
				ev = rollout.CaughtUp{Err: s.catchUp()}
			case rollout.Save:
				ev = rollout.Saved{Err: errors.Join(s.self.Gens.Save(a.Generation),
					s.self.Gens.SetActive(a.Generation.Number))}
			case rollout.Activate:
				s.self.Log.Info("generation saved", "generation", a.Generation.Number, "author",
					a.Generation.Author)
				s.workers.Apply()
				go s.tellMessenger()
			case rollout.Stage:
				s.stage(a.Generation)
			}
		}
	}
}

// catchUp makes this member's copy of the store current.
func (s *Server) catchUp() error {
	st, err := s.store.Get()
	if err != nil {
		return err
	}
	return localstore.Sync(context.Background(), st, cluster.KeyActive, localstore.SyncTimeout)
}

// stage hands a configuration to the vrrp worker, or with no number takes it back. It is a courtesy
// to the other members; without it the push goes on.
func (s *Server) stage(g cluster.Generation) {
	if g.Number > 0 {
		if err := s.self.Gens.Staged().Save(g); err != nil {
			s.self.Log.Warn("cannot stage a generation", "generation", g.Number, "error", err)
			return
		}
	}
	m := supervisor.Message{Kind: supervisor.KindStage, Generation: g.Number}
	if err := s.workers.Send(workers.VRRP, m); err != nil {
		s.self.Log.Warn("cannot send a staged generation to a worker", "worker", workers.VRRP,
			"generation", g.Number, "error", err)
	}
}

// followStore brings every newly active generation to this director's disk and workers. It ends
// with ctx or when the store fails.
func (s *Server) followStore(ctx context.Context, st cluster.Store) error {
	s.following.Lock()
	s.follower.Follow(st)
	s.following.Unlock()
	for {
		_, rev := st.LocalRange(cluster.KeyActive)
		s.cfg.Procs.Busy()
		s.rollout(rollout.Changed{})
		w := st.Watch(cluster.KeyActive, rev+1)
		err := s.wait(ctx, st, w)
		w.Close()
		if err != nil {
			return err
		}
	}
}

// wait returns nil when the active generation may have changed, and an error when the store is of
// no more use.
func (s *Server) wait(ctx context.Context, st cluster.Store, w cluster.Watcher) error {
	const tick = 2 * time.Second
	for {
		tctx, cancel := context.WithTimeout(ctx, pulse.Next(tick))
		_, err := w.Next(tctx)
		cancel()
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil, errors.Is(err, cluster.ErrCompacted):
			return nil
		case !errors.Is(err, context.DeadlineExceeded):
			return fmt.Errorf("follow the store: %w", err)
		}
		if now := st.Status(); now.Removed {
			return localstore.ErrRemoved
		} else if now.Failed != "" {
			return fmt.Errorf("%s: %w", now.Failed, cluster.ErrFailed)
		}
		s.rollout(rollout.Tick{})
		s.workers.Retry()
	}
}
