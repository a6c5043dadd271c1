package inspect

import (
	"context"
	"net/netip"
	"slices"

	"quorate/agent/fleet"
	"quorate/cluster"
	"quorate/node/announce"
	"quorate/node/directors"
)

// activeView says how to merge what the directors report about active-active VIPs.
type activeView struct {
	vips     map[netip.Addr]bool // empty if there are none
	director string              // one that serves them
	synced   bool                // its kernel also has the other directors' connections
}

// active asks other members only if this one is a witness, or has active-active VIPs and serves none. It
// does not ask those in without.
func (s *Service) active(ctx context.Context, without []string) activeView {
	own := s.Fleet.Own()
	v := activeView{activeVIPs(own.BGP), own.Name, false}
	if len(v.vips) > 0 {
		v.synced = s.Flows().Joined
	}
	if !own.Store.Self.Witness && (len(v.vips) == 0 || directors.Serves(own.Routing()) > 0) {
		return v
	}
	others := slices.DeleteFunc(slices.Clone(s.Fleet.All()),
		func(m cluster.Member) bool { return m.Name == own.Name || slices.Contains(without, m.Name) })
	reports := s.Fleet.ReportsOf(ctx, others)
	ctx, cancel := context.WithTimeout(ctx, fleet.StatusBudget)
	defer cancel()
	for _, r := range reports {
		if directors.Serves(r.Status.Routing()) == 0 {
			continue
		}
		if f, err := s.Fleet.Client(r.Member).OwnFlows(ctx); err == nil {
			return activeView{activeVIPs(r.Status.BGP), r.Member.Name, f.Joined}
		}
	}
	return v
}

func activeVIPs(b *announce.Status) map[netip.Addr]bool {
	if b == nil {
		return nil
	}
	vips := map[netip.Addr]bool{}
	for _, r := range b.Routes {
		if r.Instance == "" {
			vips[r.VIP] = true
		}
	}
	return vips
}
