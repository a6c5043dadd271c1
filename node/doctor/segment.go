package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/node"
)

func segmentChecks() []Check {
	return []Check{
		{"link",
			"Whether the interfaces are up, the IP address is unique, and another director answers a ping",
			"this director and the VIPs that it owns are unreachable",
			(*patient).checkLink},
		{"vrid",
			"Whether another router on the segment uses the same virtual_router_id (checked only on a " +
				"host that is not in a cluster)",
			"the other router can take over the VRID, or both routers become MASTER",
			(*patient).checkVRID},
		{"adverts",
			"Whether the owner's adverts arrive (checked only if a standalone VRRP daemon runs on this host)",
			"the VIP may have two owners (split brain) or none",
			(*patient).checkAdverts},
	}
}

// Heard is a router that sends adverts.
type Heard struct {
	Dev  string
	VRID int
	Src  netip.Addr
	VIPs []netip.Addr
}

// Group is where the adverts of an interface go.
type Group struct {
	Dev string
	To  netip.Addr
}

// Groups are those of a configuration, each once.
func Groups(c *config.Config) (out []Group) {
	for _, i := range c.Instances {
		if g := (Group{i.Interface.V, group(c, i)}); len(i.UnicastPeers) == 0 && !slices.Contains(out, g) {
			out = append(out, g)
		}
	}
	return out
}

// owners are the routers that send adverts for an instance.
func (p *patient) owners(i *config.Instance) (out []Heard) {
	for _, h := range p.Heard {
		if h.Dev == i.Interface.V && h.VRID == i.VRID.V && h.Src.Is6() == (i.Family.V == 6) {
			out = append(out, h)
		}
	}
	return out
}

func (p *patient) checkLink() {
	var devs []string
	if p.Config != nil {
		for _, i := range p.Config.Instances {
			devs = append(devs, i.Interface.V)
		}
	}
	self := p.Self.Addr()
	home := slices.IndexFunc(p.names(), func(dev string) bool {
		return slices.ContainsFunc(p.Interfaces[dev].Addrs, func(a netip.Prefix) bool { return a.Addr() == self })
	})
	if home >= 0 {
		devs = append(devs, p.names()[home])
	}
	slices.Sort(devs)
	cut := false
	for _, dev := range slices.Compact(devs) {
		switch x, there := p.Interfaces[dev]; {
		case !there: // push says so, and status
		case !x.Up:
			p.add(Critical, "ip link set "+shellescape.Quote(dev)+" up", "%s is down", dev)
			cut = true
		case x.Dark:
			p.add(Critical, "", "%s has no link", dev).Note =
				"check the cable and switch port, or the virtual machine's network card"
			cut = true
		}
	}
	if p.Twin != "" {
		p.add(Critical, "", "another host (%s) also uses this director's IP address %s", p.Twin, self).Note =
			"find that host by its MAC address, for example on the switch, and change its IP address"
	}
	if cut || len(p.Paths) == 0 || slices.ContainsFunc(p.Paths, func(w Path) bool { return w.Answers }) {
		return
	}
	if self.IsValid() && home < 0 { // behind a translation of addresses it need not have it
		p.add(Critical, "", "this director's cluster address %s is not configured on any interface", self).Note =
			"add the missing address to the host; if the host now has a new address, run clusterctl member " +
				"address NAME IP"
		return
	}
	f := p.add(Warning, "", "no other director answers a ping")
	f.Why, f.Note = "this host is isolated, a firewall drops pings, or all other directors are down",
		"allow ICMP echo in the firewall; then check this host's cable, switch port and VLAN"
}

func (p *patient) checkVRID() {
	if p.Config == nil {
		return
	}
	for _, i := range p.Config.Instances {
		for _, h := range p.owners(i) {
			if !slices.ContainsFunc(i.VIPs, func(a config.Address) bool {
				return slices.Contains(h.VIPs, a.Prefix.Addr())
			}) {
				p.add(Critical, "", "%s already uses virtual_router_id %d on %s for different VIPs (%s)",
					h.Src, h.VRID, h.Dev, node.Abridge(texts(h.VIPs))).Note =
					"choose another virtual_router_id on all directors; " + p.free(h.Dev)
			}
		}
	}
}

func texts(list []netip.Addr) (out []string) {
	for _, a := range list {
		out = append(out, a.String())
	}
	return out
}

// free names a virtual_router_id that nobody has there.
func (p *patient) free(dev string) string {
	for n := 1; n < 256; n++ {
		if !slices.ContainsFunc(p.Heard, func(h Heard) bool { return h.Dev == dev && h.VRID == n }) &&
			!slices.ContainsFunc(p.Config.Instances, func(i *config.Instance) bool { return i.VRID.V == n }) {
			return fmt.Sprintf("for example, ID %d is free", n)
		}
	}
	return "however, all VRIDs are in use on " + dev
}

// holds reports whether this host has the first VIP of an instance. A link-local one counts only on
// its own link.
func (p *patient) holds(i *config.Instance) bool {
	vip := i.Scoped(i.VIPs[0])
	if vip.Link == "" {
		return p.has(vip.Addr)
	}
	on := func(dev string) bool {
		return slices.ContainsFunc(p.Interfaces[dev].Addrs, func(a netip.Prefix) bool { return a.Addr() == vip.Addr })
	}
	return on(vip.Link) || slices.ContainsFunc(node.VirtualInterfaces(p.Config),
		func(v node.VMAC) bool { return v.Parent == vip.Link && on(v.Name) })
}

func (p *patient) checkAdverts() {
	if p.Config == nil || !p.Listened || p.OtherVRRP == "" && p.Running == nil {
		return
	}
	for _, i := range p.Config.Instances {
		if len(i.UnicastPeers) > 0 || len(i.VIPs) == 0 {
			continue
		}
		owns, others := p.holds(i), p.owners(i)
		switch {
		case owns && len(others) > 0:
			f := p.add(Critical, "", "this host holds VIP %s, but %s also sends adverts for that VIP",
				i.VIPs[0].Prefix.Addr(), others[0].Src)
			f.Why = "the VIP has two owners (split brain)"
			f.Note = "check both firewalls: run clusterctl doctor on each host"
		case !owns && len(others) == 0:
			f := p.add(Critical, "",
				"no advert for vrrp_instance %s was received on %s, and this host is not the owner",
				i.Name, i.Interface.V)
			f.Why = "either the VIP has no owner, or the owner's adverts are being lost, which can cause " +
				"split brain"
			f.Note = "if another host is the owner, the network is dropping multicast: configure " +
				"unicast_peer, or check IGMP snooping"
		}
	}
}
