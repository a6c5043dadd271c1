package storeadmin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/peers"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/etcdstore"
	"quorate/cluster/raftstore"
	"quorate/internal/base/pulse"
)

// Service serves the requests that concern the whole store.
type Service struct {
	Self    *local.Self
	Store   *localstore.Manager
	Auth    *auth.Authenticator
	Peers   *peers.Set
	Fleet   *fleet.Members
	Version string // of this program

	borrowed time.Time // the last attempt of borrowCredentials; only the membership loop uses it
}

// MigrateRequest is the body of POST /api/v1/store.
type MigrateRequest struct {
	Etcd *storage.EtcdAccess `json:"etcd,omitempty"` // nil selects the built-in raft store
	Try  bool                `json:"try,omitempty"`  // only test whether this director can use that etcd
	// Lost means that etcd is permanently gone. The request must be sent to each director.
	Lost bool `json:"lost,omitempty"`
}

// StoreAnswer tells another director which store this one uses.
type StoreAnswer struct {
	rules.Migration
	Content []byte `json:"content,omitempty"` // only while that store is still unchanged; see withoutEtcd
}

// MigrateResult lists the directors that use the new store.
type MigrateResult struct {
	Prefix string   `json:"prefix,omitempty"` // of the cluster's keys in the etcd
	Was    string   `json:"was,omitempty"`    // the prefix in the previous etcd
	Done   []string `json:"done"`
	Behind []string `json:"behind"` // they switch when they are reachable again
}

// HandleMigrate moves the cluster to another store.
func (s *Service) HandleMigrate(r *http.Request, req MigrateRequest) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), localstore.MigrateTimeout)
	defer cancel()
	if req.Try {
		if req.Etcd == nil {
			return nil, api.Errorf(api.CodeUsage, "no etcd was specified")
		}
		return MigrateResult{}, req.Etcd.Prepare(ctx)
	}
	st, err := s.Store.Get()
	if err != nil && !s.Store.Failed() { // the same command on another director may have started that
		st, err = s.Store.WaitReady(ctx, func(storage.Store) bool { return true })
	}
	if err != nil {
		return nil, err
	}
	if req.Lost {
		return s.withoutEtcd(ctx, st)
	}
	was := storage.EtcdOf(st)
	if was == nil && req.Etcd == nil {
		return nil, api.Errorf(api.CodeUsage, "the cluster already uses the built-in raft store")
	}
	if err := rules.Understood(st, 2, "migrating to another store"); err != nil {
		return nil, err
	}
	if own, ok := st.(*etcdstore.Store); ok && req.Etcd != nil &&
		localstore.Sync(ctx, st, identity.KeyCluster, localstore.SyncTimeout) != nil {
		if st, err = s.regainAccess(ctx, own, *req.Etcd); err != nil {
			return nil, err
		}
		was = storage.EtcdOf(st)
	}
	next := rules.Migration{Number: localstore.LastMigration(st).Number + 1, Etcd: req.Etcd}
	if next.Group, err = identity.NewMemberID(); err != nil {
		return nil, err
	}
	res := MigrateResult{}
	if was != nil {
		res.Was = was.Prefix
	}
	if next.Etcd != nil {
		info, err := localstore.ClusterInfo(ctx, st)
		if err != nil {
			return nil, err
		}
		next.Etcd.Prefix += fmt.Sprintf("%s-%s-%d/", info.Name, info.ID, next.Number)
		res.Prefix = next.Etcd.Prefix
		if err := s.checkEtcd(ctx, next.Etcd, was); err != nil {
			return nil, err
		}
	} else if err := s.checkMajority(ctx); err != nil {
		return nil, err
	}
	done, err := st.Txn(ctx, cluster.CompareAndSwap(rules.KeyNext, 0, next))
	if err != nil {
		return nil, err
	}
	if !done.Succeeded {
		return nil, api.Errorf(api.CodeConflict, "the cluster is currently migrating to another store")
	}
	s.Self.Log.Warn("the cluster is migrating to another store", "etcd", next.Etcd != nil, "by", s.Auth.Author(r, ""))
	res.Done, res.Behind = s.awaitMigration(ctx, next.Number)
	if !slices.Contains(res.Done, s.Self.Name()) {
		return nil, api.Errorf(api.CodeTimeout,
			"the cluster is migrating to another store, but is still waiting for %s to switch",
			strings.Join(res.Behind, ", ")).
			WithHint("clusterctl status shows what is missing; clusterd retries automatically, and VRRP " +
				"and health checks continue")
	}
	return res, nil
}

// lockedOutWait is how long a migration waits for a director that cannot use the previous etcd.
const lockedOutWait = 3 * borrowInterval

// awaitMigration waits until every reachable director uses the store of that migration.
func (s *Service) awaitMigration(ctx context.Context, number int) (done, behind []string) {
	for began := time.Now(); ; {
		done, behind = []string{}, []string{}
		silent := 0
		for _, rep := range s.Fleet.Reports(ctx) {
			if rep.Status != nil && rep.Status.Migrations >= number && rep.Status.Store.HasQuorum {
				done = append(done, rep.Member.Name)
				continue
			}
			lockedOut := rep.Status != nil && rep.Status.Store.Etcd != nil && !rep.Status.Store.HasQuorum &&
				time.Since(began) > lockedOutWait
			if behind = append(behind, rep.Member.Name); rep.Status == nil || lockedOut {
				silent++
			}
		}
		if len(behind) == silent && len(done) > 0 || !pulse.Sleep(ctx, 100*time.Millisecond) {
			return done, behind
		}
	}
}

// checkMajority refuses a migration to raft if too few directors are reachable for quorum.
func (s *Service) checkMajority(ctx context.Context) error {
	all := s.Fleet.Reports(ctx)
	here := len(all)
	for _, r := range all {
		if r.Status == nil {
			here--
		}
	}
	if here > len(all)/2 {
		return nil
	}
	return api.Errorf(api.CodeNoQuorum,
		"only %d of %d directors answer; migrating to the built-in store needs a majority",
		here, len(all)).WithHint("nothing was changed; to see which directors do not answer, run clusterctl status")
}

// checkEtcd makes every reachable director test the etcd before anything depends on it. If the
// cluster stays in the etcd of was, directors that cannot use it now are not asked: they have nothing to lose, and
// cannot authorize the request.
func (s *Service) checkEtcd(ctx context.Context, a, was *storage.EtcdAccess) error {
	if err := a.Prepare(ctx); err != nil {
		return api.Errorf(api.CodeUsage, "%v", err).WithHint("nothing was changed")
	}
	for _, rep := range s.Fleet.Reports(ctx) {
		if rep.Status == nil || rep.Member.ID == s.Self.ID().ID {
			continue
		}
		sameEtcd := was != nil && was.EtcdID == a.EtcdID
		if sameEtcd && !rep.Status.Store.HasQuorum {
			continue
		}
		err := s.Fleet.Client(rep.Member).Call(ctx, http.MethodPost, "/api/v1/store",
			MigrateRequest{Etcd: a, Try: true}, &MigrateResult{})
		if err != nil && !(sameEtcd && api.AsError(err).Code == api.CodeNoQuorum) {
			return api.Errorf(api.CodeUsage, "%s: %v", rep.Member.Name,
				err).WithHint("nothing was changed; allow that director to connect to etcd")
		}
	}
	return nil
}

// withoutEtcd builds a raft store from the directors' local copies after etcd is permanently lost.
// The operator runs it on each director. The first one must have the newest copy and creates the
// store. The others fetch its content, so that all start from the same data.
func (s *Service) withoutEtcd(ctx context.Context, st storage.Store) (any, error) {
	own, ok := st.(*etcdstore.Store)
	now, here := st.Status(), localstore.LastMigration(st).Number
	switch {
	case !ok:
		return nil, api.Errorf(api.CodeUsage, "the cluster already uses the built-in raft store")
	case now.HasQuorum:
		return nil, api.Errorf(api.CodeConflict,
			"--etcd-lost does not apply, because etcd is still "+
				"responding").WithHint("clusterctl migrate --to raft")
	}
	m, fetched := localstore.Migration{Migration: rules.Migration{Number: here + 1}, Content: own.Content()}, false
	var err error
	if m.Group, err = identity.NewMemberID(); err != nil {
		return nil, err
	}
	for _, rep := range s.Fleet.Reports(ctx) {
		switch {
		case rep.Status == nil || rep.Member.ID == now.Self.ID || fetched:
		case rep.Status.Migrations > here:
			var a StoreAnswer
			if err := s.Fleet.Client(rep.Member).Call(ctx, http.MethodGet, "/api/v1/store?content=true", nil,
				&a); err != nil {
				return nil, err
			}
			m, fetched = localstore.Migration{Migration: a.Migration, Content: a.Content}, true
		case rep.Status.Store.Applied > now.Applied:
			err = api.Errorf(api.CodeConflict, "%s has newer data than this director", rep.Member.Name).
				WithHint("nothing was changed; run the same command on that director first")
		}
	}
	if err != nil && !fetched {
		return nil, err
	}
	s.Store.Migrate(m)
	if _, err := s.Store.WaitReady(ctx, func(st storage.Store) bool { return storage.EtcdOf(st) == nil }); err != nil {
		return nil, err
	}
	res := MigrateResult{Done: []string{}, Behind: []string{}}
	for _, rep := range s.Fleet.Reports(ctx) {
		if rep.Status != nil && rep.Status.Migrations >= m.Number {
			res.Done = append(res.Done, rep.Member.Name)
		} else {
			res.Behind = append(res.Behind, rep.Member.Name)
		}
	}
	return res, nil
}

// FollowMissedMigration switches to a store that the cluster migrated to while this director was
// down. As with a removal, one member's report is not enough, but its credentials may let this
// director read the migration from its own store.
func (s *Service) FollowMissedMigration(ctx context.Context, st storage.Store, reports []health.Report) {
	var ahead []uint64
	var ask cluster.Member
	here := localstore.LastMigration(st).Number
	newest := here
	for _, r := range reports {
		if r.Status != nil && r.Member.ID != s.Self.ID().ID && r.Status.Migrations > here {
			if ahead = append(ahead, r.Member.ID); r.Status.Migrations > newest {
				ask, newest = r.Member, r.Status.Migrations
			}
		}
	}
	if !cluster.ProvesRemoval(st.Status().Members, s.Self.ID().ID, ahead) {
		if len(ahead) > 0 {
			s.borrowCredentials(ctx, st, ask)
		}
		return
	}
	reply, err := s.fetchStore(ctx, ask)
	if err != nil || reply.Number <= here {
		s.Self.Log.Warn("the cluster has migrated to another store, but this director cannot fetch the new "+
			"settings from the other directors",
			"asked", ask.Name, "error", err)
		return
	}
	s.Store.Migrate(localstore.Migration{Migration: reply.Migration})
}

// fetchStore asks a member which store it uses.
func (s *Service) fetchStore(ctx context.Context, from cluster.Member) (reply StoreAnswer, err error) {
	err = s.Fleet.Client(from).Call(ctx, http.MethodGet, "/api/v1/store", nil, &reply)
	if err == nil && reply.Etcd != nil {
		err = reply.Etcd.Check()
	}
	return reply, err
}

// HandleStore tells a member which store the cluster uses, including the credentials.
func (s *Service) HandleStore(r *http.Request) (any, error) {
	if !s.Auth.IsMember(r) {
		return nil, api.Errorf(api.CodeDenied, "only directors may read the etcd credentials")
	}
	st, err := s.Store.Get()
	if err != nil {
		return nil, err
	}
	a := StoreAnswer{Migration: localstore.LastMigration(st)}
	a.Etcd = storage.EtcdOf(st)
	if state, ok := st.(*raftstore.Store); ok && r.URL.Query().Has("content") && !st.Status().HasQuorum {
		a.Content = state.Content()
	}
	return a, nil
}
