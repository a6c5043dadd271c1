package config

import (
	"net/netip"
	"slices"
	"sync"
)

// serviceFacts is what the choice of a timing needs to know about virtual servers. It is collected
// in every mode of reading, including those that keep no VirtualServer.
type serviceFacts struct {
	addrs  []netip.Addr
	groups []string
	nat    []netip.Addr // real servers behind NAT, of services that are not in the tree
	fwmark bool
	sample []netip.Addr // see Config.SomeRealServers
}

// sampleSize bounds Config.SomeRealServers.
const sampleSize = 16

// SomeRealServers returns the lowest few real server addresses of the file, sorted, whether or not
// the virtual servers were kept. Fast takeover pings them to check that the network works.
func (c *Config) SomeRealServers() []netip.Addr { return c.servers }

// addSample keeps the lowest addresses, because an outline does not read services in file order.
func (f *serviceFacts) addSample(a netip.Addr) {
	if i, found := slices.BinarySearchFunc(f.sample, a, netip.Addr.Compare); !found && i < sampleSize {
		f.sample = slices.Insert(f.sample[:min(len(f.sample), sampleSize-1)], i, a)
	}
}

// add records a virtual server. kept says that it is in the tree.
func (f *serviceFacts) add(v *VirtualServer, kept bool) {
	switch {
	case v.FWMark.Set:
		f.fwmark = true
	case v.Group.Set:
		f.groups = append(f.groups, v.Group.V)
	default:
		f.addrs = append(f.addrs, v.Addr.V)
	}
	for _, r := range v.RealServers {
		f.addSample(r.Addr.V)
	}
	if !kept {
		f.nat = appendNAT(f.nat, v)
	}
}

func appendNAT(list []netip.Addr, v *VirtualServer) []netip.Addr {
	for _, r := range v.RealServers {
		if r.LBKind.V == "NAT" {
			list = append(list, r.Addr.V)
		}
	}
	return list
}

// vipUses says what the VIPs of a configuration are used for.
type vipUses struct {
	served map[netip.Addr]bool // by VIP: it carries a virtual server
	nat    func() []netip.Addr // real servers behind NAT, sorted
	fwmark bool
}

func (c *ctx) vipUses() vipUses {
	f := c.uses
	u := vipUses{served: map[netip.Addr]bool{}, fwmark: f.fwmark}
	var vips []netip.Addr
	for _, i := range c.cfg.Instances {
		for _, a := range i.Addresses() {
			vips = append(vips, a.Prefix.Addr())
		}
	}
	slices.SortFunc(vips, netip.Addr.Compare)
	mark := func(first, last netip.Addr) {
		k, _ := slices.BinarySearchFunc(vips, first, netip.Addr.Compare)
		for ; k < len(vips) && vips[k].Compare(last) <= 0; k++ {
			u.served[vips[k]] = true
		}
	}
	for _, a := range slices.Compact(f.addrs) {
		mark(a, a)
	}
	slices.Sort(f.groups)
	for _, g := range c.cfg.ServerGroups {
		if _, used := slices.BinarySearch(f.groups, g.Name); !used {
			continue
		}
		for _, e := range g.Entries {
			if e.First.IsValid() {
				mark(e.First, e.Last)
			} else {
				u.fwmark = true
			}
		}
	}
	u.nat = sync.OnceValue(func() []netip.Addr {
		list := f.nat
		for _, v := range c.cfg.VirtualServers {
			list = appendNAT(list, v)
		}
		slices.SortFunc(list, netip.Addr.Compare)
		return list
	})
	return u
}

// gateway reports whether a VIP is plausibly the default gateway of real servers behind NAT.
func (u vipUses) gateway(vip netip.Prefix) bool {
	if vip.IsSingleIP() {
		return false
	}
	servers := u.nat()
	k, _ := slices.BinarySearchFunc(servers, vip.Masked().Addr(), netip.Addr.Compare)
	return k < len(servers) && vip.Contains(servers[k])
}

// obstacle returns why the VIPs of a unit rule out automatic fast takeover, or "". Connections to a
// VIP without a virtual server end on the director itself, so a move breaks them.
func (u vipUses) obstacle(unit moveUnit) string {
	var vips []Address
	for _, i := range unit.members {
		vips = append(append(vips, i.VIPs...), i.ExcludedVIPs...)
	}
	served := func(a Address) bool { return u.served[a.Prefix.Addr()] }
	why := "no VIP has a virtual server"
	if slices.ContainsFunc(vips, served) {
		k := slices.IndexFunc(vips, func(a Address) bool { return !served(a) && !u.gateway(a.Prefix) })
		if k < 0 {
			return ""
		}
		why = vips[k].Prefix.Addr().String() + " has no virtual server"
	}
	if u.fwmark {
		why += "; for fwmark services, set dead_interval 0.3"
	}
	return why
}
