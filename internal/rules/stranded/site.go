package stranded

import (
	"net/netip"
	"slices"
	"time"

	"quorate/config"
)

// MaxVIPs keeps a notice within the size of one message.
const MaxVIPs = 256

// MaxDrained is the number of those to which drain_connections applies. Each has longer entries, and during a
// drain its own rules.
const MaxDrained = 64

// Site is what a configuration says about releasing clients.
type Site struct {
	VIPs []VIP
	// Omitted counts the VIPs beyond MaxVIPs, and Undrained those beyond MaxDrained.
	Omitted, Undrained int
	// marks says that LVS chooses connections by firewall mark, so that any port may belong to it.
	marks bool
}

// VIP is an address whose clients are released.
type VIP struct {
	Addr     netip.Addr
	Instance string
	// Interface is that of the instance.
	Interface string
	// DrainTime is that of drain_connections, or 0.
	DrainTime time.Duration
	// Link is the interface on the VIP's segment: with use_vmac, the parent.
	Link string
	// byDefault says that no line asks for the release. It then needs proof that the former owner is no primary.
	byDefault bool
	balanced  []uint16 // the TCP ports of LVS; 0 stands for all
	// takeoverTime is more than a backup needs to replace a dead owner.
	takeoverTime time.Duration
}

// SiteOf returns the VIPs of the instances with release_clients, which drain_connections implies. A
// link-local VIP is left out, because its clients' addresses do not say which link they are on.
func SiteOf(c *config.Config) (s Site) {
	if len(c.Cluster.ReleaseClients)+len(c.Cluster.DrainConnections) == 0 && len(c.Primaries()) == 0 {
		return s
	}
	following, seen := c.PrimaryFollowers(), map[netip.Addr]bool{}
	for _, in := range c.Instances {
		drainTime := c.Cluster.DrainTime(in.Name)
		if following[in.Name] {
			drainTime = 0
		}
		if drainTime == 0 && !c.Cluster.ReleasesClients(in.Name, following[in.Name]) {
			continue
		}
		for _, v := range in.Addresses() {
			a := v.Prefix.Addr()
			switch {
			case seen[a] || a.Is6() && a.IsLinkLocalUnicast():
			case len(s.VIPs) == MaxVIPs:
				s.Omitted++
			default:
				byDefault := drainTime == 0 && !c.Cluster.ReleasesClients(in.Name, false)
				s.add(VIP{a, in.Name, in.Interface.V, drainTime, in.DevOf(v), byDefault, balancedPorts(c, a),
					4 * in.AdvertInt.V})
			}
			seen[a] = true
		}
	}
	s.marks = usesMarks(c)
	return s
}

func (s *Site) add(v VIP) {
	if v.DrainTime > 0 && len(s.Drained()) == MaxDrained {
		v.DrainTime, s.Undrained = 0, s.Undrained+1
	}
	s.VIPs = append(s.VIPs, v)
}

// Drained returns the VIPs with drain_connections.
func (s Site) Drained() []VIP {
	return slices.DeleteFunc(slices.Clone(s.VIPs), func(v VIP) bool { return v.DrainTime == 0 })
}

// Addrs returns the addresses of the VIPs.
func (s Site) Addrs() (list []netip.Addr) {
	for _, v := range s.VIPs {
		list = append(list, v.Addr)
	}
	return list
}

// entriesOf returns the addresses and marks of a virtual server.
func entriesOf(c *config.Config, v *config.VirtualServer) []config.GroupEntry {
	for _, g := range c.ServerGroups {
		if v.Group.Set && g.Name == v.Group.V {
			return g.Entries
		}
	}
	return []config.GroupEntry{{First: v.Addr.V, Last: v.Addr.V, Port: v.Port.V, FWMark: int64(v.FWMark.V)}}
}

func balancedPorts(c *config.Config, a netip.Addr) (ports []uint16) {
	for _, v := range c.VirtualServers {
		for _, e := range entriesOf(c, v) {
			if v.Protocol.V == "TCP" && e.First.Compare(a) <= 0 && a.Compare(e.Last) <= 0 {
				ports = append(ports, uint16(e.Port))
			}
		}
	}
	return ports
}

func usesMarks(c *config.Config) bool {
	return slices.ContainsFunc(c.VirtualServers, func(v *config.VirtualServer) bool {
		return slices.ContainsFunc(entriesOf(c, v), func(e config.GroupEntry) bool { return e.FWMark != 0 })
	})
}

// Services are some VIPs, without the ports that LVS balances. A director that is also a real server has sockets on
// those ports, and their connections survive a move.
type Services map[netip.Addr]VIP

// Has reports whether a local address and port is one of the services.
func (s Services) Has(local netip.AddrPort) bool {
	v, is := s[local.Addr()]
	return is && v.serves(local.Port())
}

func (v VIP) serves(port uint16) bool {
	return !slices.Contains(v.balanced, port) && !slices.Contains(v.balanced, 0)
}
