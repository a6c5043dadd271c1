package agent

import (
	"context"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"

	"quorate/agent/identity"
	"quorate/agent/internal/httpapi"
	"quorate/agent/internal/httpreq"
	"quorate/api"
	"quorate/cluster"
	"quorate/internal/program/control"
	"quorate/internal/program/memberkey"
	"quorate/node/host/supervisor"
)

// Standalone describes a director that runs from a local file. Its cluster worker has no store and no
// cluster port, and serves only the requests that inspect the director.
type Standalone struct {
	Name string // the config-id
	File string // the absolute path of the configuration
}

// identity returns a throwaway identity, with which the director is the only member that it knows.
func (a *Standalone) identity(dir string) (id *identity.Identity, err error) {
	id = &identity.Identity{ID: 1, Name: a.Name, Dir: dir, Cluster: api.ClusterInfo{Name: a.Name}}
	if id.Key, err = memberkey.New(); err != nil {
		return nil, err
	}
	id.Roster.Members = []cluster.Member{id.Self()}
	return id, nil
}

// clusterOnly are the GET requests that make no sense without a cluster. All other methods are refused too.
var clusterOnly = []string{"flows", "node/flows", "generations", "generations/{n}", "history", "local", "tokens",
	"users", "variables", "snapshot", "store", "node/witness", "node/flush", "GET /metrics/{file}"}

// restrict makes the routes that need a cluster explain that.
func (s *Server) restrict(routes []httpapi.Route) []httpapi.Route {
	if s.cfg.Standalone == nil {
		return routes
	}
	refuse := func(*http.Request) (any, error) {
		return nil, api.Errorf(api.CodeUnreachable, "this command needs a cluster, but clusterd runs standalone "+
			"here, with the configuration file %s", s.cfg.Standalone.File).
			WithHint("edit that file and reload clusterd (kill -HUP %d). To convert this director to a "+
				"cluster without downtime, run clusterctl init --convert --address IP", os.Getppid())
	}
	for i, r := range routes {
		if r.Pattern != "/" && !strings.HasPrefix(r.Pattern, "GET ") ||
			slices.Contains(clusterOnly, strings.TrimPrefix(r.Pattern, "GET /api/v1/")) {
			routes[i].Serve = refuse
		}
	}
	return append(routes, route("POST "+control.AskPath, api.Admin, httpreq.JSON(s.inspect.HandleQuestion)))
}

// runStandalone is Run for a standalone director.
func runStandalone(ctx context.Context, cfg Config) error {
	s, err := newServer(cfg)
	if err != nil {
		return err
	}
	sock, err := listenControl(cfg)
	if err != nil {
		return err
	}
	var wg sync.WaitGroup
	finish := s.observe(ctx, &wg)
	s.connsync.Sharing.Hear(supervisor.Flows{Off: "this director runs standalone"})
	wg.Go(func() { s.connsync.Sharing.Run(ctx) })
	s.workers.AwaitReports(ctx) // the request that started this process is already waiting
	stop := s.api.Serve(ctx, &wg, sock, func(func(net.Listener)) {})
	if cfg.AsRoot != "" {
		s.monitor.ReportPrivileges(cfg.AsRoot)
	}
	<-ctx.Done()
	stop()
	finish()
	return nil
}
