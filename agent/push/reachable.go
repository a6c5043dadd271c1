package push

import (
	"fmt"
	"net/netip"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/api"
	"quorate/cluster"
	"quorate/config"
)

// diagMemberAddress: the configuration takes a member's address away from it.
const diagMemberAddress = "address-of-a-member"

// CheckReachable finds what would cut a member off from the others: its address as one that moves,
// or a service on the port of the cluster. A push could not repair that any more, as it would not
// arrive, so nobody may force it.
func CheckReachable(cfg *config.Config, members []cluster.Member, name string) (out config.Diagnostics) {
	at := map[netip.Addr]cluster.Member{}
	for _, m := range members {
		if a := api.HostOf(m); a.IsValid() {
			at[a] = m
		}
	}
	add := func(pos config.Pos, keyword string, m cluster.Member, is string) {
		out = append(out, config.Diagnostic{Severity: config.Error, Code: diagMemberAddress, Pos: pos,
			Keyword: keyword,
			Message: fmt.Sprintf("%s that %s uses for cluster traffic. This configuration would "+
				"disconnect %s from the cluster, so you could not push a fix", is, m.Name, m.Name),
			Hint: fmt.Sprintf("use another address, or first change the cluster address of %s with "+
				"clusterctl member address %s ADDRESS",
				m.Name, shellescape.Quote(m.Name))})
	}
	addresses := func(list []config.Address, keyword string) {
		for _, a := range list {
			if m, ok := at[a.Prefix.Addr()]; ok && (keyword != "static_ipaddress" || m.Name != name) {
				add(a.Pos, keyword, m, fmt.Sprintf("%s is the address", a.Prefix.Addr()))
			}
		}
	}
	addresses(cfg.StaticAddresses, "static_ipaddress")
	for _, r := range cfg.BGPRoutes() {
		if m, ok := at[r.VIP]; ok && r.Instance == "" {
			add(r.Pos, "active_active", m, fmt.Sprintf("%s is the address", r.VIP))
		}
	}
	for _, in := range cfg.Instances {
		addresses(in.VIPs, "virtual_ipaddress")
		addresses(in.ExcludedVIPs, "virtual_ipaddress_excluded")
	}
	for _, v := range cfg.VirtualServers {
		if _, member := at[v.Addr.V]; v.Addr.Set && !member {
			continue
		}
		on := []config.GroupEntry{{First: v.Addr.V, Last: v.Addr.V, Port: v.Port.V}}
		if v.Group.Set {
			on = nil
			for _, g := range cfg.ServerGroups {
				if g.Name == v.Group.V {
					on = g.Entries
				}
			}
		}
		for _, m := range members {
			a, err := netip.ParseAddrPort(m.Address)
			if err == nil && v.Protocol.V == "TCP" && slices.ContainsFunc(on, func(e config.GroupEntry) bool {
				return e.First.IsValid() && e.First.Compare(a.Addr()) <= 0 && a.Addr().Compare(e.Last) <= 0 &&
					(e.Port == 0 || e.Port == int(a.Port()))
			}) {
				add(v.Pos, "virtual_server", m, fmt.Sprintf("this virtual_server matches %s, the same "+
					"address and port", a))
			}
		}
	}
	return out
}
