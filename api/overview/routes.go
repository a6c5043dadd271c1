package overview

import (
	"slices"
	"strings"

	"quorate/api"
	"quorate/api/health"
	"quorate/internal/rules/problem"
	"quorate/node/announce"
)

// Route is a VIP that is announced by BGP.
type Route struct {
	VIP       string
	Instance  string // empty for an active-active VIP
	Trouble   bool   // no director has a session that carries its route
	Directors []RouteShare
}

// RouteShare is one director's part in a Route.
type RouteShare struct {
	Name   Name
	Serves bool
	Text   string // its share of the traffic, or its state
	// Offset and Width place its share on a bar of length 100.
	Offset, Width float64
}

// Neighbor is a router.
type Neighbor struct {
	Addr     string
	AS       uint32
	Up, Down []string // directors
	BFD      string   // "-" without BFD
}

func (p *Page) routes(in Input, all names) {
	for _, l := range in.Status.Routes {
		if strings.Contains(l.VIP.String()+" "+l.Instance, in.Match) {
			p.Routes = append(p.Routes, newRoute(l, all))
		}
	}
	slices.SortStableFunc(p.Routes, func(a, b Route) int { return api.CompareBool(b.Trouble, a.Trouble) })
	p.MoreRoutes = max(0, len(p.Routes)-MaxAddresses)
	p.Routes = p.Routes[:len(p.Routes)-p.MoreRoutes]
	for _, l := range in.Status.Neighbors {
		p.Neighbors = append(p.Neighbors, Neighbor{Addr: l.Neighbor.String(), AS: l.RemoteAS(),
			Up: l.Directors(true), Down: l.Directors(false), BFD: l.BFD()})
	}
}

func newRoute(l health.RouteLine, all names) Route {
	r, offset := Route{VIP: l.VIP.String(), Instance: l.Instance}, 0.0
	for _, d := range l.Directors {
		if d.State == announce.Standby {
			continue
		}
		x := RouteShare{Name: all.name(d.Node), Serves: d.Serves(), Text: string(d.State), Offset: offset}
		if d.Share != nil {
			x.Width = 100 * *d.Share
		}
		if !x.Serves {
			x.Text += ", " + d.Route()
		} else if d.Share != nil {
			x.Text = d.Percent()
		}
		r.Directors, offset = append(r.Directors, x), offset+x.Width
	}
	r.Trouble = len(r.Directors) > 0 && !l.Routed()
	return r
}

// unrouted counts the VIPs for which the status reports that no router has a route.
func unrouted(s *health.Status) (n int) {
	for _, l := range s.Routes {
		if !l.Routed() && slices.ContainsFunc(s.Problems,
			func(p health.Problem) bool { return p.Code == problem.NoRoute && p.Subject == l.VIP.String() }) {
			n++
		}
	}
	return n
}
