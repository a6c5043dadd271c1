package push

import (
	"net/netip"
	"reflect"
	"slices"
	"time"

	"quorate/api"
	"quorate/api/health"
	"quorate/config"
	"quorate/node/announce"
)

// bgpSoak is how long a change of the bgp block may take to show in a director's status.
const bgpSoak = 2 * time.Second

// bgpChange is what a push changes in one director's bgp block.
type bgpChange struct {
	// reset are the neighbors whose current session says nothing about the new settings.
	reset []netip.Addr
}

// compareBGP reports whether a director's sessions or its set of routes may change.
func compareBGP(was, is *config.Config) (c bgpChange, changed bool) {
	if is == nil || is.Cluster.BGP == nil {
		return c, false
	}
	if was == nil || was.Cluster.BGP == nil {
		return c, true
	}
	old, now := announce.NewPlan("", was.Cluster.BGP, nil), announce.NewPlan("", is.Cluster.BGP, nil)
	for _, n := range now.Neighbors {
		if old.LocalAS != now.LocalAS ||
			!slices.ContainsFunc(old.Neighbors, func(o announce.Neighbor) bool { return reflect.DeepEqual(o, n) }) {
			c.reset = append(c.reset, n.Addr.Addr())
		}
	}
	return c, !reflect.DeepEqual(old, now) || was.Cluster.BGP.KernelTable.V != is.Cluster.BGP.KernelTable.V ||
		!slices.Equal(was.Cluster.ActiveVIPs(), is.Cluster.ActiveVIPs()) ||
		len(is.Cluster.RouteTracks()) > 0 // an edited script reaches the routes through two workers
}

// withoutStale returns now with the sessions marked as down that were established with the old settings.
// The bgp worker applies a generation some time after the checker worker has reported it.
func (c bgpChange) withoutStale(before, now *announce.Status) *announce.Status {
	if before == nil || now == nil {
		return now
	}
	out := *now
	out.Sessions = slices.Clone(now.Sessions)
	for i, s := range out.Sessions {
		if s.Up && slices.Contains(c.reset, s.Neighbor) && slices.ContainsFunc(before.Sessions,
			func(o announce.Session) bool { return o.Neighbor == s.Neighbor && o.Since.Equal(s.Since) }) {
			out.Sessions[i].Up, out.Sessions[i].Error = false, "the bgp worker has not applied the new settings"
		}
	}
	return &out
}

// routing returns a director's sessions and routes as evidence about generation n.
func (p *push) routing(r health.Report, n int64) *announce.Status {
	for _, h := range p.was {
		if n > 0 && h.Director == r.Member.Name && r.Status.Generation.Saved >= n {
			return p.bgp[h.Director].withoutStale(h.BGP, r.Status.BGP)
		}
	}
	return r.Status.BGP
}

// checkResets refuses new session settings for all directors in a push that cannot go in waves.
func (p *push) checkResets(together bool) error {
	if !together || p.req.Force || p.req.Again != 0 || len(p.configs) < 2 {
		return nil
	}
	for name, c := range p.configs {
		if n := len(p.bgp[name].reset); n == 0 || n < len(c.Cluster.BGP.Neighbors) {
			return nil
		}
	}
	return api.Errorf(api.CodeConflict, "this push would withdraw the routes of all directors at once. "+
		"Its VRRP changes require all directors to apply it at the same time, and its BGP changes "+
		"reset every session").
		WithHint("nothing was changed; push the BGP changes and the VRRP changes separately, or add --force")
}
