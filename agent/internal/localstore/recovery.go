package localstore

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/local"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
	"quorate/vrrp"
)

// recovery is a request to Run.
type recovery struct {
	kept string
	err  error
	done chan struct{}
}

// Recover replaces the store with that of a single-member cluster, and returns where the old one is
// kept.
func (mgr *Manager) Recover() (kept string, err error) {
	a := &recovery{done: make(chan struct{})}
	mgr.mu.Lock()
	stop, busy := mgr.stop, mgr.recovery != nil
	if !busy {
		mgr.recovery = a
	}
	mgr.mu.Unlock()
	if busy {
		return "", api.Errorf(api.CodeConflict, "another recovery of this director is in progress")
	}
	stop(errRecover)
	if !mgr.awaitRecovery(a) {
		return "", api.Errorf(api.CodeTimeout,
			"recovery timed out while closing the store; the store is unchanged").
			WithHint("to see whether the store is available, run clusterctl status")
	}
	if a.err != nil {
		return "", api.Errorf(api.CodeStore, "recovery failed and left the store unchanged: %v", a.err)
	}
	return a.kept, nil
}

// awaitRecovery waits until Run has performed a. It withdraws a if the store hangs, or was closed
// for another reason.
func (mgr *Manager) awaitRecovery(a *recovery) bool {
	select {
	case <-a.done:
		return true
	case <-time.After(Timeout):
	}
	mgr.mu.Lock()
	waits := mgr.recovery == a
	if waits {
		mgr.recovery = nil
	}
	mgr.mu.Unlock()
	if !waits { // Run has already started on it
		<-a.done
	}
	return !waits
}

// replaceStore performs a pending recovery while the store is closed.
func (mgr *Manager) replaceStore() {
	mgr.mu.Lock()
	a := mgr.recovery
	mgr.recovery = nil
	mgr.mu.Unlock()
	if a != nil {
		a.kept, a.err = mgr.maker.Recover(local.RaftDir(mgr.self.Dir), mgr.self.ID().Self())
		close(a.done)
	}
}

// LastRecovery returns the record of the last recovery, or nil. st may be nil.
func LastRecovery(st storage.Store) *api.Recovery {
	if st == nil {
		return nil
	}
	r := &api.Recovery{}
	if kv, ok := cluster.LocalKey(st, identity.KeyRecovered); !ok || json.Unmarshal(kv.Value, r) != nil {
		return nil
	}
	return r
}

// NoteReplenished updates the record of the last recovery if the cluster has two voting directors again. It is called
// before a removal, which may end that. Only the leader may write the record.
func NoteReplenished(ctx context.Context, st storage.Store) error {
	directors := slices.DeleteFunc(slices.Clone(st.Status().Members),
		func(m cluster.Member) bool { return m.Witness || m.Learner })
	r := LastRecovery(st)
	if r == nil || r.Replenished || len(directors) < 2 {
		return nil
	}
	r.Replenished = true
	op := cluster.Op{Key: identity.KeyRecovered, Value: cluster.JSON(r)}
	_, err := st.Txn(ctx, cluster.Txn{Then: []cluster.Op{op}})
	return err
}

// lostAliveFor is how long a member dropped by a recovery counts as running after it has connected.
// It connects every few seconds.
const lostAliveFor = time.Minute

// NoteLost reports whether k belongs to a member dropped by a recovery, and records that it has
// connected.
func (mgr *Manager) NoteLost(k cluster.Key) bool {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	r := LastRecovery(mgr.store)
	m, ok := r.LostMember(k)
	if !ok {
		return false
	}
	if mgr.self.Now().Sub(mgr.lostSeen[k]) > lostAliveFor {
		mgr.self.Log.Warn("a former member is trying to connect: "+r.Says(m), "next", mgr.rejoinHint(r, m))
	}
	mgr.lostSeen[k] = mgr.self.Now()
	return true
}

// IsLostAt reports whether a was the address of a dropped member and belongs to no current one. A
// connection from there without the old key may be a new director joining.
func (mgr *Manager) IsLostAt(a netip.Addr) bool {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	r := LastRecovery(mgr.store)
	if r == nil {
		return false
	}
	return slices.ContainsFunc(r.Lost, hasHost(a)) && !slices.ContainsFunc(mgr.self.Members(), hasHost(a))
}

func hasHost(a netip.Addr) func(cluster.Member) bool {
	return func(m cluster.Member) bool { return a.IsValid() && api.HostOf(m) == a }
}

// LostMessage returns the explanation for a dropped member that connects with k, or "" for other
// keys.
func (mgr *Manager) LostMessage(k cluster.Key) string {
	if said, name := mgr.Dropped(k); said != "" {
		return said + fleet.JoinsAs + name
	}
	return ""
}

// Dropped returns the two parts of LostMessage: what happened, and the name that is free for that member.
func (mgr *Manager) Dropped(k cluster.Key) (said, joinAs string) {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	r := LastRecovery(mgr.store)
	if m, ok := r.LostMember(k); ok {
		return r.Says(m), r.NameFor(m, mgr.self.HasMember)
	}
	return "", ""
}

func (mgr *Manager) rejoinHint(r *api.Recovery, m cluster.Member) string {
	return api.JoinAnew(m, r.By, r.NameFor(m, mgr.self.HasMember))
}

// lostConditions reports dropped members that are still running, unless their hosts have joined
// again. mgr.mu must be held.
func (mgr *Manager) lostConditions(r *api.Recovery, now time.Time) (list []node.Condition) {
	if r == nil {
		return nil
	}
	for _, m := range r.Lost {
		if now.Sub(mgr.lostSeen[m.Key]) < lostAliveFor && !slices.ContainsFunc(mgr.self.Members(), hasHost(api.HostOf(m))) {
			list = append(list, node.Condition{Kind: node.EventClusterGivenUp, Case: vrrp.Case(m.Name),
				Text: "a former member is still running clusterd: " + r.Says(m),
				Todo: mgr.rejoinHint(r, m)})
		}
	}
	return list
}
