package localstore

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/base/durable"
	"quorate/internal/base/pulse"
)

// Bounds of the pause between attempts to open the store.
const (
	retryMin = time.Second
	retryMax = 30 * time.Second
)

// ErrRemoved ends Hooks.Follow when the store reports this director's removal.
var ErrRemoved = errors.New("this director was removed from the cluster")

var errReopen = errors.New("this director's address, key or etcd credentials have changed")

var errRecover = errors.New("the cluster store is unavailable while clusterctl recover is running")

// Hooks connect the store to the rest of the cluster worker.
type Hooks struct {
	// Dial, Authorize and Roster are those of storage.Config.
	Dial      func(ctx context.Context, id uint64, address string) (net.Conn, error)
	Authorize func(c net.Conn, claimed cluster.Member) (address string, err error)
	Roster    func(raftstore.Roster)
	// Follow runs while the store is open. When it returns, the store is closed.
	Follow func(context.Context, cluster.Store) error
	// Tasks run beside Follow, and must return when their context ends.
	Tasks []func(context.Context, cluster.Store)
	// Release gives up all VIPs and services after a removal. It is retried until it succeeds.
	Release func() error
}

// Run keeps the store open until ctx ends or this director is removed.
func (mgr *Manager) Run(ctx context.Context, h Hooks) {
	pause := retryMin
	for ctx.Err() == nil {
		if mgr.self.IsClone() {
			mgr.fail(ErrClone)
			pulse.Sleep(ctx, pulse.Next(retryMin))
			continue
		}
		opened := mgr.self.Now()
		err := ErrRemoved
		if mgr.removed == nil { // only Run writes it
			err = mgr.openAndFollow(ctx, h)
		}
		if errors.Is(err, errRecover) {
			mgr.replaceStore()
			continue
		}
		if errors.Is(err, errReopen) {
			mgr.self.Trust.Reopen()
			continue
		}
		if errors.Is(err, rules.ErrMigrated) {
			if err = mgr.nextStore(ctx); err == nil {
				continue
			}
		}
		if ctx.Err() != nil {
			return
		}
		if errors.Is(err, ErrRemoved) {
			mgr.fail(err)
			mgr.leave(ctx, h.Release)
			return
		}
		mgr.self.Trust.Reopen()
		if mgr.self.Now().Sub(opened) > retryMax {
			pause = retryMin
		}
		mgr.self.Log.Error("the store is not open; VRRP and health checks continue; retrying", "error", err, "in", pause)
		mgr.fail(err)
		pulse.Sleep(ctx, pause)
		pause = min(2*pause, retryMax)
	}
}

func (mgr *Manager) fail(err error) {
	mgr.mu.Lock()
	mgr.failure = err.Error()
	mgr.mu.Unlock()
	mgr.triedOnce.Do(func() { close(mgr.tried) })
}

// Attach makes st the current store until detach is called. stop is called to have it closed.
func (mgr *Manager) Attach(st storage.Store, stop context.CancelCauseFunc) (detach func()) {
	mgr.mu.Lock()
	mgr.store, mgr.failure, mgr.stop = st, "", stop
	mgr.mu.Unlock()
	mgr.triedOnce.Do(func() { close(mgr.tried) })
	return func() {
		mgr.mu.Lock()
		defer mgr.mu.Unlock()
		mgr.store = nil
	}
}

// openAndFollow opens the store, runs the hooks, and returns why the store was closed.
func (mgr *Manager) openAndFollow(ctx context.Context, h Hooks) error {
	id := mgr.self.ID()
	self := id.Self()
	self.Address = mgr.announced()
	mgr.mu.Lock()
	mgr.address = self.Address
	mgr.mu.Unlock()
	st, err := mgr.maker.Open(storage.Config{Dir: local.RaftDir(mgr.self.Dir), Self: self,
		Key: id.Key, Former: id.Former, Seeds: mgr.self.Members(),
		Dial: h.Dial, Authorize: h.Authorize, Roster: h.Roster,
		Rules:  rules.Judge{Now: mgr.self.Now, Cache: mgr.self.Gens.Cache},
		Logger: mgr.self.Log.With("part", "store")})
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	detach := mgr.Attach(st, stop)
	defer func() {
		detach()
		if err := st.Close(); err != nil {
			mgr.self.Log.Warn("cannot close the store", "error", err)
		}
	}()
	taskCtx, endTasks := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	for _, task := range h.Tasks {
		tasks.Go(func() { task(taskCtx, st) })
	}
	tasks.Go(func() { mgr.followMigration(taskCtx, st, stop) })
	err = h.Follow(ctx, st)
	endTasks()
	tasks.Wait()
	switch {
	case st.Status().Removed:
		return ErrRemoved
	case errors.Is(context.Cause(ctx), errRecover), errors.Is(context.Cause(ctx), errReopen),
		errors.Is(context.Cause(ctx), rules.ErrMigrated):
		return context.Cause(ctx)
	}
	return err
}

// leave records the removal and releases the VIPs and services, also for later starts. A removed
// director misses configuration changes, so keeping the old configuration would make it a second
// owner.
//
// Only the store can declare a removal, and only with proof (cluster.ProvesRemoval, or the change
// in its log). A lost quorum or a broken disk never leads here.
func (mgr *Manager) leave(ctx context.Context, release func() error) {
	mgr.mu.Lock()
	if mgr.removed == nil {
		mgr.removed = &api.Removal{Time: mgr.self.Now().UTC().Truncate(time.Second)}
	}
	r := mgr.removed
	mgr.mu.Unlock()
	mgr.self.Log.Error("this director was removed from the cluster: releasing its VIPs and services", "next",
		api.RemovedTodo(mgr.self.ID().Self()))
	for ctx.Err() == nil {
		err := durable.ReplaceFile(filepath.Join(mgr.self.Dir, identity.RemovalName),
			append(cluster.JSON(r), '\n'))
		if err == nil {
			err = release()
		}
		if err == nil {
			break
		}
		mgr.self.Log.Error("cannot release all VIPs and services; retrying", "error", err, "remedy",
			"systemctl stop clusterd also releases them")
		pulse.Sleep(ctx, retryMin)
	}
}
