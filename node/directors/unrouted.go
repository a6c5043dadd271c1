package directors

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/node/announce"
)

// Unrouted lists the BGP sessions and routes that a push has lost. Each key describes one loss and stays
// the same while it lasts. Its value is the latest known cause, or "". Neighbors and VIPs that the push has
// removed are no loss, and neither is anything that was already down.
func Unrouted(was, is []Health) map[string]string {
	lost := map[string]string{}
	before, now, owned := routedVIPs(was), routedVIPs(is), owners(was)
	for _, h := range is {
		i := slices.IndexFunc(was, func(o Health) bool { return o.Director == h.Director })
		if i < 0 || h.BGP == nil {
			continue
		}
		for _, s := range lostSessions(was[i].BGP, h.BGP) {
			lost[fmt.Sprintf("%s: the BGP session with %v is down", h.Director, s.Neighbor)] = s.Error
		}
		for _, r := range h.BGP.Routes {
			routed, listed := before[r.VIP]
			leftVRRP := !listed && r.Instance == "" && len(owned[r.VIP.String()]) > 0
			if (routed || leftVRRP) && !now[r.VIP] {
				key := fmt.Sprintf("no router has a route for %v", r.VIP)
				cause := lost[key]
				if r.Script != "" {
					cause = h.Director + " " + r.Reason()
				}
				lost[key] = cause
			}
			if r.State == announce.Unprogrammed && routeOf(was[i].BGP, r.VIP).State != r.State {
				lost[fmt.Sprintf("%s does not announce %v", h.Director, r.VIP)] = "it " + r.Reason()
			}
		}
	}
	return lost
}

// lostSessions returns the sessions that went down, and new ones that fail to replace a working one.
func lostSessions(was, is *announce.Status) (lost []announce.Session) {
	if !Connected(was) {
		return nil
	}
	fewer := Established(is) < max(Established(was), 1)
	for _, s := range is.Sessions {
		i := slices.IndexFunc(was.Sessions, func(o announce.Session) bool { return o.Neighbor == s.Neighbor })
		if !s.Up && (i < 0 && fewer || i >= 0 && was.Sessions[i].Up) {
			lost = append(lost, s)
		}
	}
	return lost
}

// routedVIPs reports for each VIP of a bgp block whether a router has a route for it.
func routedVIPs(all []Health) map[netip.Addr]bool {
	routed := map[netip.Addr]bool{}
	for _, h := range all {
		for _, r := range routes(h.BGP) {
			routed[r.VIP] = routed[r.VIP] || Routed(h.BGP, r)
		}
	}
	return routed
}
