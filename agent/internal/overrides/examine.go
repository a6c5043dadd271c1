package overrides

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/cluster"
	"quorate/node"
	"quorate/node/directors"
	"quorate/vrrp"
)

// ExamineQuery asks a director to run its host checks before it returns its status. Earlier releases ignore it.
const ExamineQuery = "examine"

// examine has the directors test themselves before a planned move, and updates their states. The backups have
// two turns, because the owners must say whether they share what the first has found.
func (s *Service) examine(ctx context.Context, req api.MoveRequest, all directors.All) {
	if !req.DryRun || req.Undo { // a dry run precedes each move
		return
	}
	isMaster := func(in node.InstanceStatus) bool { return in.State == vrrp.Master.String() }
	var owners, backups []*directors.One
	for k := range all.List {
		switch d := &all.List[k]; {
		case d.Unreached:
		case slices.ContainsFunc(d.Instances, isMaster):
			owners = append(owners, d)
		default:
			backups = append(backups, d)
		}
	}
	for _, list := range [][]*directors.One{backups, owners, backups} {
		var wg sync.WaitGroup
		for _, d := range list {
			wg.Go(func() {
				if st, answered := s.examined(ctx, d.Name); answered {
					*d = Director(d.Name, &st)
				}
			})
		}
		wg.Wait()
	}
}

func (s *Service) examined(ctx context.Context, name string) (st api.NodeStatus, answered bool) {
	if name == s.Self.Name() {
		s.Workers.ExamineHost(ctx)
		return s.Fleet.Own(), true
	}
	ctx, cancel := context.WithTimeout(ctx, workers.ExamineTimeout+time.Second)
	defer cancel()
	members := s.Fleet.All()
	at := slices.IndexFunc(members, func(m cluster.Member) bool { return m.Name == name })
	if at < 0 {
		return st, false
	}
	err := s.Fleet.Client(members[at]).Call(ctx, http.MethodGet, "/api/v1/node?"+ExamineQuery, nil, &st)
	return st, err == nil
}
