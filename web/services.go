package web

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/live"
	"quorate/api/overview"
	"quorate/node"
)

// traffic sends the data of the graphs, or an api.Error.
func (s *Server) traffic(w http.ResponseWriter, r *http.Request, who Visitor) {
	ctx, cancel := context.WithTimeout(r.Context(), askLimit)
	defer cancel()
	w.Header().Set("Content-Type", "application/json")
	var answer any
	answer, err := who.Client.Traffic(ctx, r.URL.Query()["service"]...)
	if e := api.AsError(err); e != nil {
		if e.Code == api.CodeNotFound {
			e = api.Errorf(e.Code, "this director runs an older version, which keeps no traffic history")
		}
		w.WriteHeader(e.Code.HTTPStatus())
		answer = e
	}
	_ = json.NewEncoder(w).Encode(answer) // fails only if the browser has disconnected
}

// serverTable is the input of the template "server-table".
type serverTable struct {
	Place   string // keeps the ids in a panel apart from those on the page
	Service string
	Servers []overview.Server
}

func newServerTable(place, service string, servers []overview.Server) serverTable {
	return serverTable{place, service, servers}
}

// serverPanel is the input of the templates "server" and "servers".
type serverPanel struct {
	URL           string // reloads the panel
	Service, Name string
	On            string // the director whose figures these are
	Servers       []overview.Server
	May           bool
	Error         *api.Error
}

// servers shows all real servers of a service.
func (s *Server) servers(w http.ResponseWriter, r *http.Request, who Visitor) {
	panel(w, r, "servers", s.loadServers(r, who))
}

// server shows the details of one real server.
func (s *Server) server(w http.ResponseWriter, r *http.Request, who Visitor) {
	p := s.loadServers(r, who)
	p.Servers = slices.DeleteFunc(p.Servers, func(rs overview.Server) bool { return rs.Name != p.Name })
	if p.Error == nil && len(p.Servers) == 0 {
		p.Error = api.Errorf(api.CodeNotFound, "%s has no real server %s", p.Service, p.Name)
	}
	panel(w, r, "server", p)
}

func (s *Server) loadServers(r *http.Request, who Visitor) serverPanel {
	ctx, cancel := context.WithTimeout(r.Context(), askLimit)
	defer cancel()
	left := s.feed.Join()
	defer left()
	v := s.feed.First(ctx)
	page := s.see(ctx, v, who, nil)
	p := serverPanel{Service: r.FormValue("of"), Name: r.FormValue("name"), May: page.May}
	p.URL = "." + r.URL.Path + "?" + url.Values{"of": {p.Service}, "name": {p.Name}}.Encode()
	service, err := findService(ctx, who.Client, v, p.Service)
	p.On, p.Servers, p.Error = service.Where(), overview.Servers(service, page.Time), api.AsError(err)
	return p
}

// findService asks the directors only for a service that the view lacks.
func findService(ctx context.Context, c *api.Client, v live.View, name string) (api.Service, error) {
	named := func(s api.Service) bool { return s.Service == name }
	q := api.ServicesRequest{ServiceQuery: node.ServiceQuery{Match: name}}
	if v.Services != nil {
		if i := slices.IndexFunc(v.Services.Services, named); i >= 0 {
			return v.Services.Services[i], nil
		}
		q.Without = slices.Collect(maps.Keys(v.Services.Silent))
	}
	page, err := c.Services(ctx, q)
	if err != nil {
		return api.Service{}, err
	}
	if i := slices.IndexFunc(page.Services, named); i >= 0 {
		return page.Services[i], nil
	}
	return api.Service{}, api.Errorf(api.CodeNotFound, "the configuration has no service %s", name)
}

// lastCheck describes the latest health check of a real server.
func lastCheck(rs node.RealServerStatus) string {
	text := "passed"
	switch {
	case rs.Sorry:
		return "none (sorry server)"
	case rs.Detail == node.NoCheck || rs.Detail == node.NotChecked:
		return rs.Detail
	case !rs.Up:
		text = "failed"
	case rs.Doubted && rs.Took == 0: // BFD_CHECK and FILE_CHECK send no probes
		return cmp.Or(rs.Detail, node.NotChecked)
	case rs.Doubted:
		text = "not passed, retrying"
	}
	if rs.Took > 0 {
		text += fmt.Sprintf(" (%.1f ms)", float64(rs.Took)/float64(time.Millisecond))
	}
	if !rs.Checked.IsZero() { // older directors do not report it
		text += ", at " + rs.Checked.UTC().Format(time.TimeOnly)
	}
	return text
}
