package localstore

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/base/pulse"
)

// Timeout is how long a request waits for the store.
const Timeout = 10 * time.Second

// firstOpenWait is how long a request waits for the first attempt to open the store, so that a
// command run right after starting clusterd succeeds.
const firstOpenWait = 5 * time.Second

// Manager keeps the store open and hands it out.
type Manager struct {
	self      *local.Self
	maker     storage.Maker
	wait      time.Duration
	tried     chan struct{} // closed after the first attempt to open the store
	triedOnce sync.Once

	mu        sync.Mutex
	store     storage.Store             // nil while closed
	address   string                    // that the store announces
	failure   string                    // why it is closed; empty while it is being replaced
	stop      context.CancelCauseFunc   // makes Run close the store
	recovery  *recovery                 // for Run to perform once the store is closed
	migration *Migration                // likewise
	removed   *api.Removal              // nil while this director is a member
	lostSeen  map[cluster.Key]time.Time // last connection of each member dropped by a recovery
}

// New returns a Manager whose store is closed. maker and wait have defaults.
func New(self *local.Self, maker storage.Maker, wait time.Duration) (*Manager, error) {
	removed, err := identity.LoadRemoval(self.Dir)
	return &Manager{self: self, maker: storage.Or(maker), wait: cmp.Or(wait, firstOpenWait),
		tried: make(chan struct{}), failure: "it is being opened", removed: removed,
		lostSeen: map[cluster.Key]time.Time{}}, err
}

// Current returns the store, or nil while it is closed.
func (mgr *Manager) Current() storage.Store {
	st, _ := mgr.State()
	return st
}

// State returns the store, which may be nil, and whether this director was removed.
func (mgr *Manager) State() (st storage.Store, removed bool) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.store, mgr.removed != nil
}

// Get returns the store, or an error that says why it is closed.
func (mgr *Manager) Get() (storage.Store, error) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mgr.store == nil {
		mgr.mu.Unlock()
		select {
		case <-mgr.tried:
		case <-time.After(mgr.wait):
		}
		mgr.mu.Lock()
	}
	if mgr.removed != nil {
		return nil, api.Errorf(api.CodeStore, "%s was removed from the cluster",
			mgr.self.Name()).WithHint("%s", api.RemovedTodo(mgr.self.ID().Self()))
	}
	if mgr.store == nil {
		return nil, api.Errorf(api.CodeStore, "the store of %s is not open: %s", mgr.self.Name(),
			cmp.Or(mgr.failure, "it is being opened")).
			WithHint("VRRP and health checks continue with the last configuration; the store reopens " +
				"automatically once the cause is fixed")
	}
	return mgr.store, nil
}

// Explain converts an error for the API. If quorum is missing, it adds how to make changes without it.
func (mgr *Manager) Explain(err error) *api.Error {
	e := *api.AsError(err)
	if st := mgr.Current(); e.Code == api.CodeNoQuorum && (st == nil || !st.Status().HasQuorum) && !e.LocalHint {
		e.LocalHint = true
		e.Hint = strings.TrimPrefix(e.Hint+". Without quorum, you can still change a single director: "+
			"log in to it and add --local (see clusterctl local --help)", ". ")
	}
	return &e
}

// Failed reports whether an error keeps the store closed. Without one, it is closed only for a
// moment, while the director follows a migration.
func (mgr *Manager) Failed() bool {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.failure != "" || mgr.removed != nil
}

// WaitReady waits until a replaced store is open and satisfies ready.
func (mgr *Manager) WaitReady(ctx context.Context, ready func(storage.Store) bool) (storage.Store, error) {
	for {
		mgr.mu.Lock()
		st, why := mgr.store, mgr.failure
		mgr.mu.Unlock()
		if st != nil && ready(st) {
			return st, nil
		}
		if !pulse.Sleep(ctx, 50*time.Millisecond) {
			return nil, api.Errorf(api.CodeTimeout, "the store was replaced, but is not ready yet: %s",
				cmp.Or(why, "it is still starting")).WithHint("clusterctl status")
		}
	}
}

// Reopen makes Run open the store again with the director's current address and key, which the
// store then announces to the other members.
func (mgr *Manager) Reopen() {
	mgr.mu.Lock()
	stop := mgr.stop
	mgr.mu.Unlock()
	if stop != nil {
		stop(errReopen)
	}
}

// Describe fills in the store's part of a status and prepends its conditions. The lock keeps the
// store from being closed meanwhile.
func (mgr *Manager) Describe(ns *api.NodeStatus) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	ns.StoreError, ns.Removed = mgr.failure, mgr.removed
	st := mgr.store
	if st == nil {
		ns.Store = cluster.Status{Self: mgr.self.ID().Self(), Members: mgr.self.Members()}
		return
	}
	ns.Store, ns.Migrations, ns.Recovered = st.Status(), LastMigration(st).Number, LastRecovery(st)
	ns.StoreError = ns.Store.Failed
	ns.Conditions = slices.Concat(mgr.lostConditions(ns.Recovered, ns.Time), ns.Conditions)
	nameRemovedRouters(ns.Conditions, ns.Store.Members, st)
}
