package localstore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"quorate/agent/internal/local"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/cluster"
	"quorate/cluster/etcdstore"
	"quorate/cluster/raftstore"
	"quorate/internal/base/pulse"
)

// MigrateTimeout allows for reading and writing the whole store on every director.
const MigrateTimeout = time.Minute

// linger is how long a store that has ended keeps answering, because other members may not know yet
// that its end is committed.
const linger = time.Second

// LastMigration returns the migration that created the store; its Number is 0 if there was none.
func LastMigration(st cluster.Store) (m rules.Migration) {
	kv, _ := cluster.LocalKey(st, rules.KeyHere)
	_ = json.Unmarshal(kv.Value, &m) // the key may be missing
	return m
}

// Migration is a change of store that this director must follow.
type Migration struct {
	rules.Migration
	Content []byte // of the old store; nil if the other members provide it

	previous *storage.EtcdAccess // that of the old store, if it was read from an etcd
}

// followMigration waits for the key that ends the store.
func (mgr *Manager) followMigration(ctx context.Context, st storage.Store, stop context.CancelCauseFunc) {
	for ctx.Err() == nil {
		_, rev := st.LocalRange(rules.KeyNext)
		kv, ended := cluster.LocalKey(st, rules.KeyNext)
		var m Migration
		state, ok := st.(interface{ Content() []byte })
		if ended && ok && json.Unmarshal(kv.Value, &m.Migration) == nil {
			if !pulse.Sleep(ctx, linger) {
				return
			}
			m.Content, m.previous = state.Content(), storage.EtcdOf(st)
			mgr.mu.Lock()
			mgr.migration = &m
			mgr.mu.Unlock()
			stop(rules.ErrMigrated)
			return
		}
		w := st.Watch(rules.KeyNext, rev+1)
		_, err := w.Next(ctx)
		w.Close()
		if err != nil && !errors.Is(err, cluster.ErrCompacted) {
			return
		}
	}
}

// Migrate makes Run close the store and open the one that m describes.
func (mgr *Manager) Migrate(m Migration) {
	mgr.mu.Lock()
	mgr.migration = &m
	stop := mgr.stop
	mgr.mu.Unlock()
	stop(rules.ErrMigrated)
}

// nextStore creates the store of the pending migration. After an error Run reopens the old store,
// which triggers the migration again.
func (mgr *Manager) nextStore(ctx context.Context) error {
	mgr.mu.Lock()
	m := mgr.migration
	mgr.migration = nil
	mgr.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, MigrateTimeout)
	defer cancel()
	self, dir, roster := mgr.self.ID().Self(), local.RaftDir(mgr.self.Dir), mgr.self.Trust.Roster()
	err := m.create(ctx, dir, self, roster)
	if err == nil {
		mgr.self.Log.Info(fmt.Sprintf("this director has switched to the new cluster store (migration %d)", m.Number),
			"etcd", m.Etcd != nil, "number", m.Number)
	}
	return err
}

// usableEtcd returns the access to the new store. A director that was down for long may read a migration whose
// credentials have been replaced again since. It then keeps those with which it has read the migration.
func (m *Migration) usableEtcd(ctx context.Context) *storage.EtcdAccess {
	if m.previous == nil || m.previous.EtcdID != m.Etcd.EtcdID {
		return m.Etcd
	}
	works := func(a storage.EtcdAccess) bool { return a.Prepare(ctx) == nil }
	kept := m.Etcd.WithCredentials(m.previous)
	// The second test of m.Etcd tells rejected credentials from an outage that has just ended.
	if works(*m.Etcd) || !works(*kept) || works(*m.Etcd) {
		return m.Etcd
	}
	return kept
}

// create replaces the store in dir. A crash leaves either the old or the new store: etcd takes
// effect once its local copy exists, and raft once that copy is gone.
func (m *Migration) create(ctx context.Context, dir string, self cluster.Member, roster cluster.Roster) error {
	keys, whole := cluster.NewKeyspace(cluster.HistoryLimit{}, nil), m.Content != nil
	if whole {
		if err := keys.Restore(m.Content); err != nil {
			return err
		}
	}
	if here, _ := keys.Get(rules.KeyHere); string(here.Value) != string(cluster.JSON(m.Migration)) { // otherwise the content comes from the new store
		keys.Machine.Apply(cluster.Txn{Then: []cluster.Op{{Key: rules.KeyNext},
			{Key: rules.KeyHere, Value: cluster.JSON(m.Migration)}}})
	}
	switch {
	case m.Etcd != nil && whole:
		if err := etcdstore.Create(ctx, dir, self, m.usableEtcd(ctx), roster, keys); err != nil {
			return err
		}
	case m.Etcd != nil:
		if err := etcdstore.Join(dir, self, *m.Etcd); err != nil {
			return err
		}
	default:
		if err := raftstore.Discard(dir); err != nil { // left by an interrupted attempt
			return err
		}
		if err := raftstore.Found(dir, self, m.Group, roster.Members, keys, whole); err != nil {
			return err
		}
		left, err := etcdstore.Leave(dir)
		if err == nil {
			err = os.Remove(left) // the new store has all of it
		}
		return err
	}
	return raftstore.Discard(dir)
}
