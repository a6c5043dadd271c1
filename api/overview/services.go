package overview

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"quorate/api"
	"quorate/node"
)

// Service is a virtual server.
type Service struct {
	Name      string // "tcp 192.0.2.80:443"
	Scheduler string
	Forward   string
	On        Name // who serves it
	Up, Total int
	Trouble   bool // it has no server, or not enough
	Servers   []Server
	More      int    // servers that are up, besides Servers
	Rate      uint64 // new connections a second
	Open      uint64 // connections, of all directors those of On
	Measured  bool   // Rate and Open are known
}

// Server is a real server of a service.
type Server struct {
	Name   string
	State  string                // up, down, ordered
	Text   string                // besides the name: since when it is down and why, who took it out
	Status node.RealServerStatus // with its weight, counters and last check
}

// services are those that need somebody, and others while there is room.
func (p *Page) services(in Input, all names) {
	s := in.Status
	list := []api.Service{}
	if in.Services != nil {
		list = slices.Clone(in.Services.Services)
	}
	for _, x := range s.Services { // the worst of many may not be on the first page
		if in.Match == "" && !slices.ContainsFunc(list,
			func(o api.Service) bool { return o.Service == x.Service }) {
			list = append(list, api.Service{ServiceDetail: node.ServiceDetail{ServiceStatus: x.ServiceStatus},
				On: x.On})
		}
	}
	count := max(s.Counts.All, len(list))
	if in.Match != "" {
		count = len(list)
	}
	slices.SortStableFunc(list, func(a, b api.Service) int {
		return cmp.Or(api.CompareBool(a.Well(), b.Well()), node.CompareServices(a.Service, b.Service))
	})
	for _, x := range list[:min(len(list), MaxServices)] {
		p.Services = append(p.Services, newService(x, all, s.Time))
	}
	p.MoreServices = count - len(p.Services)
}

func newService(x api.Service, all names, now time.Time) Service {
	v := Service{Name: x.Service, Scheduler: x.Scheduler, Forward: x.Forward, On: all.name(x.On), Up: x.Up,
		Total: x.Total, Trouble: x.Lost || x.Up == 0 && x.Total > 0}
	if len(x.Directors) > 1 {
		v.On = Name{"all", Colours}
	}
	for _, f := range x.Fronts {
		v.Measured = v.Measured || !f.Missing
		v.Rate += f.Rates.Conns
	}
	for _, rs := range x.Servers {
		if rs.Kernel != nil {
			v.Open += uint64(rs.Kernel.Active)
		}
	}
	v.Servers = Servers(x, now)
	v.Servers = v.Servers[:min(len(v.Servers), MaxServers)]
	v.More = x.Total - len(v.Servers)
	return v
}

// Servers lists all real servers of a service, beginning with those that need attention.
func Servers(x api.Service, now time.Time) (list []Server) {
	for _, rs := range x.Servers {
		list = append(list, newServer(rs, now))
	}
	slices.SortStableFunc(list, func(a, b Server) int {
		return api.CompareBool(a.State == "up", b.State == "up")
	})
	return list
}

func newServer(rs node.RealServerStatus, now time.Time) Server {
	r := Server{Name: rs.Server, State: "up", Status: rs}
	switch {
	case !rs.Up && !rs.Sorry:
		r.State, r.Text = "down", "down"
		if !rs.Since.IsZero() {
			r.Text += " " + api.Ago(now.Sub(rs.Since))
		}
		if rs.Detail != "" {
			r.Text += ": " + strings.TrimPrefix(rs.Detail, rs.Server+": ")
		}
	case rs.Order != "":
		r.State, r.Text = "ordered", rs.Order
	case rs.Sorry:
		r.Text = "sorry server"
	}
	return r
}
