package config

import (
	"cmp"
	"net/netip"
	"slices"
)

// Heals reports whether the cluster moves an instance with that timing away from an owner that is alive but fails
// clients. By default it does with automatic fast takeover, because such a move loses nothing and runs no script.
func (c *Config) Heals(i *Instance, t Timing) bool {
	if l := lineFor(c.Cluster.Heal, i.Name); l != nil {
		return l.Value == "on" && c.Cluster.ChecksPath()
	}
	return t.AutoFast() && c.Cluster.ChecksPath()
}

// NotifiesMaster reports whether a program of the user's learns that an instance becomes MASTER. It may then change
// routes, or take a while to move an address at a provider.
func (c *Config) NotifiesMaster(i *Instance) bool {
	fifo := c.Global.NotifyFifo.Path.V != "" || c.Global.VRRPNotifyFifo.Path.V != ""
	return fifo || cmp.Or(i.NotifyMaster, i.Notify) != nil || slices.ContainsFunc(c.SyncGroups, func(g *SyncGroup) bool {
		return cmp.Or(g.NotifyMaster, g.Notify) != nil &&
			slices.ContainsFunc(g.Members, func(m Value[string]) bool { return m.V == i.Name })
	})
}

// checkHeal warns of "heal on" lines that have no effect.
func (d *decoder) checkHeal() {
	k := &d.cfg.Cluster
	for _, l := range k.Heal {
		if l.Value == "on" && !k.ChecksPath() {
			d.Warnf(l.Pos, "ignored", "heal", `delete either "heal on" or "path_checks off"`,
				`"heal on" has no effect with "path_checks off", which turns off the checks that find a failing owner`)
		}
	}
	for _, u := range d.cfg.moveUnits() {
		var on, off *Instance
		for _, i := range u.members {
			if d.cfg.Heals(i, d.cfg.Timing(i)) {
				on = i
			} else {
				off = i
			}
		}
		if on == nil || off == nil {
			continue
		}
		if l := lineFor(k.Heal, on.Name); l != nil {
			d.Warnf(l.Pos, "ignored", "heal", "name all instances of the sync group in this line",
				"sync group %s is not moved automatically, because heal is on for %s and off for %s", u.group.Name, on.Name, off.Name)
		}
	}
}

// CheckedPorts returns the ports that built-in checks test on a director, on the first VIP of each instance that tracks
// them. It omits those of vip_probe lines, and those of agents, which serve no clients.
func (c *Config) CheckedPorts() (list []netip.AddrPort) {
	for _, sc := range c.Scripts {
		k := sc.Check
		if k == nil || k.Kind == "PING_CHECK" || !k.ConnectIP.V.IsLoopback() || sc.KeepIfSilent.V {
			continue
		}
		for _, in := range c.Instances {
			if len(in.VIPs) == 0 || !slices.ContainsFunc(in.TrackScripts, func(t Track) bool { return t.Name == sc.Name }) {
				continue
			}
			t := netip.AddrPortFrom(in.VIPs[0].Prefix.Addr(), uint16(k.ConnectPort.V))
			if !slices.ContainsFunc(c.Cluster.Probes, func(p Value[netip.AddrPort]) bool { return p.V == t }) {
				list = append(list, t)
			}
		}
	}
	return list
}
