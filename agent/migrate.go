package agent

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"quorate/agent/backup"
	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/localstore"
	"quorate/agent/rules"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/etcdstore"
	"quorate/cluster/raftstore"
	"quorate/internal/pulse"
)

// MigrateRequest is the body of POST /api/v1/store.
type MigrateRequest struct {
	Etcd *storage.EtcdAccess `json:"etcd,omitempty"` // nil: the directors keep the store themselves
	Try  bool                `json:"try,omitempty"`  // only say whether this director can use that etcd
	// Lost: the etcd is gone for good. Each director is asked to go on without it.
	Lost bool `json:"lost,omitempty"`
}

// StoreAnswer is what a director tells another one of the store that it uses.
type StoreAnswer struct {
	rules.Migration
	Content []byte `json:"content,omitempty"` // while nothing was written there: see withoutEtcd
}

// MigrateResult says who uses the new store.
type MigrateResult struct {
	Prefix string   `json:"prefix,omitempty"` // of the cluster's keys in the etcd
	Was    string   `json:"was,omitempty"`    // the same of the etcd that it has left
	Done   []string `json:"done"`
	Behind []string `json:"behind"` // they follow when they answer again
}

// lookForMigration follows a migration that this director has missed. One director's word is not
// enough, as with a removal.
func (s *Server) lookForMigration(ctx context.Context, st storage.Store, reports []health.Report) {
	var ahead []uint64
	var ask cluster.Member
	here := localstore.LastMigration(st).Number
	for _, r := range reports {
		if r.Status != nil && r.Member.ID != s.self.ID().ID && r.Status.Migrations > here {
			ahead, ask = append(ahead, r.Member.ID), r.Member
		}
	}
	if !cluster.ProvesRemoval(st.Status().Members, s.self.ID().ID, ahead) {
		return
	}
	var told StoreAnswer
	if err := s.fleet.Client(ask).Call(ctx, http.MethodGet, "/api/v1/store", nil, &told); err != nil ||
		told.Number <= here {
		s.self.Log.Warn("the other directors use another store, but did not report which one",
			"asked", ask.Name, "error", err)
		return
	}
	s.store.Migrate(localstore.Migration{Migration: told.Migration})
}

// handleStore tells a member which store the cluster uses, with what opens it.
func (s *Server) handleStore(r *http.Request) (any, error) {
	if !s.auth.IsMember(r) {
		return nil, api.Errorf(api.CodeDenied, "only directors of the cluster may read the store's access details")
	}
	st, err := s.store.Get()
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

// withoutEtcd goes on with the copies that the directors have of a store whose etcd is lost for
// good. An operator says so on each of them. The first one begins a store, which must have the
// newest copy; the others take it over from there, so that all begin with the same.
func (s *Server) withoutEtcd(ctx context.Context, st storage.Store) (any, error) {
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
	m, told := localstore.Migration{Migration: rules.Migration{Number: here + 1}, Content: own.Content()}, false
	var err error
	if m.Group, err = identity.NewMemberID(); err != nil {
		return nil, err
	}
	for _, rep := range s.fleet.Reports(ctx) {
		switch {
		case rep.Status == nil || rep.Member.ID == now.Self.ID || told:
		case rep.Status.Migrations > here:
			var a StoreAnswer
			if err := s.fleet.Client(rep.Member).Call(ctx, http.MethodGet, "/api/v1/store?content=true", nil,
				&a); err != nil {
				return nil, err
			}
			m, told = localstore.Migration{Migration: a.Migration, Content: a.Content}, true
		case rep.Status.Store.Applied > now.Applied:
			err = api.Errorf(api.CodeConflict, "%s has newer data than this director", rep.Member.Name).
				WithHint("nothing was changed; run the same command on that director first")
		}
	}
	if err != nil && !told {
		return nil, err
	}
	s.store.Migrate(m)
	if _, err := s.store.WaitReady(ctx, func(st storage.Store) bool { return storage.EtcdOf(st) == nil }); err != nil {
		return nil, err
	}
	res := MigrateResult{Done: []string{}, Behind: []string{}}
	for _, rep := range s.fleet.Reports(ctx) {
		if rep.Status != nil && rep.Status.Migrations >= m.Number {
			res.Done = append(res.Done, rep.Member.Name)
		} else {
			res.Behind = append(res.Behind, rep.Member.Name)
		}
	}
	return res, nil
}

// handleMigrate moves the cluster to another store.
func (s *Server) handleMigrate(r *http.Request) (any, error) {
	var req MigrateRequest
	if err := httpreq.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.MigrateTimeout)
	defer cancel()
	if req.Try {
		if req.Etcd == nil {
			return nil, api.Errorf(api.CodeUsage, "no etcd was specified")
		}
		return MigrateResult{}, req.Etcd.Prepare(ctx)
	}
	st, err := s.store.Get()
	if err != nil && !s.store.Failed() { // the same command on another director may have started that
		st, err = s.store.WaitReady(ctx, func(storage.Store) bool { return true })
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
		if err := s.allReach(ctx, next.Etcd); err != nil {
			return nil, err
		}
	} else if err := s.majority(ctx); err != nil {
		return nil, err
	}
	done, err := st.Txn(ctx, cluster.CompareAndSwap(rules.KeyNext, 0, next))
	if err != nil {
		return nil, err
	}
	if !done.Succeeded {
		return nil, api.Errorf(api.CodeConflict, "the cluster is currently migrating to another store")
	}
	s.self.Log.Warn("the cluster is migrating to another store", "etcd", next.Etcd != nil, "by", s.auth.Author(r, ""))
	res.Done, res.Behind = s.migrated(ctx, next.Number)
	if !slices.Contains(res.Done, s.self.Name()) {
		return nil, api.Errorf(api.CodeTimeout,
			"the cluster is migrating to another store, but %s does not use it yet",
			strings.Join(res.Behind, ", ")).
			WithHint("clusterctl status shows what is missing; clusterd retries automatically, and VRRP " +
				"and health checks continue")
	}
	return res, nil
}

// migrated waits until every director that answers uses the store of that migration.
func (s *Server) migrated(ctx context.Context, number int) (done, behind []string) {
	for {
		done, behind = []string{}, []string{}
		silent := 0
		for _, rep := range s.fleet.Reports(ctx) {
			if rep.Status != nil && rep.Status.Migrations >= number && rep.Status.Store.HasQuorum {
				done = append(done, rep.Member.Name)
				continue
			}
			if behind = append(behind, rep.Member.Name); rep.Status == nil {
				silent++
			}
		}
		if len(behind) == silent && len(done) > 0 || !pulse.Sleep(ctx, 100*time.Millisecond) {
			return done, behind
		}
	}
}

// majority refuses to hand the store to directors too few of whom answer.
func (s *Server) majority(ctx context.Context) error {
	all := s.fleet.Reports(ctx)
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
		"only %d of %d directors answer, which is not enough for cluster quorum without etcd",
		here, len(all)).WithHint("nothing was changed; clusterctl status shows which directors are missing")
}

// allReach has every director that answers try the etcd, before anything depends on it.
func (s *Server) allReach(ctx context.Context, a *storage.EtcdAccess) error {
	if err := a.Prepare(ctx); err != nil {
		return api.Errorf(api.CodeUsage, "%v", err).WithHint("nothing was changed")
	}
	for _, rep := range s.fleet.Reports(ctx) {
		if rep.Status == nil || rep.Member.ID == s.self.ID().ID {
			continue
		}
		if err := s.fleet.Client(rep.Member).Call(ctx, http.MethodPost, "/api/v1/store",
			MigrateRequest{Etcd: a, Try: true},
			&MigrateResult{}); err != nil {
			return api.Errorf(api.CodeUsage, "%s: %v", rep.Member.Name,
				err).WithHint("nothing was changed; allow that director to connect to etcd")
		}
	}
	return nil
}

// handleSnapshot hands out everything that the store holds at one revision. Without a quorum that
// is what this member has, which the backup says.
func (s *Server) handleSnapshot(r *http.Request) (any, error) {
	httpreq.Describe(r, "snapshot save, with all passwords")
	st, err := s.store.Get()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), localstore.SyncTimeout)
	defer cancel()
	id := s.self.ID()
	b := &backup.Backup{Head: backup.Head{Cluster: id.Cluster, Members: s.self.Members(), By: id.Name,
		Version: s.cfg.Version, Time: s.self.Now().UTC()}}
	if b.KVs, b.Rev, err = st.Range(ctx, ""); err != nil {
		b.KVs, b.Rev = st.LocalRange("")
	}
	b.Confirmed = err == nil
	if len(b.KVs) == 0 {
		return nil, api.Errorf(api.CodeStore, "%s has not received the cluster's data yet", id.Name).
			WithHint("run it on another director")
	}
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/x-ndjson")
		_ = b.Write(w) // the client counts the lines
	}, nil
}
