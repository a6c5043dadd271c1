package doctor

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"quorate/config"
	"quorate/node"
	"quorate/node/doctor/firewall"
)

// Case is what a host has to do.
type Case struct {
	Config *config.Config // nil: there is none yet
	// Self is this director's address in the cluster; invalid: it belongs to none.
	Self netip.AddrPort
	// Peers are the other directors, by name.
	Peers []Peer
	// Listen is how long to listen for adverts; a cluster does that itself.
	Listen time.Duration
	// Serves are the services of a real server; a director has none.
	Serves []Served
}

// Peer is another director.
type Peer struct {
	Name string
	Addr netip.Addr
}

// Served is a service whose packets reach a real server with the service's own address.
type Served struct {
	VIP    netip.Addr
	Port   int  // 0: none was said
	Tunnel bool // lvs_method TUN; else DR
}

// Facts are what was seen on a host. What is missing was not there, or is named in Unseen.
type Facts struct {
	Unseen     []string             // what could not be looked at, and why
	Sysctls    map[string]string    // as sysctl(8) names them, with slashes
	Interfaces map[string]Interface // by name
	Default    string               // the interface of the default route
	Default6   string               // the same for IPv6
	Modules    map[string]Module    // of the kernel, by name
	Kernel     string               // the release, as uname -r prints it
	NFTables   string               // the kernel's error when asked for its nftables tables; empty: none, or not asked
	Firewall   []firewall.Dump
	Paths      []Path // to the other directors
	Synced     *bool  // whether something keeps the clock right
	Vendor     string // of the machine: whose cloud it is
	Twin       string // another host that has this director's address: its Ethernet address
	// OtherVRRP are other programs that take part in VRRP beside clusterd.
	OtherVRRP string
	Running   *Process        // the vrrp worker of clusterd; nil: none runs
	NoSpeaker string          // why clusterbgp was not found; empty: it was, or it is not needed
	Swap      bool            // the host has some
	Boot      map[string]bool // whether systemd starts a unit at boot; nil: there is no systemd
	// FollowsKeepalived says that keepalived.service is quorate's, and that this member owns VIPs only while it runs.
	FollowsKeepalived bool
	State             *Disk // of the state directory
	Tables            Tables
	Named             map[netip.Addr]string // files of proxies that name a virtual address
	Listening         []netip.AddrPort      // TCP; invalid addresses are any
	Stuck             []Stuck
	Listened          bool // for adverts
	Heard             []Heard
	MSS               int // that the default route announces; 0: what the interface allows
	// Features are the kernel's answers to probes: "pidfd_open", the nftables expression "notrack" together
	// with fib, and the IPVS attributes "tun_type" and "tun_flags". One that is not listed is unknown.
	Features map[string]bool `json:",omitempty"`
}

// Interface is one of the host.
type Interface struct {
	Up    bool
	Dark  bool // nothing is at the other end of its cable
	MTU   int
	Addrs []netip.Prefix
	LRO   bool // large-receive-offload is on
}

// Module says whether the kernel has a module.
type Module int

// What is known of a module. The kernel loads one by itself when it is wanted.
const (
	Unknown  Module = iota
	Here            // loaded or built in
	Loadable        // on the disk
	Missing
)

// Path is the way to another director.
type Path struct {
	Peer
	Dev     string
	Answers bool // to a small ping
	MTU     int  // of the interface here
	Whole   bool // a packet of that size arrives as well, or small ones are lost too
	Fits    int  // the largest that was seen to arrive
	Lost    int  // small ones without an answer, of a hundred
}

// Process is one of clusterd.
type Process struct {
	Files  int // that it may open at most
	Locked bool
}

// Disk is a file system.
type Disk struct {
	Path     string
	Free     uint64 // bytes
	Inodes   uint64 // free ones
	ReadOnly bool
	Volatile bool // a reboot empties it
}

// Tables are the kernel's, with how full they are.
type Tables struct {
	IPVSSize, IPVS, Conntrack, ConntrackMax, Neighbours, NeighboursMax int
	// IPVSSizeNext is IPVSSize after a reboot, or 0 if that is unknown.
	IPVSSizeNext int `json:",omitempty"`
}

// Stuck are connections of a real server that got no answer.
type Stuck struct {
	Virtual, Server netip.AddrPort
	Waiting, Open   int // in SYN_RECV, and those that an answer has kept open or let close lately
}

// exit is the interface by which packets leave that no other route is for.
func (f *Facts) exit(six bool) string {
	if six {
		return f.Default6
	}
	return f.Default
}

// sysctl is a setting as a number; -1: it is not there.
func (f *Facts) sysctl(name string) int {
	n, err := strconv.Atoi(strings.TrimSpace(f.Sysctls[name]))
	if err != nil {
		return -1
	}
	return n
}

// perInterface is a setting of which the greater of "all" and the interface's own holds, as with
// rp_filter, arp_ignore and arp_announce.
func (f *Facts) perInterface(dev, name string) int {
	return max(f.sysctl("net/ipv4/conf/all/"+name), f.sysctl("net/ipv4/conf/"+dev+"/"+name))
}

// Sysctls are those that Judge asks for.
func Sysctls(interfaces []string) []string {
	out := []string{"net/ipv4/ip_forward", "net/ipv6/conf/all/forwarding", "net/ipv4/ip_nonlocal_bind",
		"net/ipv6/ip_nonlocal_bind", "net/ipv4/igmp_link_local_mcast_reports", "net/ipv4/vs/conntrack",
		"net/netfilter/nf_conntrack_tcp_loose", "kernel/modules_disabled", ignorePings4, ignorePings6}
	for _, s := range slices.Concat(node.ServiceSysctls(), node.ActiveSysctls()) {
		out = append(out, strings.ReplaceAll(s.Name, ".", "/"))
	}
	for _, dev := range append([]string{"all"}, interfaces...) {
		for _, name := range []string{"rp_filter", "arp_ignore", "arp_announce", "send_redirects"} {
			out = append(out, "net/ipv4/conf/"+dev+"/"+name)
		}
	}
	return out
}

// Modules are those that a configuration needs, each with what for.
func Modules(c *config.Config) map[string]string {
	out := map[string]string{}
	if c == nil {
		return map[string]string{"ip_vs": "virtual_servers", nfTables: "the VIP fence"}
	}
	if len(c.Instances) > 0 {
		out[nfTables] = "the VIP fence"
	}
	for _, i := range c.Instances {
		if v := i.UseVMAC; v != nil && v.IPVLAN != "" {
			out["ipvlan"] = "use_ipvlan"
		} else if v != nil {
			out["macvlan"] = "use_vmac"
		}
	}
	for _, v := range c.VirtualServers {
		out["ip_vs"] = "virtual_servers"
		out["ip_vs_"+cmp.Or(v.LBAlgo.V, "wlc")] = "lb_algo " + cmp.Or(v.LBAlgo.V, "wlc")
		for _, r := range v.RealServers {
			if r.LBKind.V == "TUN" {
				out["ipip"] = "lvs_method TUN"
			}
		}
	}
	return out
}
