package releaser

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node/host/frame"
	"quorate/node/host/internal/keptaddr"
)

const (
	probeEvery = stranded.SeekWait / stranded.SeekProbes
	// fewHops is the number of silent next hops up to which a probe is repeated within a Seek. Beyond it,
	// each gets fewer requests than the kernel would send.
	fewHops = 4
)

// virtualAddrs are the VIPs of all instances, also of those without release_clients.
type virtualAddrs map[netip.Addr]bool

func virtualAddrsOf(c *config.Config) virtualAddrs { return *frame.VirtualAddresses(c) }

// ownOn returns the addresses that stay on an interface: first IPv4, and last the link-local ones.
func (v virtualAddrs) ownOn(link netlink.Link) (own []netip.Prefix) {
	addrs, _ := netlink.AddrList(link, netlink.FAMILY_ALL) // an interrupted dump has most entries
	for _, entry := range addrs {
		a, _ := netip.AddrFromSlice(entry.IP)
		bits, _ := entry.Mask.Size()
		// For IPv4, the flag of a temporary address marks a secondary one.
		fleeting := entry.Flags&(unix.IFA_F_TEMPORARY|unix.IFA_F_TENTATIVE|unix.IFA_F_DEPRECATED) != 0
		if a = a.Unmap(); !v[a] && (a.Is4() || !fleeting) {
			own = append(own, netip.PrefixFrom(a, bits))
		}
	}
	rank := func(p netip.Prefix) int {
		if p.Addr().IsLinkLocalUnicast() {
			return p.Addr().BitLen() + 1
		}
		return p.Addr().BitLen()
	}
	slices.SortStableFunc(own, func(a, b netip.Prefix) int { return rank(a) - rank(b) })
	return own
}

func hasARP(l netlink.Link) bool {
	a := l.Attrs()
	isEthernet := len(a.HardwareAddr) == len(stranded.MAC{})
	return isEthernet && a.Flags&net.FlagLoopback == 0 && a.RawFlags&unix.IFF_NOARP == 0
}

// locate performs stranded.Locate.
func locate(a stranded.Locate, virtual virtualAddrs) stranded.Located {
	hosts := stranded.Located{}
	for _, name := range a.Interfaces {
		link, err := netlink.LinkByName(name)
		if err != nil || !hasARP(link) {
			continue
		}
		if own := virtual.ownOn(link); len(own) > 0 {
			hosts[name] = stranded.Host{Addr: own[0].Addr(), MAC: link.Attrs().HardwareAddr}
		}
	}
	return hosts
}

// seek performs stranded.Seek. A VIP on lo is sought on the interface of its instance, because by default
// every interface answers ARP for it. Otherwise a link without Ethernet yields no claim.
func seek(s stranded.Seek, site stranded.Site, virtual virtualAddrs) stranded.Sought {
	p := newProber(virtual)
	defer p.close()
	result := stranded.Sought{VIPs: s.VIPs, Reached: reach(p, s.Routes)}
	var vips, hosts []target
	links := linksOf(s.VIPs)
	for _, v := range site.VIPs {
		link := links[v.Addr]
		if link != nil && link.Attrs().Flags&net.FlagLoopback != 0 {
			link, _ = netlink.LinkByName(v.Interface)
		}
		if link == nil {
			continue
		}
		if t := (target{p.portOf(link.Attrs().Index), v.Addr}); t.port != nil {
			vips = append(vips, t)
		}
	}
	for _, h := range s.Hosts {
		link, err := netlink.LinkByName(h.Interface)
		if err != nil {
			continue
		}
		if t := (target{p.portOf(link.Attrs().Index), h.Addr}); t.port != nil && t.port.isOnLink(h.Addr) {
			hosts, result.Hosts = append(hosts, t), append(result.Hosts, h)
		}
	}
	p.expect(slices.Concat(vips, hosts))
	for range stranded.SeekProbes {
		for _, t := range vips {
			p.probe(t)
		}
		for _, t := range hosts {
			p.request(t)
		}
		p.listen(probeEvery, func() bool { return false })
	}
	for _, t := range slices.Concat(vips, hosts) {
		for _, mac := range p.answers[t] {
			result.Claims = append(result.Claims, stranded.Claim{Addr: t.addr, MAC: mac})
		}
	}
	return result
}

// reach returns the routes whose next hop answers.
func reach(p *prober, routes []stranded.Route) (reached []stranded.Route) {
	byHop, reached := nextHops(p, routes)
	silent := slices.Collect(maps.Keys(byHop))
	p.expect(silent)
	for k := 0; k < stranded.SeekProbes && len(silent) > 0; k++ {
		if k == 0 || len(silent) <= fewHops {
			for _, t := range silent {
				p.request(t)
			}
		}
		p.listen(probeEvery, func() bool {
			silent = slices.DeleteFunc(silent, func(t target) bool { return len(p.answers[t]) > 0 })
			return len(silent) == 0
		})
	}
	for t, list := range byHop {
		if len(p.answers[t]) > 0 {
			reached = append(reached, list...)
		}
	}
	return reached
}

type routesByHop map[target][]stranded.Route

// nextHops groups routes by the neighbour to ask. A client on this host or behind a tunnel has none, so the
// default gateways show whether this host is cut off. Without any, nothing can show that, and the route is in
// direct.
func nextHops(p *prober, routes []stranded.Route) (byHop routesByHop, direct []stranded.Route) {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, nil
	}
	defer handle.Close()
	byHop = routesByHop{}
	for _, r := range routes {
		from := &netlink.RouteGetOptions{SrcAddr: r.VIP.AsSlice()}
		found, err := handle.RouteGetWithOptions(r.Client.AsSlice(), from)
		if err != nil || len(found) == 0 {
			continue
		}
		if found[0].Type != unix.RTN_UNICAST || !p.isEthernet(found[0].LinkIndex) {
			direct = append(direct, r)
			continue
		}
		t := target{p.portOf(found[0].LinkIndex), gatewayOf(found[0])}
		if !t.addr.IsValid() {
			t.addr = r.Client
		}
		if t.port != nil {
			byHop[t] = append(byHop[t], r)
		}
	}
	if len(direct) == 0 {
		return byHop, nil
	}
	gateways := defaultGateways(p, handle)
	for _, t := range gateways {
		byHop[t] = append(byHop[t], direct...)
	}
	if len(gateways) > 0 {
		direct = nil
	}
	return byHop, direct
}

// defaultGateways looks up the routes to nowhere. A dump of the routing table could be huge.
func defaultGateways(p *prober, handle *netlink.Handle) (gateways []target) {
	for _, a := range keptaddr.Nowhere {
		found, _ := handle.RouteGet(a.AsSlice()) // it fails without a default route
		for _, r := range found {
			if t := (target{p.portOf(r.LinkIndex), gatewayOf(r)}); t.port != nil && t.addr.IsValid() {
				gateways = append(gateways, t)
			}
		}
	}
	return gateways
}

// gatewayOf returns the zero value for a destination on the link.
func gatewayOf(r netlink.Route) netip.Addr {
	gateway := r.Gw
	if via, is := r.Via.(*netlink.Via); is {
		gateway = via.Addr
	}
	a, _ := netip.AddrFromSlice(gateway)
	return a.Unmap()
}
