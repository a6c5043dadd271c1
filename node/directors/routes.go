package directors

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/node"
	"quorate/node/announce"
)

// Established counts the sessions that are up. s may be nil.
func Established(s *announce.Status) (n int) {
	if s != nil {
		for _, x := range s.Sessions {
			if x.Up {
				n++
			}
		}
	}
	return n
}

// Connected reports whether a director can reach a router. With kernel_table, the sessions belong to a
// routing daemon and are assumed to be up.
func Connected(s *announce.Status) bool {
	return s != nil && (len(s.Sessions) == 0 || Established(s) > 0)
}

// sessionsFor counts the sessions that can carry a VIP's route. s may be nil.
func sessionsFor(s *announce.Status, vip netip.Addr) (n int) {
	if s != nil {
		for _, x := range s.Sessions {
			if x.Carries(vip) {
				n++
			}
		}
	}
	return n
}

// connectedFor is Connected for the address family of a VIP.
func connectedFor(s *announce.Status, vip netip.Addr) bool {
	return s != nil && (len(s.Sessions) == 0 || sessionsFor(s, vip) > 0)
}

// Routed reports whether a router has been sent r, which is one of the routes of s.
func Routed(s *announce.Status, r announce.RouteStatus) bool {
	return r.Announced && (len(s.Sessions) == 0 ||
		slices.ContainsFunc(s.Sessions, func(x announce.Session) bool { return carries(s, x, r.VIP) }))
}

// carries reports whether a session has sent the routes of a VIP's address family. Older releases report
// a missing family only as an error, and Sent shows which. In a tie, the session has the neighbor's own.
func carries(s *announce.Status, x announce.Session, vip netip.Addr) bool {
	if !x.Up || x.Sent == 0 || x.Error == "" || x.NoIPv4 || x.NoIPv6 {
		return x.Carries(vip) && x.Sent > 0
	}
	same, other := 0, 0
	for _, r := range s.Routes {
		if r.Announced && r.VIP.Is4() == vip.Is4() {
			same++
		} else if r.Announced {
			other++
		}
	}
	return x.Sent != other || same == other && x.Neighbor.Is4() == vip.Is4()
}

// Serves counts the active-active VIPs whose traffic a director attracts. s may be nil.
func Serves(s *announce.Status) (n int) {
	for _, r := range routes(s) {
		if r.Instance == "" && r.State == announce.Active && Routed(s, r) {
			n++
		}
	}
	return n
}

func routes(s *announce.Status) []announce.RouteStatus {
	if s == nil {
		return nil
	}
	return s.Routes
}

// routeOf returns the zero value if the director has no route for the VIP.
func routeOf(s *announce.Status, vip netip.Addr) announce.RouteStatus {
	for _, r := range routes(s) {
		if r.VIP == vip {
			return r
		}
	}
	return announce.RouteStatus{}
}

// SharedVIP is an active-active VIP of a director that is being drained or undrained.
type SharedVIP struct {
	VIP netip.Addr `json:"vip"`
	// Others can take the director's traffic. Without any, a drained director keeps a demoted route,
	// unless the bgp block has "last_resort off".
	Others []string `json:"others,omitempty"`
}

// Shared lists the active-active VIPs of a director.
func (d All) Shared(name string) (list []SharedVIP) {
	from, _ := d.director(name)
	for _, r := range routes(from.BGP) {
		if r.Instance == "" {
			others, _ := d.substitutes(from, r.VIP)
			list = append(list, SharedVIP{r.VIP, others})
		}
	}
	return list
}

// substitutes returns the directors that can take a VIP's traffic, and why the rest cannot.
func (d All) substitutes(from One, vip netip.Addr) (names, reasons []string) {
	for _, x := range d.List {
		switch r := routeOf(x.BGP, vip); {
		case x.Name == from.Name:
		case r.State == "":
			reasons = append(reasons, x.Name+" does not respond, or does not have this VIP")
		case x.DrainedLocally,
			slices.ContainsFunc(d.Orders, func(o node.VIPOrder) bool { return o.Node == x.Name && o.Drains() }):
			reasons = append(reasons, x.Name+" is drained") // its route may not show that yet
		case r.State != announce.Active:
			reasons = append(reasons, x.Name+" "+r.Reason())
		case sessionsFor(x.BGP, vip) < sessionsFor(from.BGP, vip):
			reasons = append(reasons, x.Name+" has fewer established BGP sessions, so some routers may "+
				"have no route through it")
		case !Routed(x.BGP, r):
			reasons = append(reasons, x.Name+" cannot send the route over any BGP session")
		default:
			names = append(names, x.Name)
		}
	}
	return names, reasons
}

// checkRoutes refuses a drain that leaves one of a director's announced VIPs without a preferred route.
func (d All) checkRoutes(from One, moves []Move) error {
	for _, r := range routes(from.BGP) {
		if r.Instance != "" || !r.Announced || r.State == announce.NoSession || r.NoLastResort {
			continue
		}
		if names, reasons := d.substitutes(from, r.VIP); len(names) == 0 {
			return refuse("make another director available, or use --force. With --force, "+from.Name+
				" keeps announcing the VIP with a lower preference until another director serves it",
				"no other director can take the traffic of %v from %s%s", r.VIP, from.Name,
				strings.TrimSuffix(": "+strings.Join(reasons, "; "), ": "))
		}
	}
	return d.checkSessions(moves, "first drain the director that has no BGP session, so that the VIPs do "+
		"not move to it. To move them there anyway, use --force")
}

// checkSessions refuses moves that lose a route.
func (d All) checkSessions(moves []Move, alternative string) error {
	for _, m := range moves {
		if d.LosesRoute(m) {
			return refuse("repair the BGP session (see clusterctl status). Alternatively, "+alternative,
				"%s would move to %s, which has no established BGP session for its VIPs", m.Instance, m.To)
		}
	}
	return nil
}

// LosesRoute reports whether a move gives an announced instance to a director that reaches no router,
// although the current owner may.
func (d All) LosesRoute(m Move) bool {
	from, _ := d.director(m.From)
	to, _ := d.director(m.To)
	return slices.ContainsFunc(routes(to.BGP), func(r announce.RouteStatus) bool {
		return r.Instance == m.Instance && (from.BGP == nil || connectedFor(from.BGP, r.VIP)) &&
			!connectedFor(to.BGP, r.VIP)
	})
}

// RouteWarning describes Move.LosesRoute.
func (m Move) RouteWarning() string {
	return fmt.Sprintf("warning: %s has no established BGP session for %s, so routers get no route", m.To, m.Instance)
}

func (d All) activeActive(vip netip.Addr) bool {
	return slices.ContainsFunc(d.List, func(x One) bool {
		r := routeOf(x.BGP, vip)
		return r.State != "" && r.Instance == ""
	})
}
