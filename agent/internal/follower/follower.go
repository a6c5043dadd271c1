package follower

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/internal/base/procs"
	"quorate/internal/base/pulse"
	"quorate/node/host/generations"
	"quorate/node/host/supervisor"
)

// Follower drives a rollout.Follower.
type Follower struct {
	self      *local.Self
	store     *localstore.Manager
	workers   *workers.Set
	procs     *procs.Governor
	activated func()
	began     time.Time // origin of the machine's monotonic clock

	stepping sync.Mutex // guards machine, which reads the store
	machine  *rollout.Follower

	mu        sync.Mutex // separate from stepping, so that Status never waits for the store
	status    api.GenerationStatus
	trialEnds time.Time
}

// New returns a Follower without a generation. activated is called in a new goroutine whenever a
// generation has been saved and activated.
func New(self *local.Self, store *localstore.Manager, w *workers.Set, p *procs.Governor,
	activated func()) *Follower {
	return &Follower{self: self, store: store, workers: w, procs: p, activated: activated,
		began: time.Now(), machine: rollout.NewFollower(self.Name(), cluster.Generation{})}
}

// Status reports how far this director has followed the store.
func (f *Follower) Status() api.GenerationStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.status
	if g.Trial != nil {
		g.TrialEnds = f.trialEnds
	}
	return g
}

// SetTrialEnd sets when the provisional generation will be rolled back.
func (f *Follower) SetTrialEnd(at time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.trialEnds = at
}

// Load resumes from the generation that was active before a restart.
func (f *Follower) Load() {
	var g cluster.Generation
	n, err := f.self.Gens.ActiveNumber()
	switch {
	case err == nil:
		if g, err = f.self.Gens.Load(n); err != nil {
			g = cluster.Generation{Number: n} // no hash, so it is saved again
		}
	case !errors.Is(err, generations.ErrNone):
		f.self.Log.Error("cannot determine the active generation on disk", "error", err)
	}
	f.reset(g)
}

// reset restarts the machine from g, which is on disk.
func (f *Follower) reset(g cluster.Generation) {
	f.stepping.Lock()
	defer f.stepping.Unlock()
	f.machine = rollout.NewFollower(f.self.Name(), g)
	f.publish()
}

// publish copies the machine's state to the status and the workers. m.stepping must be held.
func (f *Follower) publish() {
	m := f.machine.Status()
	g := api.GenerationStatus{Committed: m.Committed, Saved: m.Saved.Number, Author: m.Saved.Author,
		Time: m.Saved.Time, Failed: m.Failed, Trial: m.Trial}
	if m.Err != nil {
		g.Error = m.Err.Error()
	}
	f.mu.Lock()
	was := f.status
	f.status = g
	f.mu.Unlock()
	f.workers.SetGeneration(g.Saved) // last, so that no worker is ahead of the status
	if m.Err != nil && (g.Error != was.Error || g.Failed != was.Failed) {
		f.self.Log.Error("cannot load the active generation; keeping the previous one", "generation", g.Failed,
			"error", m.Err)
	}
}

// Step passes an event to the machine and performs its actions.
func (f *Follower) Step(ev rollout.Event) {
	for ev != nil {
		f.stepping.Lock()
		f.machine.Step(time.Since(f.began), ev)
		actions := f.machine.Ready()
		f.publish()
		f.stepping.Unlock()
		ev = nil
		for _, a := range actions {
			switch a := a.(type) {
			case rollout.CatchUp:
				ev = rollout.CaughtUp{Err: f.catchUp()}
			case rollout.Save:
				ev = rollout.Saved{Err: errors.Join(f.self.Gens.Save(a.Generation),
					f.self.Gens.SetActive(a.Generation.Number))}
			case rollout.Activate:
				f.self.Log.Info("generation saved", "generation", a.Generation.Number, "author",
					a.Generation.Author)
				f.workers.Apply()
				go f.activated()
			case rollout.Stage:
				f.stage(a.Generation)
			}
		}
	}
}

// catchUp brings the local replica up to date.
func (f *Follower) catchUp() error {
	st, err := f.store.Get()
	if err != nil {
		return err
	}
	return localstore.Sync(context.Background(), st, cluster.KeyActive, localstore.SyncTimeout)
}

// stage offers a generation to the vrrp worker, or withdraws it if g has no number. Staging only
// helps the other members, so a failure does not stop the push.
func (f *Follower) stage(g cluster.Generation) {
	if g.Number > 0 {
		if err := f.self.Gens.Staged().Save(g); err != nil {
			f.self.Log.Warn("cannot stage a generation", "generation", g.Number, "error", err)
			return
		}
	}
	m := supervisor.Message{Kind: supervisor.KindStage, Generation: g.Number}
	if err := f.workers.Send(workers.VRRP, m); err != nil {
		f.self.Log.Warn("cannot prepare the vrrp worker for the new configuration", "worker", workers.VRRP,
			"generation", g.Number, "error", err)
	}
}

// Run follows the active generation until ctx ends or the store fails.
func (f *Follower) Run(ctx context.Context, st cluster.Store) error {
	f.stepping.Lock()
	f.machine.Follow(st)
	f.stepping.Unlock()
	for {
		_, rev := st.LocalRange(cluster.KeyActive)
		f.procs.Busy()
		f.Step(rollout.Changed{})
		w := st.Watch(cluster.KeyActive, rev+1)
		err := f.wait(ctx, st, w)
		w.Close()
		if err != nil {
			return err
		}
	}
}

// wait returns nil when the active generation may have changed, and an error when the store must be
// closed.
func (f *Follower) wait(ctx context.Context, st cluster.Store, w cluster.Watcher) error {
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
			return fmt.Errorf("cannot watch the store for changes: %w", err)
		}
		if now := st.Status(); now.Removed {
			return localstore.ErrRemoved
		} else if now.Failed != "" {
			return fmt.Errorf("%s: %w", now.Failed, cluster.ErrFailed)
		}
		f.Step(rollout.Tick{})
		f.workers.Retry()
	}
}

// Release makes the workers run an empty configuration.
func (f *Follower) Release() error {
	const id, main = "removed", "removed.conf"
	if err := f.self.Gens.SaveLocalConfig(nil); err != nil {
		return err
	}
	if g, err := f.self.Gens.Active(); err == nil && g.ID == id {
		return nil
	}
	n := f.Status().Saved + 1
	g := cluster.Generation{Number: n, ID: id, Author: "clusterd", Time: f.self.Now().UTC(),
		Message: "removed from the cluster", Main: main,
		Files: map[string]string{main: "# This director was removed from its cluster.\n"}}
	g.Hash = g.ComputeHash()
	if err := errors.Join(f.self.Gens.Save(g), f.self.Gens.SetActive(n)); err != nil {
		return err
	}
	f.reset(g)
	f.workers.Apply()
	return nil
}
