package membership

import (
	"context"
	"sync"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/locator"
	"quorate/agent/internal/overrides"
	"quorate/agent/internal/peers"
	"quorate/agent/storage"
	"quorate/api"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/internal/base/procs"
	"quorate/internal/base/pulse"
)

// Service manages the membership of the cluster.
type Service struct {
	Self      *local.Self
	Store     *localstore.Manager
	Gate      *auth.Gate
	Auth      *auth.Authenticator
	Peers     *peers.Set
	Fleet     *fleet.Members
	Overrides *overrides.Service
	Locator   *locator.Service
	Procs     *procs.Governor
	// NoQuorum is given the other members' reports while the open store has no quorum.
	NoQuorum func(context.Context, storage.Store, []health.Report)

	wrongTokens identity.JoinLimit
	droppedBy   string // the member last logged as having recovered without this one; used only by Run

	rekeying      sync.Mutex // serialises changes of this director's keys, and guards keyKnownSince
	keyKnownSince time.Time  // since when the cluster has known the new key, while older ones are kept
}

// member returns the named member, or an error for the API.
func (s *Service) member(name string) (cluster.Member, error) {
	m, ok := s.Self.Member(name)
	if !ok {
		return m, api.Errorf(api.CodeNotFound, "no member is named %q", name).WithHint("clusterctl member list")
	}
	return m, nil
}

// SetRoster adopts the store's member list. Former members are disconnected before it returns.
func (s *Service) SetRoster(r raftstore.Roster) {
	s.Gate.SetRoster(r)
	s.disconnectFormer()
}

func (s *Service) disconnectFormer() {
	s.Gate.DisconnectFormerMembers()
	s.Peers.SyncMembers()
}

// Run keeps the member list current, on disk and in the workers, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	const pause = time.Second
	tick := time.NewTimer(pulse.Next(pause))
	defer tick.Stop()
	logged := ""
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
			tick.Reset(pulse.Next(pause))
			s.Procs.Look()
			s.Gate.Callers.Tell(s.Self.Now(), s.Self.Log)
			s.Auth.DisconnectFormerUsers()
			s.Peers.RetryMembers()
			s.refresh(ctx)
			s.deleteOldKeys()
		case <-s.Self.Trust.Changed:
		}
		s.Peers.SyncVRRP()
		err := s.Self.Trust.Save()
		switch {
		case err == nil:
			logged = ""
		case logged != err.Error():
			logged = err.Error()
			s.Self.Log.Error("cannot save the member list; trying again", "error", err)
		}
	}
}

// refresh confirms through the leader that the member list is current. Without a leader it asks the
// known members about others: those that joined while this director was down may be the only ones
// left.
func (s *Service) refresh(ctx context.Context) {
	st, removed := s.Store.State()
	if removed {
		return // no member would answer
	}
	if st != nil && st.Status().HasQuorum {
		if s.Self.Trust.IsCurrent() {
			return
		}
		if localstore.Sync(ctx, st, identity.KeyCluster, localstore.SyncTimeout) == nil {
			s.Self.Trust.Settle()
			s.disconnectFormer()
		}
		return
	}
	reports := s.Fleet.Reports(ctx)
	if st != nil {
		s.NoQuorum(ctx, st, reports)
	}
	for _, r := range reports {
		if r.GivenUp != "" && s.droppedBy != r.Member.Name {
			s.droppedBy = r.Member.Name
			s.Self.Log.Error("this director ("+s.Self.Name()+") was dropped from the cluster by "+
				"clusterctl recover, and must join again", "member", r.Member.Name, "says",
				r.GivenUp, "next", api.JoinAnew(s.Self.ID().Self(), r.Member.Name, r.JoinAs))
		}
		if r.Status != nil && r.Status.Name != s.Self.Name() && r.Status.Store.HasQuorum {
			s.Self.Trust.Learn(r.Status.Store.Members)
		}
	}
}
