package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
)

func addressChecks() []Check {
	return []Check{
		{"forwarding",
			"Whether IP forwarding is enabled, which lvs_method NAT needs",
			"the kernel drops replies from the real servers",
			(*patient).checkForwarding},
		{"redirects",
			"Whether the director sends ICMP redirects (send_redirects) to NAT real servers in the VIP's subnet",
			"ICMP redirects make replies bypass the director, and clients drop those replies",
			(*patient).checkRedirects},
		{"rp-filter",
			"Whether rp_filter is strict while client traffic and the default route use different interfaces",
			"the kernel drops client packets whose reply would leave through another interface",
			(*patient).checkReversePath},
		{"arp",
			"Whether arp_ignore and arp_announce are correct on all interfaces in a VIP's subnet",
			"clients resolve the VIP to the wrong MAC address, or not at all",
			(*patient).checkARP},
		{"vip-on-lo",
			"Whether a VIP is permanently configured on lo",
			"this director accepts packets for the VIP even when it is not the owner",
			(*patient).checkLoopback},
		{"nonlocal-bind",
			"Whether a local program binds to a VIP while net.ipv4.ip_nonlocal_bind is off",
			"a program that binds to the VIP cannot start on a backup, so it is down after a failover",
			(*patient).checkNonlocal},
		{"cloud",
			"Whether the host runs in a cloud, or on VMware with use_vmac; such networks may drop adverts " +
				"or gratuitous ARP",
			"clients may not reach the VIP after a failover",
			(*patient).checkCloud},
		{"loss",
			"Packet loss to the other directors",
			"clients wait for retransmissions, health checks fail and adverts are lost",
			(*patient).checkLoss},
		{"mtu",
			"Whether packets of the interface's full MTU reach the other directors",
			"clients' connections hang, although small packets pass",
			(*patient).checkMTU},
		{"multicast",
			"Whether the host sends IGMP reports for the VRRP group: net.ipv4.igmp_link_local_mcast_reports",
			"a switch with IGMP snooping may not forward adverts to this host",
			(*patient).checkIGMP},
	}
}

// vips are the virtual addresses, each with its interface.
func (p *patient) vips(each func(a netip.Addr, dev string, i *config.Instance)) {
	if p.Config == nil {
		return
	}
	for _, i := range p.Config.Instances {
		for _, list := range [][]config.Address{i.VIPs, i.ExcludedVIPs} {
			for _, a := range list {
				dev := a.Dev
				if dev == "" {
					dev = i.Interface.V
				}
				each(a.Prefix.Addr(), dev, i)
			}
		}
	}
}

// translated are real servers with NAT that are no addresses of this host.
func (p *patient) translated(each func(v *config.VirtualServer, r *config.RealServer, dev string)) {
	p.services(func(v *config.VirtualServer, dev string) {
		for _, r := range v.RealServers {
			if r.LBKind.V == "NAT" && !p.has(r.Addr.V) {
				each(v, r, dev)
			}
		}
	})
}

func (p *patient) has(a netip.Addr) bool {
	for _, i := range p.Interfaces {
		if slices.ContainsFunc(i.Addrs, func(x netip.Prefix) bool { return x.Addr() == a }) {
			return true
		}
	}
	return false
}

func (p *patient) checkForwarding() {
	defer func() { p.vip = netip.Addr{} }()
	p.translated(func(v *config.VirtualServer, r *config.RealServer, _ string) {
		p.vip = v.Addr.V
		name := map[bool]string{false: "net/ipv4/ip_forward",
			true: "net/ipv6/conf/all/forwarding"}[r.Addr.V.Is6()]
		if p.sysctl(name) == 0 {
			p.blocked = append(p.blocked, netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V)))
			p.add(Critical, setSysctl(dotted(name)+"=1"), "%s is 0, but real server %s uses lvs_method NAT, "+
				"which needs forwarding",
				dotted(name), r.Addr.V)
		}
	})
}

// dotted is a sysctl as most people write it. Interfaces with a dot keep the slashes.
func dotted(name string) string {
	if strings.Contains(name, ".") {
		return name
	}
	return strings.ReplaceAll(name, "/", ".")
}

func (p *patient) checkRedirects() {
	p.translated(func(v *config.VirtualServer, r *config.RealServer, dev string) {
		if v.Addr.V.Is6() || p.towards(r.Addr.V) != dev || dev == "" ||
			p.perInterface(dev, "send_redirects") < 1 {
			return
		}
		p.add(Warning, setSysctl("net.ipv4.conf.all.send_redirects=0",
			dotted("net/ipv4/conf/"+dev+"/send_redirects")+"=0"),
			"send_redirects is on, and real server %s is reached through the same interface (%s) as the VIP",
			r.Addr.V, dev).Note =
			"also run sysctl -w net.ipv4.conf.all.accept_redirects=0 on each real server. If clients are " +
				"in the real servers' subnet, use lvs_method DR"
	})
}

func (p *patient) checkReversePath() {
	p.ingress(func(a netip.Addr, dev string) {
		if out := p.Default; a.Is6() || out == "" || out == dev || p.perInterface(dev, "rp_filter") != 1 {
			return
		}
		p.add(Warning, setSysctl(dotted("net/ipv4/conf/"+dev+"/rp_filter")+"=2"),
			"rp_filter is strict on %s, where client traffic for %s arrives, but the default route uses "+
				"%s", dev,
			a, p.Default)
	})
}

func (p *patient) checkARP() {
	p.vips(func(a netip.Addr, dev string, i *config.Instance) {
		if a.Is6() || p.announced(i) || i.UseVMAC != nil { // clusterd sets what a VMAC needs
			return
		}
		hasHostScope := slices.ContainsFunc(i.Addresses(),
			func(v config.Address) bool { return v.Prefix.Addr() == a && v.Scope == "host" })
		if n := p.perInterface(dev, "arp_ignore"); n == 8 || n == 3 && hasHostScope {
			p.add(Critical, setSysctl("net.ipv4.conf.all.arp_ignore=1",
				dotted("net/ipv4/conf/"+dev+"/arp_ignore")+"=1"),
				"arp_ignore is %d on %s, so ARP requests for %s get no reply", n, dev, a)
		}
		for _, other := range p.names() {
			twin := other != dev && other != "lo" && p.Interfaces[other].Up &&
				slices.ContainsFunc(p.Interfaces[other].Addrs,
					func(x netip.Prefix) bool { return x.Contains(a) && x.Bits() < 32 }) &&
				slices.ContainsFunc(p.Interfaces[dev].Addrs,
					func(x netip.Prefix) bool { return x.Contains(a) && x.Bits() < 32 })
			if twin && (p.perInterface(other, "arp_ignore") < 1 ||
				p.perInterface(other, "arp_announce") < 2) {
				p.add(Warning, setSysctl("net.ipv4.conf.all.arp_ignore=1",
					"net.ipv4.conf.all.arp_announce=2"),
					"interfaces %s and %s are in the same subnet, and both answer ARP for %s", dev, other, a)
			}
		}
	})
}

// names are those of the interfaces, in order.
func (f *Facts) names() []string {
	out := make([]string, 0, len(f.Interfaces))
	for name := range f.Interfaces {
		out = append(out, name)
	}
	slices.Sort(out)
	return out
}

func (p *patient) checkLoopback() {
	p.vips(func(a netip.Addr, dev string, i *config.Instance) {
		for _, x := range p.Interfaces["lo"].Addrs {
			if config.ScopedOn(x.Addr(), "lo") == config.ScopedOn(a, dev) && i.Interface.V != "lo" &&
				(dev != "lo" || !p.announced(i)) {
				p.add(Critical, "ip addr del "+shellescape.Quote(x.String())+" dev lo",
					"VIP %s is configured on lo", a).Note =
					"find what adds the VIP to lo at boot (for example a real server setup script or " +
						"quorate-realserver-*.service)"
			}
		}
	})
}

func (p *patient) checkNonlocal() {
	balanced := map[netip.Addr]bool{}
	p.services(func(v *config.VirtualServer, _ string) { balanced[v.Addr.V] = true })
	p.vips(func(a netip.Addr, _ string, _ *config.Instance) {
		name := map[bool]string{false: "net/ipv4/ip_nonlocal_bind",
			true: "net/ipv6/ip_nonlocal_bind"}[a.Is6()]
		if p.sysctl(name) != 0 || balanced[a] {
			return
		}
		if at := slices.IndexFunc(p.Listening,
			func(l netip.AddrPort) bool { return l.Addr() == a }); at >= 0 {
			p.add(Warning, setSysctl(dotted(name)+"=1"), "%s is 0, but a program listens on a VIP (%s)", dotted(name),
				p.Listening[at])
		} else if file := p.Named[a]; file != "" {
			p.add(Warning, setSysctl(dotted(name)+"=1"), "%s is 0, and %s refers to %s",
				dotted(name), file, a)
		}
	})
}

// clouds are vendors of machines whose network has no multicast and goes by no gratuitous ARP.
var clouds = []string{"Amazon EC2", "Google", "Microsoft Azure", "Alibaba Cloud", "Tencent Cloud",
	"DigitalOcean", "Hetzner",
	"Huawei Cloud", "OracleCloud", "OVH", "Vultr", "Linode"}

func (p *patient) checkCloud() {
	multicast := p.Config == nil
	virtual := ""
	if p.Config != nil {
		for _, i := range p.Config.Instances {
			multicast = multicast || len(i.UnicastPeers) == 0
			if i.UseVMAC != nil && i.UseVMAC.IPVLAN == "" {
				virtual = i.Name
			}
		}
	}
	for _, c := range clouds {
		if !strings.HasPrefix(p.Vendor, c) || !multicast && p.onlyRouted() {
			continue
		}
		const script = "add a notify_master script that moves the VIP with the cloud provider's command"
		if !multicast {
			p.add(Remark, "", "this host runs in a cloud (%s) that ignores gratuitous ARP", c).Note = script
			continue
		}
		f := p.add(Critical, "",
			"this host runs in a cloud (%s) that has no multicast and ignores gratuitous ARP", c)
		f.Why = "adverts do not reach the other directors, and " + f.Why
		f.Note = "add unicast_peer to each vrrp_instance, and " + script
	}
	if virtual != "" && strings.HasPrefix(p.Vendor, "VMware") {
		p.add(Warning, "", "vrrp_instance %s has use_vmac, and this host runs on VMware", virtual).Note =
			"allow MAC address changes, forged transmits and promiscuous mode on the virtual machine's " +
				"port group"
	}
}

// muchLost is more than a busy network loses, of a hundred packets.
const muchLost = 5

func (p *patient) checkLoss() {
	for _, w := range p.Paths {
		if w.Answers && w.Lost >= muchLost {
			p.add(Warning, "", "%d%% round-trip packet loss to %s (%s)",
				w.Lost, w.Name, w.Addr).Note = fmt.Sprintf(
				"if you see packet loss to all other directors, the fault is probably on this host. Look "+
					"for interface errors (ip -s link show %s) or a firewall rate limit", shellescape.Quote(w.Dev))
		}
	}
}

func (p *patient) checkMTU() {
	for _, w := range p.Paths {
		if !w.Answers || w.Whole || w.Lost >= muchLost { // any of them may have been lost
			continue
		}
		fix, or := "", ""
		if w.Fits > 0 {
			fix, or = fmt.Sprintf("ip link set %s mtu %d", shellescape.Quote(w.Dev), w.Fits), "or "
		}
		p.add(Critical, fix, "packets of %d bytes do not reach %s (%s), but smaller ones do", w.MTU, w.Name,
			w.Addr).Note = or + "raise the MTU of all switches, VLANs and tunnels on the path. Save the " +
			"new MTU in the network configuration"
	}
}

func (p *patient) checkIGMP() {
	if p.onlyRouted() && len(Groups(p.Config)) == 0 {
		return
	}
	name := "net/ipv4/igmp_link_local_mcast_reports"
	if p.sysctl(name) == 0 && (p.Config == nil || !p.Config.Global.DisableLocalIGMP.V) {
		p.add(Warning, setSysctl(dotted(name)+"=1"), "%s is 0", dotted(name))
	}
}
