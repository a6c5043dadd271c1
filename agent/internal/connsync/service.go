package connsync

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"

	"quorate/agent/fleet"
	"quorate/agent/flows"
	"quorate/agent/identity"
	"quorate/agent/internal/auth"
	"quorate/agent/internal/local"
	"quorate/agent/internal/localstore"
	"quorate/agent/internal/workers"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/node"
	"quorate/node/host/supervisor"
)

// Service is this director's part in connection sync.
type Service struct {
	Sharing *flows.Sharing

	self    *local.Self
	store   *localstore.Manager
	workers *workers.Set
	fleet   *fleet.Members
	gate    *auth.Gate
	place   atomic.Pointer[flows.Place] // the last one opened, or nil

	surplus surplus
	fitness lastFitness

	asking    sync.Mutex // keeps the questions in order
	questions questions
}

// New prepares connection sync, which starts when the checker worker enables it.
func New(self *local.Self, store *localstore.Manager, w *workers.Set, f *fleet.Members,
	gate *auth.Gate) *Service {
	s := &Service{self: self, store: store, workers: w, fleet: f, gate: gate}
	s.questions.open = map[string]question{}
	s.Sharing = flows.New(flows.Config{Self: self.Name(), Open: s.openLog, Caught: s.initialSyncDone,
		Behind:   func() { w.NotifyVRRP(supervisor.Message{Kind: supervisor.KindBehind}) },
		Complete: s.answer, FlushOwners: s.flushOwners,
		Send: func(f supervisor.Flows) error {
			return w.Send(workers.Checker, supervisor.Message{Kind: supervisor.KindFlows, Flows: &f})
		}})
	if !w.Has(workers.Checker) {
		s.Sharing.Hear(supervisor.Flows{Off: "no checker worker runs here"})
	}
	return s
}

// Ask sends a worker a KindCaught once the kernel has all connections that exist now.
func (s *Service) Ask(worker string, id uint64) {
	s.asking.Lock()
	defer s.asking.Unlock()
	s.Sharing.Ask(s.questions.add(worker, id))
}

func (s *Service) answer(answered uint64, off bool) {
	if id, ok := s.questions.take(workers.VRRP, answered); ok || off {
		s.workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindCaught, ID: id, Off: off})
	}
	if id, ok := s.questions.take(workers.Checker, answered); ok { // it asks again if this is lost
		_ = s.workers.Send(workers.Checker, supervisor.Message{Kind: supervisor.KindCaught, ID: id, Off: off})
	}
}

// openLog opens the shared connection table: a separate raft group, or the etcd that also holds the
// store.
func (s *Service) openLog() flows.Log {
	p := flows.OpenPlace(flows.GroupConfig{Self: s.self.Name(), Store: s.groupStore, Dial: s.dial,
		Whose: func(c net.Conn) (string, error) {
			m, err := s.gate.MemberOf(c)
			return m.Name, err
		},
		Templates: filepath.Join(s.self.Dir, "templates"),
		Logger:    s.self.Log.With("part", "flows")})
	s.place.Store(p)
	return p
}

// FindGroup returns the raft group that a peer asks for, or nil.
func (s *Service) FindGroup(name string) *raftstore.Group {
	if p := s.place.Load(); p != nil {
		return p.Find(name)
	}
	return nil
}

// groupStore returns the store if all members support the records of the group.
func (s *Service) groupStore() cluster.Store {
	st := s.store.Current()
	if st == nil || rules.Understood(st, 4, "") != nil {
		return nil
	}
	return st
}

func (s *Service) dial(ctx context.Context, director string) (net.Conn, error) {
	if m, ok := s.self.Member(director); ok {
		return s.fleet.Dial(ctx, m.ID, m.Address, identity.ProtoFlows)
	}
	return nil, fmt.Errorf("%s is not a member", director)
}

func (s *Service) initialSyncDone() {
	f := s.Sharing.Status()
	s.self.Log.Info("initial connection sync is complete", "connections", f.Conns)
	s.self.Journal.Add(node.Entry{Time: s.self.Now(), Node: s.self.Name(), Event: node.EventFlowsCaught,
		Detail: fmt.Sprintf("initial connection sync is complete (%d connections)", f.Conns)})
}

// HandleLocal returns this director's sync state.
func (s *Service) HandleLocal(*http.Request) (any, error) { return s.reported(), nil }

// HandleCluster returns the sync state of all directors.
func (s *Service) HandleCluster(r *http.Request) (any, error) {
	states := s.states(r.Context(), everyone)
	var unconfirmed []string
	measured := r.URL.Query().Get("measure") == "true"
	if measured {
		states, unconfirmed = s.measure(r.Context(), states)
	}
	merged := api.MergeFlows(states)
	for _, name := range unconfirmed {
		merged.Unconfirm(name)
	}
	for k, n := range merged.Nodes {
		if measured && n.Audit != nil && !n.Unconfirmed { // it lacks only what came after the marker
			merged.Nodes[k].Lacks = 0
		}
	}
	merged.SourceNAT = s.sourceNATOf(r.Context(), states, everyone)
	return merged, nil
}

func everyone(string) bool { return true }

// states asks the wanted directors, except witnesses, for their sync state.
func (s *Service) states(ctx context.Context, wanted func(name string) bool) []api.Answer[api.Flows] {
	ctx, cancel := context.WithTimeout(ctx, fleet.StatusBudget)
	defer cancel()
	witness := map[string]bool{}
	for _, m := range s.self.Members() {
		witness[m.Name] = m.Witness
	}
	return fleet.Ask(ctx, s.fleet, func(name string) bool { return !witness[name] && wanted(name) },
		func(context.Context) (api.Flows, error) { return s.reported(), nil },
		func(ctx context.Context, c *api.Client) (api.Flows, error) { return c.OwnFlows(ctx) })
}
