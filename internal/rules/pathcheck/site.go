package pathcheck

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"quorate/config"
)

// family is an index: 0 for IPv4, 1 for IPv6.
type family int

func familyOf(a netip.Addr) family {
	if a.Is6() {
		return 1
	}
	return 0
}

// vip is what the configuration says about an address.
type vip struct {
	dev, instance string
	probed        bool // it has a TCP service that the backups probe
	bypassed      bool // all its services use DR or TUN, so no reply passes a director
}

// site is the part of a configuration that matters here.
type site struct {
	vips    map[netip.Addr]vip
	sorted  [2][]netip.Addr
	named   []netip.AddrPort // by vip_probe
	checked []netip.AddrPort // see config.Config.CheckedPorts
	// screened are the first TCP services in the file, which are the same on all directors.
	screened []netip.AddrPort
	tls      []TLSPort
	checks   bool // path_checks
	member   bool // of a cluster
	// hasPorts says that the file names ports of the VIPs, which the host checks need.
	hasPorts bool
	// notifies says that a takeover runs a program of the user's. scripted also covers virtual_routes.
	notifies, scripted bool
}

func siteOf(c *config.Config, member bool) site {
	s := site{vips: map[netip.Addr]vip{}, checked: c.CheckedPorts(), checks: c.Cluster.ChecksPath(), member: member}
	for _, p := range c.Cluster.Probes {
		s.named = append(s.named, p.V)
	}
	s.hasPorts, s.screened, s.tls = len(c.VirtualServers)+len(s.local()) > 0, s.local(), tlsPorts(c, s.local())
	probed, replies, balanced := map[netip.Addr]bool{}, map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for _, t := range s.local() {
		probed[t.Addr()], replies[t.Addr()] = true, true
	}
	for _, v := range c.VirtualServers {
		a, isNAT := v.Addr.V, func(r *config.RealServer) bool { return r.LBKind.V == "NAT" }
		balanced[a], replies[a] = true, replies[a] || slices.ContainsFunc(v.RealServers, isNAT)
		if v.Protocol.V == "TCP" && v.Port.V != 0 && a.IsValid() {
			probed[a], s.screened = true, append(s.screened, netip.AddrPortFrom(a, uint16(v.Port.V)))
		}
	}
	s.screened = slices.Clone(s.screened[:min(len(s.screened), maxScreened)])
	for _, in := range c.Instances {
		s.notifies = s.notifies || c.NotifiesMaster(in)
		s.scripted = s.scripted || s.notifies || len(in.VirtualRoutes) > 0
		for _, address := range in.Addresses() {
			a := address.Prefix.Addr()
			s.vips[a] = vip{cmp.Or(address.Dev, in.Interface.V), in.Name, probed[a], balanced[a] && !replies[a]}
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(s.vips), netip.Addr.Compare) {
		s.sorted[familyOf(a)] = append(s.sorted[familyOf(a)], a)
	}
	return s
}

// local returns the ports of programs on the directors.
func (s *site) local() []netip.AddrPort { return slices.Concat(s.named, s.checked) }

func (s *site) hasVIP(a netip.Addr) bool {
	_, is := s.vips[a]
	return is
}

func (s *site) examines() bool { return s.checks && s.hasPorts }

func (s *site) watchesGateway(f family) bool { return s.checks && s.member && len(s.sorted[f]) > 0 }

func (s *site) watchesClients() bool { return s.checks && (s.member || s.hasPorts) }

// on returns the VIPs of a family on an interface.
func (s *site) on(f family, dev string) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(s.sorted[f]), func(a netip.Addr) bool { return s.vips[a].dev != dev })
}

// carries reports whether the replies of some VIP can take a route.
func (s *site) carries(r Route) bool {
	isOn := func(a netip.Addr) bool { return s.vips[a].dev == r.Dev }
	return r.Gateway.IsValid() && !s.hasVIP(r.Gateway) && slices.ContainsFunc(s.sorted[familyOf(r.Gateway)], isOn)
}
