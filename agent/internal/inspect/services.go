package inspect

import (
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"quorate/agent/fleet"
	"quorate/agent/identity"
	"quorate/agent/internal/httpreq"
	"quorate/agent/internal/local"
	"quorate/agent/internal/workers"
	"quorate/api"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/doctor"
	"quorate/node/host/supervisor"
)

// Service serves the queries.
type Service struct {
	Self    *local.Self
	Workers *workers.Set
	Fleet   *fleet.Members
	Flows   func() api.Flows
	// Scripts finds the scripts that differ from those of other directors.
	Scripts func(context.Context) []doctor.Finding
}

const (
	servicesTimeout = 3 * time.Second
	connsTimeout    = 12 * time.Second
	maxPattern      = 256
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

// HandleLocalServices returns the services of this director's checker worker.
func (s *Service) HandleLocalServices(r *http.Request) (any, error) {
	q, err := servicesRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), servicesTimeout)
	defer cancel()
	return s.LocalServices(ctx, q.ServiceQuery)
}

// LocalServices returns one page of the checker worker's services.
func (s *Service) LocalServices(ctx context.Context, q node.ServiceQuery) (p node.ServicePage, err error) {
	return p, s.Workers.Ask(ctx, workers.Checker, supervisor.Question{Services: &q}, &p)
}

// HandleServices returns each service as reported by the director that owns its VIP.
func (s *Service) HandleServices(r *http.Request) (any, error) {
	q, err := servicesRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), servicesTimeout)
	defer cancel()
	answers := fleet.Ask(ctx, s.Fleet, func(name string) bool {
		return q.Node == name || q.Node == "" && !slices.Contains(q.Without, name)
	},
		func(ctx context.Context) (node.ServicePage, error) { return s.LocalServices(ctx, q.ServiceQuery) },
		func(ctx context.Context, c *api.Client) (node.ServicePage, error) {
			return c.OwnServices(ctx, q.ServiceQuery)
		})
	if err := fleet.Asked(q.Node, answers); err != nil {
		return nil, err
	}
	if q.Node != "" {
		return api.MergeServices(answers, false), nil
	}
	for _, a := range answers {
		if a.Err != nil {
			q.Without = append(q.Without, a.Node)
		}
	}
	active := s.active(r.Context(), q.Without)
	slices.SortStableFunc(answers, func(a, b api.Answer[node.ServicePage]) int { // the first one's view counts
		return api.CompareBool(a.Node != active.director, b.Node != active.director)
	})
	all := api.MergeServices(answers, q.Down)
	all.SumActive(answers, active.vips, active.synced)
	return all, nil
}

func connsRequest(r *http.Request) (q api.ConnsRequest, err error) {
	v := r.URL.Query()
	for name, to := range map[string]*ipvs.Endpoint{"any": &q.Any, "client": &q.Client, "virtual": &q.Virtual,
		"server": &q.Server} {
		if *to, err = ipvs.ParseEndpoint(v.Get(name)); err != nil {
			return q, api.Errorf(api.CodeUsage, "%s: %v", name, err)
		}
	}
	q.State, q.Node, q.ActiveOn = v.Get("state"), v.Get("node"), v.Get("active_on")
	q.Synced = v.Get("synced") == "true"
	if most := v.Get("most"); most != "" {
		if q.Most, err = strconv.Atoi(most); err != nil || q.Most < 0 || q.Most > api.MaxConns {
			return q, api.Errorf(api.CodeUsage, "invalid connection limit most=%q: expected a number from "+
				"0 to %d", most, api.MaxConns)
		}
	}
	if len(q.State) > maxPattern {
		return q, api.Errorf(api.CodeUsage, "the state filter has more than %d characters", maxPattern)
	}
	return q, nil
}

// HandleLocalConns returns this kernel's connections: all of them with ?node=, otherwise those that
// are served here.
func (s *Service) HandleLocalConns(r *http.Request) (any, error) {
	q, err := connsRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), connsTimeout)
	defer cancel()
	return s.localConns(ctx, q)
}

func (s *Service) localConns(ctx context.Context, q api.ConnsRequest) (c supervisor.Conns, err error) {
	return c, s.Workers.Ask(ctx, workers.Checker, supervisor.Question{Conns: &supervisor.ConnQuestion{ConnQuery: q.ConnQuery,
		Served: q.Node == "", SkipActive: q.ActiveOn != "" && q.ActiveOn != s.Self.Name()}}, &c)
}

// HandleConns merges the connections of all directors.
func (s *Service) HandleConns(r *http.Request) (any, error) {
	q, err := connsRequest(r)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), connsTimeout)
	defer cancel()
	var active activeView
	if q.ActiveOn = ""; q.Node == "" {
		if active = s.active(ctx, nil); active.synced {
			q.ActiveOn = active.director
		}
	}
	answers := fleet.Ask(ctx, s.Fleet, func(name string) bool { return q.Node == "" || q.Node == name },
		func(ctx context.Context) (supervisor.Conns, error) { return s.localConns(ctx, q) },
		func(ctx context.Context, c *api.Client) (supervisor.Conns, error) {
			return c.OwnConns(ctx, q)
		})
	if err := fleet.Asked(q.Node, answers); err != nil {
		return nil, err
	}
	all := api.MergeConns(answers, q.Most)
	all.ActiveOn, all.ActiveVIPs = q.ActiveOn, slices.SortedFunc(maps.Keys(active.vips), netip.Addr.Compare)
	return all, nil
}

// HandleTargets returns the files with which Prometheus finds and authenticates the directors.
func (s *Service) HandleTargets(r *http.Request) (any, error) {
	targets, known, err := identity.Directors(s.Self.ID().Cluster.Name, s.Self.Members())
	if err != nil {
		return nil, err
	}
	switch r.PathValue("file") {
	case identity.TargetsFile:
		return httpreq.File("application/json", targets), nil
	case identity.KnownFile:
		return httpreq.File("application/x-pem-file", known), nil
	}
	return nil, api.Errorf(api.CodeNotFound, "%s does not exist; the available files are %s and %s",
		r.URL.Path, identity.TargetsFile, identity.KnownFile)
}

// HandleQuestion passes a query to the checker worker of a standalone director.
func (s *Service) HandleQuestion(r *http.Request, q supervisor.Question) (any, error) {
	if err := q.Check(); err != nil || !q.ForChecker() {
		return nil, api.Errorf(api.CodeUsage, "the request must contain exactly one valid query")
	}
	ctx, cancel := context.WithTimeout(r.Context(), connsTimeout)
	defer cancel()
	var answer json.RawMessage
	err := s.Workers.Ask(ctx, workers.Checker, q, &answer)
	return answer, err
}
