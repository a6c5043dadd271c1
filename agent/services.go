package agent

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/host/supervisor"
)

const (
	servicesBudget = 3 * time.Second
	connsBudget    = 12 * time.Second
	maxPattern     = 256
)

func servicesRequest(r *http.Request) (q api.ServicesRequest, err error) {
	v := r.URL.Query()
	q = api.ServicesRequest{ServiceQuery: node.ServiceQuery{Match: v.Get("match"), After: v.Get("after"),
		Down: v.Get("down") != ""}, Node: v.Get("node"), Without: v["without"]}
	if max(len(q.Match), len(q.After)) > maxPattern {
		return q, api.Errorf(api.CodeUsage, "the pattern has more than %d characters", maxPattern)
	}
	return q, nil
}

// handleOwnServices answers what this director's checker worker knows.
func (s *Server) handleOwnServices(r *http.Request) (any, error) {
	q, err := servicesRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), servicesBudget)
	defer cancel()
	return s.ownServices(ctx, q.ServiceQuery)
}

func (s *Server) ownServices(ctx context.Context, q node.ServiceQuery) (p node.ServicePage, err error) {
	return p, s.workers.Ask(ctx, workers.Checker, supervisor.Question{Services: &q}, &p)
}

// handleServices asks the directors and takes of each service what the one says that has its
// address.
func (s *Server) handleServices(r *http.Request) (any, error) {
	q, err := servicesRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), servicesBudget)
	defer cancel()
	answers := fleet.Ask(ctx, s.fleet, func(name string) bool {
		return q.Node == name || q.Node == "" && !slices.Contains(q.Without, name)
	},
		func(ctx context.Context) (node.ServicePage, error) { return s.ownServices(ctx, q.ServiceQuery) },
		func(ctx context.Context, c *api.Client) (node.ServicePage, error) {
			return c.OwnServices(ctx, q.ServiceQuery)
		})
	if err := fleet.Asked(q.Node, answers); err != nil {
		return nil, err
	}
	return api.MergeServices(answers, q.Down && q.Node == ""), nil
}

func connsRequest(r *http.Request) (q api.ConnsRequest, err error) {
	v := r.URL.Query()
	for name, to := range map[string]*ipvs.Endpoint{"any": &q.Any, "client": &q.Client, "virtual": &q.Virtual,
		"server": &q.Server} {
		if *to, err = ipvs.ParseEndpoint(v.Get(name)); err != nil {
			return q, api.Errorf(api.CodeUsage, "%s: %v", name, err)
		}
	}
	q.State, q.Node = v.Get("state"), v.Get("node")
	if most := v.Get("most"); most != "" {
		if q.Most, err = strconv.Atoi(most); err != nil || q.Most < 0 || q.Most > api.MaxConns {
			return q, api.Errorf(api.CodeUsage, "invalid \"most\" parameter %q: expected a number from 0 "+
				"to %d", most, api.MaxConns)
		}
	}
	if len(q.State) > maxPattern {
		return q, api.Errorf(api.CodeUsage, "the state filter has more than %d characters", maxPattern)
	}
	return q, nil
}

// handleOwnConns answers what this director's kernel has: with ?node= all of it, else what is
// served here.
func (s *Server) handleOwnConns(r *http.Request) (any, error) {
	q, err := connsRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), connsBudget)
	defer cancel()
	return s.ownConns(ctx, q)
}

func (s *Server) ownConns(ctx context.Context, q api.ConnsRequest) (c supervisor.Conns, err error) {
	return c, s.workers.Ask(ctx, workers.Checker, supervisor.Question{Conns: &supervisor.ConnQuestion{ConnQuery: q.ConnQuery,
		Served: q.Node == ""}}, &c)
}

// handleConns asks the directors and sums up.
func (s *Server) handleConns(r *http.Request) (any, error) {
	q, err := connsRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), connsBudget)
	defer cancel()
	answers := fleet.Ask(ctx, s.fleet, func(name string) bool { return q.Node == "" || q.Node == name },
		func(ctx context.Context) (supervisor.Conns, error) { return s.ownConns(ctx, q) },
		func(ctx context.Context, c *api.Client) (supervisor.Conns, error) {
			return c.OwnConns(ctx, q)
		})
	if err := fleet.Asked(q.Node, answers); err != nil {
		return nil, err
	}
	return api.MergeConns(answers, q.Most), nil
}
