package netnstests

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// The ports of a site. Each director serves localPort itself, and tracks it with a script.
const (
	farmPort  = 80
	localPort = 81
	rolePort  = 82 // served only by the primary
)

// siteVIP is an address that clients of a site use.
type siteVIP struct {
	addr     netip.Addr
	instance string // "" if it is active-active
	balanced bool   // by IPVS
	routed   bool   // by BGP
}

func (v siteVIP) anycast() bool { return v.instance == "" && !v.balanced }

func (v siteVIP) service() netip.AddrPort {
	if v.balanced {
		return netip.AddrPortFrom(v.addr, farmPort)
	}
	return netip.AddrPortFrom(v.addr, localPort)
}

// lanAddress returns a host's address in the family of like.
func lanAddress(host string, like netip.Addr) netip.Addr {
	a := netip.MustParseAddr(addresses[host])
	if like.Is4() {
		return a
	}
	return netip.MustParseAddr(fmt.Sprintf("fd02::%d", a.As4()[3]))
}

// vipAddress returns a VIP inside the directors' subnet or, if it is routed, outside.
func vipAddress(last int, ipv6, routed bool) netip.Addr {
	format := map[[2]bool]string{{false, false}: "192.168.2.%d", {false, true}: "198.51.100.%d",
		{true, false}: "fd02::%d", {true, true}: "2001:db8::%d"}[[2]bool{ipv6, routed}]
	return netip.MustParseAddr(fmt.Sprintf(format, last))
}

// vips returns the VIPs of a site. Every site has two instances, which differ in family if it has both. An
// active-active site has plain instances beside its active-active VIPs.
func (c combination) vips() (all []siteVIP) {
	for i, ipv6 := range []bool{c.has(ipv6Only), !c.has(ipv4Only)} {
		all = append(all, siteVIP{vipAddress(240+i, ipv6, c.has(bgpVIP)), "VI_" + "AB"[i:i+1], c.has(lvsVIP), c.has(bgpVIP)})
		if c.has(activeActive, anycastVIP) && (i == 0 || c.has(dualStack)) {
			all = append(all, siteVIP{vipAddress(10, ipv6, true), "", c.has(activeActive), true})
		}
	}
	return all
}

// routedFamilies returns one routed VIP of each family.
func (c combination) routedFamilies() []siteVIP {
	routed := slices.DeleteFunc(c.vips(), func(v siteVIP) bool { return !v.routed })
	return slices.CompactFunc(routed, func(a, b siteVIP) bool { return a.addr.Is4() == b.addr.Is4() })
}

// siteFile is what varies in a site's keepalived.conf over time.
type siteFile struct {
	directors []string
	revision  int // an odd one has a further VIP and other weights
	// slowChecks leaves delay_loop at its default of 60 s.
	slowChecks bool
	heal       bool // heal on, and a vip_probe for each VIP without LVS
}

func (s *combinedSite) render(f siteFile) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("# revision %d\nglobal_defs {\n script_user root\n enable_script_security\n}", f.revision)
	test := fmt.Sprintf(`script "/bin/bash -c 'exec 3</dev/tcp/127.0.0.1/%d'"`, localPort)
	if s.has(builtInCheck, onPrimary) {
		test = fmt.Sprintf("TCP_CHECK {\n  connect_port %d\n }", localPort)
	}
	line("vrrp_script service {\n %s\n interval %v\n timeout 10\n}", test, s.scriptInterval().Seconds())
	if s.has(onPrimary) {
		line("vrrp_script role {\n HTTP_GET {\n  connect_port %d\n  url {\n   path /\n  }\n }\n timeout 10\n primary\n}",
			rolePort)
	}
	if s.has(withGroup) {
		line("vrrp_sync_group BOTH {\n group {\n  VI_A\n  VI_B\n }\n sync_group_tracking_weight\n}")
	}
	for i, v := range s.vips() {
		if v.instance != "" {
			s.renderInstance(line, f, v, 51+i)
		}
		if v.balanced {
			line("virtual_server %v %d {\n protocol TCP\n lb_kind DR\n connect_timeout 5", v.addr, farmPort)
			if !f.slowChecks {
				line(" delay_loop 1")
			}
			line(map[bool]string{false: " lb_algo wrr", true: " lb_algo mh\n mh-port"}[v.routed])
			for _, server := range []string{"rs1", "rs2"} {
				line(" real_server %v %d {\n  weight %d\n  TCP_CHECK {\n   delay_before_retry 1\n  }\n }",
					lanAddress(server, v.addr), farmPort, 1+f.revision%2)
			}
			line("}")
		}
	}
	if !s.has(standalonePair) {
		s.renderCluster(line, f)
	}
	return b.String()
}

func (s *combinedSite) renderInstance(line func(string, ...any), f siteFile, v siteVIP, vrid int) {
	line("vrrp_instance %s {\n state BACKUP\n interface eth0\n virtual_router_id %d", v.instance, vrid)
	for i, d := range f.directors {
		line(" @%s priority %d", d, 200-20*i)
	}
	line(" track_script {\n  service")
	if s.has(onPrimary) {
		line("  role")
	}
	line(" }")
	if s.has(withNopreempt) {
		line(" nopreempt")
	}
	if s.has(withVMAC) {
		line(" use_vmac")
	}
	if s.has(withVMAC) && s.has(withUnicast) {
		line(" vmac_xmit_base")
	}
	if s.has(withNotify) {
		line(" notify \"%s ${_INSTANCE}\"", s.notifyScript)
	}
	if s.has(withUnicast) {
		for _, d := range f.directors {
			line(" @%s unicast_src_ip %v", d, lanAddress(d, v.addr))
		}
		line(" unicast_peer {")
		for _, d := range f.directors {
			line("  @^%s %v", d, lanAddress(d, v.addr))
		}
		line(" }")
	}
	if v.routed {
		line(" track_service {\n  bgp\n }")
	}
	if s.has(vipAsSource) && v.addr.Is4() && v.instance == "VI_A" { // an IPv6 VIP is preferred without a route
		line(" virtual_routes {")
		for _, host := range append(slices.Clone(f.directors), "w", "n1") {
			line("  @^%s src %v %s/32 dev eth0", host, v.addr, addresses[host])
		}
		line(" }")
	}
	bits := v.addr.BitLen()
	if !v.routed {
		bits = map[bool]int{true: 24, false: 64}[v.addr.Is4()]
	}
	line(" virtual_ipaddress {\n  %v/%d", v.addr, bits)
	if f.revision%2 == 1 && v.instance == "VI_A" {
		if s.has(standalonePair) { // as under keepalived, the directors' adverts must agree throughout
			line(" }\n virtual_ipaddress_excluded {")
		}
		line("  %v/%d", vipAddress(249, v.addr.Is6(), v.routed), bits)
	}
	line(" }\n}")
}

func (s *combinedSite) renderCluster(line func(string, ...any), f siteFile) {
	line("cluster {")
	if f.heal {
		line(" heal on")
		for _, v := range s.vips() {
			if !v.balanced {
				line(" vip_probe %v %d", v.addr, localPort)
			}
		}
	}
	if s.has(withRelease) {
		line(" release_clients on")
	}
	if s.has(withLeases) {
		line(" takeover quorum")
	}
	if speaksBGP(s.combination) {
		line(" bgp {\n  local_as 65010")
		for _, v := range s.routedFamilies() {
			line("  neighbor %v {\n   remote_as 65000\n   bfd\n   bfd_interval %v\n   bfd_multiplier %d\n  }",
				lanAddress("gw", v.addr), siteBFDInterval.Seconds(), siteBFDMultiplier)
		}
		for _, v := range s.vips() {
			if v.routed && v.instance != "" {
				line("  announce %s", v.instance)
			} else if v.routed {
				line("  active_active %v", v.addr)
			}
		}
		if s.has(anycastVIP) {
			line("  track_script {\n   service\n  }")
		}
		line(" }")
	}
	line("}")
}
