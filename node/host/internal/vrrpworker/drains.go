package vrrpworker

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/rtnetlink"
)

// bridgeFor is how long the checker worker has to take over a kept address.
const bridgeFor = 3 * time.Second

// bridge keeps a VIP on lo before a healthy owner removes it. Without either address, a host that forwards
// would route the packets that still arrive, and might masquerade or reject them. The checker worker
// reports any failure, because it does the same a moment later.
func (w *worker) bridge(a netip.Addr) {
	vips := w.standings.site.VIPs
	at := slices.IndexFunc(vips, func(v stranded.VIP) bool { return v.Addr == a && v.DrainTime > 0 })
	if at < 0 {
		return
	}
	v := vips[at]
	isRelieved := func(d node.Detail) bool { return d.Config.Name == v.Instance && d.Relieved }
	if !slices.ContainsFunc(w.machine.Details(), isRelieved) {
		return
	}
	w.install.AfterQueued(func() {
		networks, err := rtnetlink.Networks()
		if err == nil && len(keptaddr.Missing(a, v.Link, networks)) == 0 && keptaddr.List()[a] == 0 {
			_ = keptaddr.Add(a, bridgeFor)
		}
	})
}

// removeKept runs before the sysctls are restored, after which the host would answer ARP for a kept address.
func (w *worker) removeKept() {
	for _, v := range w.standings.site.Drained() {
		w.report.SetError("kept address "+v.Addr.String(), keptaddr.Remove(v.Addr))
	}
}

// drainSysctls keep the host from using a VIP in ARP while it finishes that VIP's connections. They stay set
// for as long as the daemon runs, so that they outlast any kept address.
func drainSysctls(c *config.Config, site stranded.Site) (list []rtnetlink.Setting) {
	var links []string
	for _, v := range site.Drained() {
		if v.Addr.Is4() && !slices.Contains(links, v.Link) {
			links = append(links, v.Link)
		}
	}
	for _, link := range links {
		list = append(list, rtnetlink.Setting{Path: keptaddr.Sysctl(link, "arp_announce"), Value: "2"})
		ignore := rtnetlink.Setting{Path: keptaddr.Sysctl(link, "arp_ignore"), Value: ignoreMode(c)}
		isSame := func(s rtnetlink.Setting) bool { return s.Path == ignore.Path }
		isParent := slices.ContainsFunc(parentSysctls(node.VirtualInterfaces(c)), isSame)
		if !isParent && (!keptaddr.Ignores(link) || readSysctl(ignore.Path) == ignore.Value) {
			list = append(list, ignore)
		}
	}
	return list
}

// ignoreMode returns the arp_ignore that changes least: 3 ignores only addresses with scope host, such as a
// kept one. If a VIP has that scope, the interface must answer for it.
func ignoreMode(c *config.Config) string {
	for _, i := range c.Instances {
		if slices.ContainsFunc(i.Addresses(), func(a config.Address) bool { return a.Scope == "host" }) {
			return "1"
		}
	}
	return "3"
}
