package health

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/internal/rules/problem"
	"quorate/node"
	"quorate/node/announce"
	"quorate/node/directors"
)

// RouteLine is one VIP that is announced by BGP.
type RouteLine struct {
	VIP       netip.Addr      `json:"vip"`
	Instance  string          `json:"instance,omitempty"` // empty for an active-active VIP
	Directors []DirectorRoute `json:"directors"`          // those that answered
}

// DirectorRoute is one director's route for a VIP.
type DirectorRoute struct {
	Node      string         `json:"node"`
	State     announce.State `json:"state"`
	Since     time.Time      `json:"since,omitzero"`
	Announced bool           `json:"announced"`
	Routed    bool           `json:"routed"` // announced over an established session, or in kernel_table
	MED       uint32         `json:"med,omitempty"`
	// Packets is the rate of incoming packets in the latest traffic sample, or 0 once the route is withdrawn.
	Packets float64 `json:"packets_per_second"`
	// Share is this director's part of the VIP's Packets, from 0 to 1. It is absent without traffic.
	Share *float64 `json:"share,omitempty"`
	// Script is the tracked vrrp_script that fails or has no recent result. Detail says why it fails.
	Script string `json:"script,omitempty"`
	Detail string `json:"detail,omitempty"`
	// NoLastResort says that the director withdraws the route even if no other replaces it.
	NoLastResort bool `json:"no_last_resort,omitempty"`

	pending bool // not Routed, but about to be, or kept by the routers during a graceful restart
	lost    bool // the director has lost a BGP or BFD session, which is a problem of its own
}

// Serves reports whether the routers have this route at its best preference.
func (d DirectorRoute) Serves() bool { return d.Routed && d.State == announce.Active }

// Route says in one word what the routers have from this director.
func (d DirectorRoute) Route() string {
	switch {
	case !d.Announced:
		return "withdrawn"
	case !d.Routed:
		return "unsent"
	case d.State != announce.Active:
		return "demoted"
	}
	return "announced"
}

// Percent formats Share.
func (d DirectorRoute) Percent() string {
	if d.Share == nil {
		return "-"
	}
	return fmt.Sprintf("%.0f%%", 100**d.Share)
}

// Reason explains the state, with the director as the implied subject.
func (d DirectorRoute) Reason() string {
	if d.State == announce.Active && !d.Routed {
		return "cannot send the route over any BGP session"
	}
	return announce.RouteStatus{State: d.State, Script: d.Script, Detail: d.Detail}.Reason()
}

// Routed reports whether a router has any route for the VIP.
func (l RouteLine) Routed() bool {
	return slices.ContainsFunc(l.Directors, func(d DirectorRoute) bool { return d.Routed })
}

// Of returns a director's route, and false if that director did not report one.
func (l RouteLine) Of(name string) (DirectorRoute, bool) {
	for _, d := range l.Directors {
		if d.Node == name {
			return d, true
		}
	}
	return DirectorRoute{}, false
}

// Reasons explains the state of each director, except the backups of an instance.
func (l RouteLine) Reasons() string {
	var reasons []string
	names := map[string][]string{}
	for _, d := range l.Directors {
		if why := d.Reason(); d.State != announce.Standby {
			if names[why] = append(names[why], d.Node); len(names[why]) == 1 {
				reasons = append(reasons, why)
			}
		}
	}
	for i, why := range reasons {
		if reasons[i] = strings.Join(names[why], ", ") + " " + why; len(names[why]) > 1 {
			reasons[i] = "each of " + reasons[i]
		}
	}
	return cmp.Or(strings.Join(reasons, "; "), "no director owns "+l.Instance)
}

// Route returns the line of a VIP, and false if the VIP is not announced by BGP.
func (s *Status) Route(vip netip.Addr) (RouteLine, bool) {
	for _, l := range s.Routes {
		if l.VIP == vip {
			return l, true
		}
	}
	return RouteLine{}, false
}

func (s *Status) mergeRoutes(reports []Report) {
	index, unknown := map[netip.Addr]int{}, false
	for _, r := range reports {
		bgp := r.Status.Routing()
		if bgp == nil {
			unknown = unknown || !r.Member.Witness && (r.Status == nil || r.Status.BGP != nil)
			continue
		}
		for _, x := range bgp.Routes {
			if _, seen := index[x.VIP]; !seen {
				index[x.VIP] = len(s.Routes)
				s.Routes = append(s.Routes, RouteLine{VIP: x.VIP, Instance: x.Instance})
			}
			d := DirectorRoute{Node: r.Member.Name, State: x.State, Since: x.Since, Announced: x.Announced,
				Routed: directors.Routed(bgp, x), MED: x.MED, pending: routePending(r.Status, x),
				Script: x.Script, Detail: x.Detail, NoLastResort: x.NoLastResort,
				lost: slices.ContainsFunc(bgp.Sessions, func(x announce.Session) bool { return !x.Up || x.BFD == "down" })}
			if x.Announced {
				d.Packets = min(max(r.Status.VIPPackets[x.VIP.String()], 0), math.MaxFloat32)
			}
			l := &s.Routes[index[x.VIP]]
			l.Directors = append(l.Directors, d)
		}
	}
	for _, l := range s.Routes {
		l.setShares()
		s.checkRoute(l, unknown, reports)
	}
}

// routePending reports whether a route is on its way to a router, or the bgp worker is restarting. An
// active-active route leaves the active state when the restart time is over. An owner's route never does,
// so the bgp.down condition is its limit.
func routePending(st *api.NodeStatus, r announce.RouteStatus) bool {
	return r.State == announce.Active && slices.ContainsFunc(st.BGP.Sessions, func(x announce.Session) bool {
		if x.Up {
			return x.Error == "" && x.Carries(r.VIP)
		}
		return x.Flaps == 0 && (r.Instance == "" || !knows(st, node.EventBGPDown, x.Neighbor.String()))
	})
}

func (l RouteLine) setShares() {
	total := 0.0
	for _, d := range l.Directors {
		total += d.Packets
	}
	for i := 0; total > 0 && i < len(l.Directors); i++ {
		l.Directors[i].Share = new(l.Directors[i].Packets / total)
	}
}

// checkRoute reports the problems of one VIP. unknown says that some director's routes are not known.
func (s *Status) checkRoute(l RouteLine, unknown bool, reports []Report) {
	why := "clusterctl why " + shellescape.Quote(l.VIP.String())
	todo := why
	if len(s.Routes) > downShown { // so that Grouped joins the lines
		todo = "run clusterctl why with one of the VIPs"
	}
	note := func(v Verdict, kind node.EventKind, text, todo string) {
		p := s.note(v, Code(kind), l.VIP.String(), l.VIP.String()+": "+text, todo)
		if p.Kind = kind; todo == why {
			p.fix("", "clusterctl", "why", p.Subject)
		}
	}
	some := func(f func(DirectorRoute) bool) bool { return slices.ContainsFunc(l.Directors, f) }
	switch {
	case l.Routed() && !unknown &&
		!some(func(d DirectorRoute) bool { return d.Routed && d.State != announce.CheckFailed }):
		note(Critical, node.EventKind(problem.RouteUnserved), "NOT SERVED, but still announced as a last resort: "+
			l.Reasons(), `repair the service. If another site can serve the VIP, add "last_resort off" to the bgp block`)
	case l.Routed():
		// A drain, a lost session and a script have lines of their own.
		impaired := l
		impaired.Directors = slices.DeleteFunc(slices.Clone(l.Directors), func(d DirectorRoute) bool {
			return d.Serves() || d.State == announce.Drained || d.State == announce.NoSession && d.lost ||
				d.State == announce.CheckFailed || d.State == announce.CheckStale || l.Instance != ""
		})
		if len(impaired.Directors) > 0 {
			note(Degraded, node.EventRouteDemoted, "some directors have no active route: "+
				impaired.Reasons(), todo)
		} else if !some(DirectorRoute.Serves) && !unknown && s.Standalone == "" {
			note(Degraded, node.EventRouteDemoted, "no director has an active route, so routers are using "+
				"last-resort (demoted) routes: "+l.Reasons(), todo)
		}
	case !some(func(d DirectorRoute) bool { return d.State != announce.Standby }):
		// A missing or foreign owner is reported with its instance.
		if slices.ContainsFunc(s.VIPs, func(v VIPLine) bool { return v.Instance == l.Instance && len(v.Owners) > 0 }) {
			note(Degraded, node.EventRouteWithheld, "the VIP's owner has not announced the route yet", todo)
		}
	case !unknown && !some(func(d DirectorRoute) bool { return d.State != announce.Drained || !d.NoLastResort }):
		note(Degraded, node.EventKind(problem.RouteDrained),
			"the route is withdrawn, so only other sites can serve the VIP: "+l.Reasons(),
			"after the maintenance, run clusterctl undrain for each director")
	case some(func(d DirectorRoute) bool { return d.pending }):
		note(Degraded, node.EventRouteWithheld, "the route has not been sent to a router yet; during a "+
			"graceful restart, routers keep the previous route", "this takes a few seconds")
	case unknown && s.ownFault(reports) != "":
		note(Degraded, node.EventRouteWithheld, s.From+" cannot determine which directors announce this VIP",
			s.ownRemedy(reports))
	case unknown:
		note(Critical, node.EventRouteWithdrawn, "NO ROUTE announced by any reachable member: "+l.Reasons(), todo)
	default:
		note(Critical, node.EventRouteWithdrawn, "NO ROUTE: "+l.Reasons(), todo)
	}
}
