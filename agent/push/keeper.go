package push

import (
	"context"
	"errors"
	"time"

	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/rollout"
	"quorate/internal/base/pulse"
)

// keeper ends trials of which nothing more is heard.
type keeper struct {
	*Director
	st             cluster.Store
	k              *rollout.Keeper
	started, began time.Time // the same instant, by the wall clock and by one that never jumps
	ends           func(time.Time)
}

// KeepTrials does so while this member leads, until ctx ends. ends hears when the trial is over if
// nothing more comes.
func (d *Director) KeepTrials(ctx context.Context, st cluster.Store, ends func(time.Time)) {
	k := keeper{Director: d, st: st, started: d.Fleet.Now(), began: time.Now(), ends: ends}
	k.k = rollout.NewKeeper(d.Fleet.Self().Name, k.started, st)
	for ctx.Err() == nil {
		_, rev := st.LocalRange(cluster.KeyActive)
		k.k.Step(time.Since(k.began), rollout.Changed{}, false)
		w := st.Watch(cluster.KeyActive, rev+1)
		k.keep(ctx, w)
		w.Close()
	}
}

// keep returns when the trial may be another one.
func (k *keeper) keep(ctx context.Context, w cluster.Watcher) {
	for {
		at, on := k.k.Deadline()
		k.ends(k.started.Add(at))
		wait, cancel := ctx, context.CancelFunc(func() {})
		if on {
			wait, cancel = context.WithTimeout(ctx, max(at-time.Since(k.began), 0))
		}
		_, err := w.Next(wait)
		cancel()
		if !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			if err != nil && ctx.Err() == nil { // the store has failed, and is about to be closed
				pulse.Sleep(ctx, time.Second)
			}
			return
		}
		now := k.st.Status()
		k.k.Step(time.Since(k.began), rollout.Tick{}, now.Leader == now.Self.ID)
		for _, a := range k.k.Ready() {
			switch a := a.(type) {
			case rollout.Commit:
				tctx, cancel := context.WithTimeout(ctx, commitBudget)
				if _, err := k.st.Txn(tctx, a.Txn); err != nil {
					k.Log.Warn("cannot confirm or roll back the pending push; retrying", "error", err)
				}
				cancel()
			case rollout.GoingBack:
				k.Log.Warn("rolling back a provisional generation", "now", a.Generation.Number, "why",
					a.Generation.Message)
			}
		}
	}
}

// Confirm has the generation stay that waits for it.
func Confirm(ctx context.Context, st cluster.Store, q api.ConfirmRequest) (is api.ConfirmRequest, err error) {
	ctx, cancel := context.WithTimeout(ctx, commitBudget)
	defer cancel()
	kv, err := st.Get(ctx, cluster.KeyActive)
	if err != nil && !errors.Is(err, cluster.ErrNotFound) {
		return is, err
	}
	on, err := cluster.DecodeActive(kv.Value)
	switch {
	case err != nil:
		return is, err
	case on.Trial == nil || !on.Trial.Confirm:
		return is, api.Errorf(api.CodeNotFound, "no push is waiting for confirmation: generation %d is active",
			on.Number).
			WithHint("to see whether the push was rolled back, run clusterctl history")
	case q.Generation != 0 && q.Generation != on.Number:
		return is, api.Errorf(api.CodeConflict, "cannot confirm generation %[2]d: the one waiting for "+
			"confirmation is generation %[1]d", on.Number,
			q.Generation).
			WithHint("nothing was changed")
	}
	res, err := st.Txn(ctx, cluster.TurnTxn(kv, on.Pointer, nil))
	if err == nil && !res.Succeeded {
		err = api.Errorf(api.CodeConflict,
			"another change was committed first").WithHint("clusterctl status shows what is active")
	}
	return api.ConfirmRequest{Generation: on.Number}, err
}
