package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"quorate/agent/flows"
	"quorate/agent/identity"
	"quorate/agent/inbound"
	"quorate/agent/internal/workers"
	"quorate/agent/rules"
	"quorate/api"
	"quorate/cluster"
	"quorate/cluster/raftstore"
	"quorate/node/host/supervisor"
)

// openFlows prepares this director's part in sharing LVS connections. It begins when the checker
// worker says so.
func (s *Server) openFlows() {
	s.flows = flows.New(flows.Config{Self: s.self.Name(), Open: s.openFlowLog, Caught: s.caughtUp,
		Behind: func() { s.workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindBehind}) },
		Complete: func(id uint64, off bool) {
			s.workers.NotifyVRRP(supervisor.Message{Kind: supervisor.KindCaught, ID: id, Off: off})
		},
		Logger: s.self.Log.With("part", "flows"),
		Send: func(f supervisor.Flows) error {
			return s.workers.Send(workers.Checker, supervisor.Message{Kind: supervisor.KindFlows, Flows: &f})
		}})
	if !s.workers.Has(workers.Checker) {
		s.flows.Hear(supervisor.Flows{Off: "no checker worker runs here"})
	}
}

// openFlowLog takes part where the directors keep all connections: in a raft group of their own, or
// in an etcd that has the store too.
func (s *Server) openFlowLog() flows.Log {
	p := flows.OpenPlace(flows.GroupConfig{Self: s.self.Name(), Store: s.flowStore, Dial: s.dialFlows,
		Whose: s.callerOf, Templates: filepath.Join(s.self.Dir, "templates"),
		Logger: s.self.Log.With("part", "flows")})
	s.flowPlace.Store(p)
	return p
}

// findFlows finds a group that somebody has connected to.
func (s *Server) findFlows(name string) *raftstore.Group {
	if p := s.flowPlace.Load(); p != nil {
		return p.Find(name)
	}
	return nil
}

// flowStore is the store while all members understand what is said there of the group.
func (s *Server) flowStore() cluster.Store {
	st := s.store.Current()
	if st == nil || rules.Understood(st, 4, "") != nil {
		return nil
	}
	return st
}

func (s *Server) dialFlows(ctx context.Context, director string) (net.Conn, error) {
	for _, m := range s.self.Members() {
		if m.Name == director {
			return s.fleet.Dial(ctx, m.ID, m.Address, identity.ProtoFlows)
		}
	}
	return nil, fmt.Errorf("%s is not a member", director)
}

// callerOf is the member that has made a connection.
func (s *Server) callerOf(c net.Conn) (director string, err error) {
	g, ok := inbound.Of(c)
	if !ok {
		return "", errors.New("the connection was not accepted by this listener")
	}
	m, ok := s.recognise(g, c.(*tls.Conn).ConnectionState())
	if !ok {
		return "", errors.New("the peer's key is not in the member list")
	}
	return m.Name, nil
}

// flowStatus is what this director knows of the connections that are shared.
func (s *Server) flowStatus() api.Flows { return s.flows.Status() }
