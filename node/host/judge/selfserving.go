package judge

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/config"
)

// selfServing finds the services that have this director as a DR or TUN real server, and lack owner_only. The parser
// gives the same finding where the file alone shows it.
func selfServing(cfg *config.Config, have map[string][]netip.Prefix, name string) (out config.Diagnostics) {
	own := map[netip.Addr]bool{}
	for _, list := range have {
		for _, p := range list {
			own[p.Addr()] = !p.Addr().IsLoopback()
		}
	}
	for _, v := range cfg.VirtualServers {
		at := slices.IndexFunc(v.RealServers, func(r *config.RealServer) bool { return own[r.Addr.V] && r.LBKind.V != "NAT" })
		if at < 0 || v.OwnerOnly || !v.Addr.Set ||
			!slices.ContainsFunc(cfg.Instances, func(i *config.Instance) bool { return i.Has(v.Addr.V) }) {
			continue
		}
		out = append(out, config.Diagnostic{Severity: config.Warning, Code: "director-is-server", Pos: v.Pos,
			Keyword: "owner_only", Hint: "add to this virtual_server: owner_only",
			Message: fmt.Sprintf("real server %v of virtual_server %s is %s itself. As a backup, it balances the "+
				"connections that it gets a second time, so some clients cannot connect", v.RealServers[at].Addr.V, v, name)})
	}
	return out
}
