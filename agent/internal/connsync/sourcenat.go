package connsync

import (
	"context"
	"net/http"
	"slices"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/node/directors"
	"quorate/node/doctor"
	"quorate/node/host/supervisor"
)

// sourceNATTimeout is how long a director may take to read its firewall.
const sourceNATTimeout = 5 * time.Second

// HandleSourceNAT lists the virtual servers whose connections this director rewrites with source
// NAT.
func (s *Service) HandleSourceNAT(r *http.Request) (any, error) {
	ctx, cancel := context.WithTimeout(r.Context(), sourceNATTimeout)
	defer cancel()
	return s.localSourceNAT(ctx)
}

// localSourceNAT asks the checker worker, which may read the firewall.
func (s *Service) localSourceNAT(ctx context.Context) ([]api.SourceNAT, error) {
	var found []doctor.SourceNAT
	err := s.workers.Ask(ctx, workers.Checker, supervisor.Question{SourceNAT: true}, &found)
	list := make([]api.SourceNAT, len(found))
	for i, n := range found {
		list[i] = api.SourceNAT{Node: s.self.Name(), SourceNAT: n}
	}
	return list, err
}

// sourceNATOf asks those of the wanted directors that share connections. A director of an older
// version contributes nothing.
func (s *Service) sourceNATOf(ctx context.Context, states []api.Answer[api.Flows],
	wanted func(name string) bool) (list []api.SourceNAT) {
	ctx, cancel := context.WithTimeout(ctx, sourceNATTimeout)
	defer cancel()
	asked := func(name string) bool {
		return wanted(name) && slices.ContainsFunc(states, func(a api.Answer[api.Flows]) bool {
			return a.Node == name && a.Err == nil && a.Got.Off == ""
		})
	}
	for _, a := range fleet.Ask(ctx, s.fleet, asked, s.localSourceNAT,
		func(ctx context.Context, c *api.Client) ([]api.SourceNAT, error) { return c.OwnSourceNAT(ctx) }) {
		if a.Err != nil && (ctx.Err() != nil || api.AsError(a.Err).Code == api.CodeTimeout) {
			list = append(list, api.SourceNAT{Node: a.Node, Unchecked: true})
		}
		for _, n := range a.Got {
			n.Node = a.Node
			list = append(list, n)
		}
	}
	return list
}

// BrokenBy lists the virtual servers whose connections the moves break. Source NAT on either the old
// or the new owner changes the address that the real server sees.
func (s *Service) BrokenBy(ctx context.Context, moves []directors.Move) []api.SourceNAT {
	if len(moves) == 0 {
		return nil
	}
	involved := func(name string) bool {
		return slices.ContainsFunc(moves, func(m directors.Move) bool { return m.From == name || m.To == name })
	}
	list := s.sourceNATOf(ctx, s.states(ctx, involved), involved)
	return slices.DeleteFunc(list, func(n api.SourceNAT) bool {
		return n.VIP.IsValid() && !slices.ContainsFunc(moves, func(m directors.Move) bool {
			return slices.Contains(m.VIPs, n.VIP.String())
		})
	})
}
