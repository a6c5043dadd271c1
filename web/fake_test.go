package web

import (
	"bytes"
	"encoding/json"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"quorate/api"
	"quorate/api/apitest"
	"quorate/api/health"
	"quorate/cluster"
	"quorate/config"
	"quorate/ipvs"
	"quorate/node"
	"quorate/node/announce"
	"quorate/node/directors"
)

// fake is the API of a cluster that is described in text.
type fake struct {
	mu      sync.Mutex
	status  *health.Status
	events  *api.Events
	asked   []string
	lowered string // the failing tracker of a move
	old     bool   // the director has no traffic history
}

// describe reads what apitest.Reports does, and behind a line "events" what apitest.Events does.
func (f *fake) describe(t testing.TB, text string) {
	reports, journal, _ := strings.Cut(text, "events\n")
	list, err := apitest.Reports(reports)
	if err != nil {
		t.Fatal(err)
	}
	ev, err := apitest.Events(journal)
	if err != nil {
		t.Fatal(err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.status, f.events = health.Merge("d1", list, apitest.Now), ev
}

// generations are what was pushed.
func generations() []api.GenerationInfo {
	return []api.GenerationInfo{
		{Number: 2, Author: "alice@d2", Message: "weights for the new rack", Main: "keepalived.conf", Active: true,
			Time: apitest.Now.Add(-2 * time.Minute)},
		{Number: 1, Author: "bob@d1", Message: "first", Main: "keepalived.conf", Previous: true,
			Time: apitest.Now.Add(-26 * time.Hour)},
	}
}

func (f *fake) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Has("watch") {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if r.Method != http.MethodGet {
		b, _ := io.ReadAll(r.Body)
		f.asked = append(f.asked, r.URL.Path+" "+string(b))
	}
	var v any
	path := strings.TrimPrefix(r.URL.Path, "/api/v1/")
	if f.old && path == "traffic" {
		path = "such request"
	}
	switch path {
	case "status":
		v = f.status
	case "node":
		own := api.NodeStatus{}
		if len(f.status.Routes) > 0 {
			own.BGP = &announce.Status{}
		}
		v = own
	case "events":
		v = f.events
	case "services":
		v = f.services()
	case "traffic":
		v = f.traffic(r.URL.Query()["service"])
	case "flows":
		v = api.Sync{Nodes: []api.SyncNode{{Node: "d1", Joined: true, Caught: true, Conns: 8950}}}
	case "generations":
		v = generations()
	case "generations/1", "generations/2":
		v = api.Generation{Generation: cluster.Generation{Main: "keepalived.conf", Files: config.Files{
			"keepalived.conf": "virtual_server 10.0.0.100 80 {\n    weight " + path[len(path)-1:] +
				"\n    auth_pass hidden99\n}\n"}}}
	case "moves":
		v = api.MoveAnswer{Moves: []directors.Move{{Instance: "VI_1", VIPs: []string{"10.0.0.100"}, From: "d1",
			To: "d2", Lowered: f.lowered}}}
	case "push":
		v = api.PushEvent{Step: "done", Generation: 3, Result: "active"}
	default:
		w := httptest.NewRecorder()
		w.WriteHeader(http.StatusNotFound)
		_ = json.NewEncoder(w).Encode(api.Errorf(api.CodeNotFound, "the fake has no %s", path))
		return w.Result(), nil
	}
	b, err := json.Marshal(v)
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Request: r,
		Body: io.NopCloser(bytes.NewReader(append(b, '\n')))}, err
}

// services are those of the status, with some traffic.
func (f *fake) services() *api.Services {
	out := &api.Services{Services: []api.Service{}}
	for k, s := range f.status.Services {
		x := api.Service{ServiceDetail: node.ServiceDetail{ServiceStatus: s.ServiceStatus}, On: s.On}
		if len(f.status.Routes) > 0 {
			x.Directors = f.status.Names()
		}
		x.Fronts = []node.KernelService{{Protocol: "tcp",
			Stats: ipvs.Stats{Rates: ipvs.Traffic{Conns: uint64(1204 / (k + 1))}}}}
		x.Servers = slices.Clone(x.Servers)
		for i := range x.Servers {
			rs := &x.Servers[i]
			rs.Weight, rs.Took = 1, time.Duration(800+300*i)*time.Microsecond
			if rs.Taken {
				rs.Kernel = &node.KernelServer{Active: 17}
			} else if rs.Up {
				n := x.Fronts[0].Rates.Conns / uint64(x.Up-x.Taken)
				traffic := func(n uint64) ipvs.Traffic { return ipvs.Traffic{Conns: n, PacketsIn: 14 * n, BytesIn: 2100 * n} }
				rs.Kernel = &node.KernelServer{Weight: rs.Weight, Active: uint32(3*n) + uint32(7*i),
					Inactive: uint32(2 * n), Stats: ipvs.Stats{Traffic: traffic(9000 * n), Rates: traffic(n)}}
			}
		}
		out.Services = append(out.Services, x)
	}
	return out
}

// traffic is an hour of waves that end at each service's current rate.
func (f *fake) traffic(names []string) api.TrafficHistory {
	h := api.TrafficHistory{Start: apitest.Now.Add(-time.Hour), Step: 10 * time.Second,
		Services: map[string]api.TrafficSeries{}, Missing: map[string]string{}}
	for _, n := range f.status.Nodes {
		if n.State == "unreachable" {
			h.Missing[n.Name] = "it is unreachable"
		}
	}
	for k, s := range f.services().Services {
		wave := func(scale float64) (values []*float32) {
			for age := 359.0; age >= 0; age-- {
				level := 1 - age/1200 + math.Sin(age/float64(23+9*k))/7 + math.Sin(age*age*scale)/40
				values = append(values, new(float32(scale*level*float64(s.Fronts[0].Rates.Conns))))
			}
			return values
		}
		if slices.Contains(names, s.Service) {
			h.Services[s.Service] = api.TrafficSeries{Conns: wave(1), PacketsIn: wave(14), PacketsOut: wave(0),
				BytesIn: wave(2100), BytesOut: wave(0)}
		}
	}
	return h
}

// serve makes a dashboard of the fake, for a visitor of that role.
func (f *fake) serve(t testing.TB, role api.Role) *Server {
	cl := api.NewRemoteClient("edge", f)
	s := New(Config{Client: cl, Now: func() time.Time { return apitest.Now },
		Who: func(*http.Request, string) (Visitor, bool) {
			return Visitor{Name: "alice", Role: role, Client: cl}, role != api.Anybody
		}})
	t.Cleanup(s.Close)
	return s
}
