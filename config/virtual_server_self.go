package config

import "slices"

// checkSelfServing warns of a DR or TUN real server that is a director, as the bindto of a check shows. A host can tell
// that from its own addresses too; see package judge.
func (d *decoder) checkSelfServing(v *VirtualServer) {
	if v.OwnerOnly || !v.Addr.Set {
		return
	}
	for _, r := range v.RealServers {
		isSource := func(c *Check) bool { return c.BindTo.V == r.Addr.V }
		if r.LBKind.V != "NAT" && !r.Addr.V.IsLoopback() && slices.ContainsFunc(r.Checks, isSource) {
			d.Warnf(v.Pos, "director-is-server", "owner_only", "add to this virtual_server: owner_only",
				"real server %v of virtual_server %s is a director itself. As a backup, it balances the connections "+
					"that it gets a second time, so some clients cannot connect", r.Addr.V, v)
			return
		}
	}
}
