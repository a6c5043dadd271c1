package storeadmin

import (
	"context"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/etcdstore"
)

// New etcd credentials reach all directors as a migration. A director whose own credentials no longer work first
// needs access to its present store, to write or read that migration. It gets it from the administrator
// (regainAccess), or from a director that has migrated (borrowCredentials).

// borrowInterval limits the attempts of borrowCredentials, each of which logs in to etcd.
const borrowInterval = 5 * time.Second

// regainAccess reopens the store with the credentials of to, and returns it once it is current.
func (s *Service) regainAccess(ctx context.Context, old *etcdstore.Store, to storage.EtcdAccess) (storage.Store, error) {
	// Whatever could refuse the migration is tested first, so that a refusal changes nothing.
	to.Prefix += s.Self.ID().Cluster.Name + "-"
	if err := s.checkEtcd(ctx, &to, storage.EtcdOf(old)); err != nil {
		return nil, err
	}
	if err := old.SetCredentials(ctx, &to); err != nil {
		return nil, api.Errorf(api.CodeNoQuorum, "%v", err).WithHint("nothing was changed. If the etcd that has " +
			"this cluster's data is permanently lost, first run: clusterctl migrate --to raft --etcd-lost")
	}
	s.Self.Log.Warn("this director has new etcd credentials")
	s.Store.Reopen()
	// A store that has ended is about to be replaced by the migration that this director has missed.
	return s.Store.WaitReady(ctx, func(st storage.Store) bool {
		if st == storage.Store(old) || localstore.Sync(ctx, st, identity.KeyCluster, localstore.SyncTimeout) != nil {
			return false
		}
		_, ended := cluster.LocalKey(st, rules.KeyNext)
		return !ended
	})
}

// borrowCredentials takes the certificate and password of a member that has migrated further, so older credentials
// never replace newer ones. It keeps the endpoints and the CA: that member may have been removed meanwhile, and must
// not be able to lead this director to an etcd of its own.
func (s *Service) borrowCredentials(ctx context.Context, st storage.Store, from cluster.Member) {
	own, ok := st.(*etcdstore.Store)
	if !ok || time.Since(s.borrowed) < borrowInterval {
		return
	}
	s.borrowed = time.Now()
	reply, err := s.fetchStore(ctx, from)
	if err != nil || reply.Etcd == nil {
		return
	}
	mine, theirs := storage.EtcdOf(st), reply.Etcd
	theirs.Endpoints, theirs.CA = mine.Endpoints, mine.CA
	if theirs.EtcdID != mine.EtcdID || sameCredentials(mine, theirs) {
		return
	}
	if err := own.SetCredentials(ctx, theirs); err != nil {
		s.Self.Log.Debug("cannot use another director's etcd credentials", "member", from.Name, "error", err)
		return
	}
	s.Self.Log.Warn("this director has fetched new etcd credentials", "member", from.Name)
	s.Store.Reopen()
}

func sameCredentials(a, b *storage.EtcdAccess) bool {
	return a.CA == b.CA && a.Cert == b.Cert && a.User == b.User && a.Password == b.Password
}
