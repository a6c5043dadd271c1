package judge

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"quorate/config"
)

// bgpSources looks for the source_ip of each BGP neighbor among the host's addresses.
func bgpSources(cfg *config.Config, have map[string][]netip.Prefix, name string) (out config.Diagnostics) {
	if cfg.Cluster.BGP == nil || cfg.Global.DynamicInterfaces.V {
		return nil
	}
	own := slices.Concat(slices.Collect(maps.Values(have))...)
	for _, a := range cfg.StaticAddresses {
		own = append(own, a.Prefix)
	}
	for _, n := range cfg.Cluster.BGP.Neighbors {
		src := n.Source
		if !src.Set || src.V.IsLoopback() ||
			slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == src.V }) {
			continue
		}
		out = append(out, config.Diagnostic{Severity: config.Warning, Code: "no-bgp-source", Pos: src.Pos,
			Keyword: "source_ip", Hint: "set the address per director: @DIRECTOR source_ip ADDRESS",
			Message: fmt.Sprintf("%s has no address %s, so the session with neighbor %s would stay down",
				name, src.V, n.Addr)})
	}
	return out
}

// activeOnLink warns of active-active VIPs in one of the host's subnets.
func activeOnLink(cfg *config.Config, have map[string][]netip.Prefix, name string) (out config.Diagnostics) {
	if cfg.Cluster.BGP == nil {
		return nil
	}
	own := slices.Concat(slices.Collect(maps.Values(have))...)
	for _, vip := range cfg.Cluster.BGP.ActiveActive {
		if slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() != vip.V && p.Contains(vip.V) }) {
			out = append(out, config.Diagnostic{Severity: config.Warning, Code: "active-on-link", Pos: vip.Pos,
				Keyword: "active_active", Hint: "use a VIP outside the directors' subnets, or give those clients a " +
					"host route through the router",
				Message: fmt.Sprintf("%v is in the same subnet as director %s. Clients in that subnet "+
					"bypass the router, so BGP cannot move their traffic", vip.V, name)})
		}
	}
	return out
}
