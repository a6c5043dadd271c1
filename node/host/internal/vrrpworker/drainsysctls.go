package vrrpworker

import (
	"slices"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/rtnetlink"
)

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

// ignoreMode returns the arp_ignore that changes least: 3 ignores only addresses with scope host, such as a kept
// one. If a VIP has that scope, the interface must answer for it.
func ignoreMode(c *config.Config) string {
	for _, i := range c.Instances {
		if slices.ContainsFunc(i.Addresses(), func(a config.Address) bool { return a.Scope == "host" }) {
			return "1"
		}
	}
	return "3"
}
