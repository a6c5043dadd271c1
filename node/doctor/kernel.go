package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/config"
	"quorate/internal/base/conntab"
	"quorate/node"
)

func kernelChecks() []Check {
	return []Check{
		{"kernel-version",
			"Whether the kernel is older than Linux 4.18, or lacks a feature that the configuration uses",
			"features that need a newer kernel do not work",
			(*patient).checkKernelVersion},
		{"modules",
			"Kernel modules that the configuration needs: ip_vs and its schedulers, macvlan, ipvlan, ipip",
			"the parts of the configuration that need the module cannot be applied",
			(*patient).checkModules},
		{"nftables",
			"Whether the kernel has nftables, with nft_fib_inet and nft_ct (the nft program is not required)",
			"if clusterd crashes or hangs, this host keeps answering for its VIPs after a takeover, as it " +
				"would with keepalived",
			(*patient).checkNFTables},
		{"ipvs-settings",
			"Whether the net.ipv4.vs.* sysctls have the values that clusterd needs",
			"clients are still sent to real servers that are out of service",
			(*patient).checkIPVS},
		{"lro",
			"Whether large receive offload (LRO) is enabled on the network card",
			"LRO merges packets and makes them too large to forward, so connections are slow or hang",
			(*patient).checkLRO},
		{"unanswered",
			"Whether most IPVS connections to a real server are still waiting for a first reply",
			"clients that are sent to this real server get no reply",
			(*patient).checkStuck},
		{"tables",
			"Usage of the kernel's IPVS connection, conntrack and neighbour tables",
			"new connections are dropped when a table is full",
			(*patient).checkTables},
	}
}

func (p *patient) checkModules() {
	wanted := Modules(p.Config)
	names := make([]string, 0, len(wanted))
	for name := range wanted {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		h := Critical
		if p.Config == nil {
			h = Warning
		}
		if found, note := p.lacksModule(name, wanted[name]); found != "" && name != nfTables {
			p.add(h, "", "%s", found).Note = note
		}
	}
}

// lacksModule says why a module cannot be used and what to do about it, or returns "".
func (p *patient) lacksModule(name, purpose string) (found, note string) {
	switch state := p.Modules[name]; {
	case state == Missing:
		return fmt.Sprintf("the kernel has no module %s, needed for %s", name, purpose),
			"install the extra kernel modules (Ubuntu: linux-modules-extra-$(uname -r); RHEL: " +
				"kernel-modules-extra) or another kernel"
	case state == Loadable && p.sysctl("kernel/modules_disabled") == 1:
		return fmt.Sprintf("module %s (needed for %s) cannot be loaded, because kernel.modules_disabled is 1",
				name, purpose),
			fmt.Sprintf("load the module at boot, before that sysctl is set: echo %s > "+
				"/etc/modules-load.d/quorate-%s.conf; then reboot", name, name)
	}
	return "", ""
}

const nfTables = "nf_tables"

// checkNFTables names what this director cannot do without nftables.
func (p *patient) checkNFTables() {
	purpose, wanted := Modules(p.Config)[nfTables]
	if !wanted {
		return
	}
	found, note := p.lacksModule(nfTables, purpose)
	if found == "" && p.NFTables != "" {
		found, note = "nftables cannot be used: "+p.NFTables,
			"run modprobe nf_tables; in a container, load the module on the host and grant the container "+
				"CAP_NET_ADMIN"
	}
	if found == "" {
		p.checkUntrack()
		p.checkDrain()
		return
	}
	p.add(Warning, "", "%s", found).Note = note
	if p.Config == nil {
		return
	}
	var leased []string
	for _, i := range p.Config.Instances {
		if p.Self.IsValid() && p.Config.Cluster.Leases(i.Name) {
			leased = append(leased, i.Name)
		}
	}
	if len(leased) > 0 {
		f := p.add(Critical, "", "\"takeover quorum\" cannot be enforced for %s without nftables",
			node.Abridge(leased))
		f.Why, f.Note = "if clusterd crashes or hangs, this host keeps answering for the VIPs after "+
			"another director has taken over", note
	}
}

// checkUntrack names the modules without which DNAT leads packets past the fence.
func (p *patient) checkUntrack() {
	if !p.lacksFeature("notrack") {
		return
	}
	f := p.add(Remark, "",
		"the kernel cannot load nft_fib_inet or nft_ct, so the fence cannot stop DNAT traffic")
	f.Why = "if clusterd crashes or hangs, this host keeps serving a VIP's DNAT rules after a takeover"
	f.Note = "if a VIP has DNAT rules, install both modules; clusterd uses them within a minute"
	if p.sysctl("kernel/modules_disabled") == 1 {
		f.Note = "kernel.modules_disabled is 1. If a VIP has DNAT rules, list both modules in " +
			"/etc/modules-load.d/quorate.conf, and reboot"
	}
}

// checkDrain names the module that drain_connections needs on a new owner.
func (p *patient) checkDrain() {
	if p.lacksFeature("dup_netdev") {
		f := p.add(Warning, "", "the kernel cannot load nft_dup_netdev, so drain_connections has no effect for a "+
			"move to this director")
		f.Why = "such a move breaks the former owner's connections"
		f.Note = "install the module; clusterd uses it within a few seconds"
	}
}

func (p *patient) checkIPVS() {
	if p.Config == nil || len(p.Config.VirtualServers) == 0 {
		return
	}
	wanted := node.ServiceSysctls()
	if len(p.bgp().ActiveActive) > 0 {
		wanted = slices.Concat(wanted, node.ActiveSysctls())
	}
	for _, s := range wanted {
		have, is := p.Sysctls[strings.ReplaceAll(s.Name, ".", "/")]
		if strings.HasSuffix(s.Name, ".expire_nodest_conn") && p.Config.Global.LVSExpireNoDest.V != "on" {
			continue // clusterd turns it off while a removed real server may return
		}
		if strings.HasSuffix(s.Name, ".conn_reuse_mode") && have != "0" {
			continue // it is 3 meanwhile, which includes 1
		}
		if is && have != s.Want && (have != s.Default || p.Running != nil) {
			p.add(Warning, setSysctl(s.Name+"="+s.Want), "%s is %s, not %s", s.Name, have,
				s.Want).Why = s.Otherwise
		}
	}
}

func (p *patient) checkLRO() {
	p.services(func(v *config.VirtualServer, dev string) {
		if p.Interfaces[dev].LRO {
			p.add(Warning, "ethtool -K "+shellescape.Quote(dev)+" lro off",
				"large-receive-offload is on for %s", dev).Note =
				"to make this permanent, add the command to the interface's configuration"
		}
	})
}

// stuckLeast is how many connections must wait before that means something: each scan of ports
// leaves some.
const stuckLeast = 3

// dropsClientsOf reports whether a finding about this host explains the waiting connections of a service.
// Its real servers are not to blame then. The checks that fill p.blocked run before checkStuck.
func (p *patient) dropsClientsOf(service netip.AddrPort) bool {
	allPorts := netip.AddrPortFrom(service.Addr(), 0)
	blocked := slices.Contains(p.blocked, service) || slices.Contains(p.blocked, allPorts)
	return blocked || p.Tables.conntrackFull()
}

func (p *patient) checkStuck() {
	for _, s := range p.Stuck {
		if p.dropsClientsOf(s.Virtual) {
			continue
		}
		if p.background {
			p.reportUnanswered(s)
			continue
		}
		h, open := Critical, "none is established"
		if s.Open > 0 { // clients that were there before may still be trying
			h, open = Warning, fmt.Sprintf("%d are established", s.Open)
		}
		if s.Open == 1 {
			open = "1 is established"
		}
		if s.Waiting < stuckLeast || s.Waiting <= s.Open {
			continue
		}
		method := ""
		p.services(func(v *config.VirtualServer, _ string) {
			for _, r := range v.RealServers {
				if v.Addr.V == s.Virtual.Addr() && r.Addr.V == s.Server.Addr() {
					method = r.LBKind.V
				}
			}
		})
		f := p.add(h, "", "%d connections to real server %s are waiting for a first reply, and %s",
			s.Waiting, s.Server, open)
		switch method {
		case "NAT":
			f.Note = `route the replies through this director. On the real server, run "ip route replace ` +
				`default via ADDRESS", where ADDRESS is a VIP in the server's subnet`
		case "TUN":
			f.Note = "on the real server: clusterctl doctor --vip " + shellescape.Quote(s.Virtual.String()) +
				" --tunnel"
		default:
			f.Note = "on the real server: clusterctl doctor --vip " + shellescape.Quote(s.Virtual.String())
		}
	}
}

func (t Tables) conntrackFull() bool { return conntab.IsFull(t.Conntrack, t.ConntrackMax) }

func (t Tables) growConntrack() string {
	return setSysctl(fmt.Sprintf("net.netfilter.nf_conntrack_max=%d", 4*t.ConntrackMax))
}

func (p *patient) checkTables() {
	t := p.Tables
	const slow = "long hash chains slow down the lookup of every packet"
	crowded, outdated := t.IPVS > 8*t.IPVSSize, t.IPVSSizeNext > t.IPVSSize
	switch {
	case t.IPVSSize == 0:
	case outdated && t.IPVS <= 8*t.IPVSSizeNext:
		f := p.add(map[bool]Harm{true: Warning, false: Remark}[crowded], "",
			"IPVS is limited to %d hash buckets: the module ip_vs was loaded before conn_tab_bits in modprobe.d gave it %d",
			t.IPVSSize, t.IPVSSizeNext)
		f.Why, f.Note = fmt.Sprintf("from about %d connections on, %s", 8*t.IPVSSize, slow),
			"reboot this director when it owns no VIP. If this remains, rebuild the initramfs, which may load the module"
	case crowded:
		f := p.add(Warning, conntab.Advice(t.IPVS), "IPVS has %d connections in a hash table of %d buckets", t.IPVS, t.IPVSSize)
		f.Why, f.Note = slow, "the change takes effect after a reboot"
	}
	if t.ConntrackMax > 0 && t.Conntrack > t.ConntrackMax/10*8 {
		p.add(Critical, t.growConntrack(),
			"the conntrack table has %d of at most %d entries", t.Conntrack, t.ConntrackMax)
	}
	if t.NeighboursMax > 0 && t.Neighbours > t.NeighboursMax/10*8 {
		p.add(Critical, setSysctl(fmt.Sprintf("net.ipv4.neigh.default.gc_thresh3=%d", 4*t.NeighboursMax),
			fmt.Sprintf("net.ipv4.neigh.default.gc_thresh2=%d", 2*t.NeighboursMax)),
			"the neighbour (ARP) table has %d entries, and the limit is %d", t.Neighbours, t.NeighboursMax)
	}
}
