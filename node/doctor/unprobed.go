package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"quorate/config"
)

// maxUnprobed limits the suggestions of unprobed.
const maxUnprobed = 3

// adminPorts are those of SSH and of the Prometheus node exporter, which listen on every address.
var adminPorts = []uint16{22, 9100}

// unprobed names the VIPs of a cluster on which a program listens, and that no director probes. That is no fault of
// the host, but a limit of what status can see.
func (p *patient) unprobed() (lines []string) {
	c := p.Config
	if c == nil || !p.Self.IsValid() || !c.Cluster.ChecksPath() {
		return nil
	}
	probed := map[netip.Addr]bool{}
	p.services(func(v *config.VirtualServer, _ string) { probed[v.Addr.V] = true })
	for _, t := range c.Cluster.Probes {
		probed[t.V.Addr()] = true
	}
	for _, t := range c.CheckedPorts() {
		probed[t.Addr()] = true
	}
	ports := slices.SortedFunc(slices.Values(p.Listening), func(a, b netip.AddrPort) int { return int(a.Port()) - int(b.Port()) })
	for _, in := range c.Instances {
		// A VIP beside virtual servers is often the real servers' gateway, which has no service.
		if len(in.VIPs) == 0 || c.Timing(in).Auto && c.Timing(in).DeadInterval > 0 ||
			slices.ContainsFunc(in.Addresses(), func(a config.Address) bool { return probed[a.Prefix.Addr()] }) {
			continue
		}
		vip := in.VIPs[0].Prefix.Addr()
		at := slices.IndexFunc(ports, func(l netip.AddrPort) bool {
			ours := l.Port() == p.Self.Port() || slices.Contains(adminPorts, l.Port())
			return !ours && (l.Addr().IsUnspecified() || l.Addr() == vip)
		})
		if at >= 0 && len(lines) < maxUnprobed {
			lines = append(lines, fmt.Sprintf("whether clients reach %[1]v: no director probes it. If port %[2]d is its "+
				"service, add to the cluster block: vip_probe %[1]v %[2]d", vip, ports[at].Port()))
		}
	}
	return lines
}
