package agent

import (
	"context"
	"time"

	"quorate/agent/identity"
	"quorate/agent/internal/localstore"
	"quorate/api"
	"quorate/cluster/raftstore"
	"quorate/internal/pulse"
)

// setRoster takes over the store's member list. Whoever is not in it any more loses his connections
// before this returns.
func (s *Server) setRoster(r raftstore.Roster) {
	s.gate.SetRoster(r)
	s.sweep()
}

func (s *Server) sweep() {
	s.gate.DisconnectFormerMembers()
	s.peers.SyncMembers()
}

// runTrust keeps the saved member list up to date, and looks for members that the store does not
// know yet, until ctx ends.
func (s *Server) runTrust(ctx context.Context) {
	const pause = time.Second
	tick := time.NewTimer(pulse.Next(pause))
	defer tick.Stop()
	said := ""
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-tick.C:
			tick.Reset(pulse.Next(pause))
			s.cfg.Procs.Look()
			s.gate.Callers.Tell(s.self.Now(), s.self.Log)
			s.auth.DisconnectFormerUsers()
			s.peers.RetryMembers()
			s.catchUpTrust(ctx)
			s.forgetKeys()
		case <-s.self.Trust.Changed:
		}
		s.peers.SyncVRRP()
		err := s.self.Trust.Save()
		switch {
		case err == nil:
			said = ""
		case said != err.Error():
			said = err.Error()
			s.self.Log.Error("cannot save the member list; trying again", "error", err)
		}
	}
}

// catchUpTrust asks the leader whether the store's member list is current or, while there is no
// leader, the members that are known whom else there is: those who joined while this director was
// off may be all that is left.
func (s *Server) catchUpTrust(ctx context.Context) {
	st, removed := s.store.State()
	if removed {
		return // nobody answers it any more
	}
	if st != nil && st.Status().HasQuorum {
		if s.self.Trust.IsCurrent() {
			return
		}
		if localstore.Sync(ctx, st, identity.KeyCluster, localstore.SyncTimeout) == nil {
			s.self.Trust.Settle()
			s.sweep()
		}
		return
	}
	reports := s.fleet.Reports(ctx)
	if st != nil {
		s.lookForMigration(ctx, st, reports)
	}
	for _, r := range reports {
		if r.GivenUp != "" && s.gaveUp != r.Member.Name {
			s.gaveUp = r.Member.Name
			s.self.Log.Error("another member has recovered the cluster without this director",
				"member", r.Member.Name, "says",
				r.GivenUp, "next", api.JoinAnew(s.self.ID().Self(), r.Member.Name, r.JoinAs))
		}
		if r.Status != nil && r.Status.Name != s.self.Name() && r.Status.Store.HasQuorum {
			s.self.Trust.Learn(r.Status.Store.Members)
		}
	}
}
