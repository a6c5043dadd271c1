package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/bfd"
	"quorate/config"
	"quorate/node/doctor/firewall"
	"quorate/vrrp"
)

const (
	tcp, udp, vrrpProto = 6, 17, vrrp.ProtocolNumber
	icmp, icmpv6        = 1, 58
	ignorePings4        = "net/ipv4/icmp_echo_ignore_all"
	ignorePings6        = "net/ipv6/icmp/echo_ignore_all"
	defaultPort         = 8377 // of the directors among each other
)

func packetChecks() []Check {
	return []Check{
		{"vrrp-filter",
			"Whether nftables or iptables blocks VRRP adverts (protocol 112, to 224.0.0.18 or ff02::12)",
			"a director that misses the owner's adverts may take over too (split brain)",
			(*patient).filterVRRP},
		{"cluster-filter",
			"Whether the firewall blocks the cluster's TCP port",
			"the directors lose the cluster quorum, and pushes fail",
			(*patient).filterCluster},
		{"ping-filter",
			"Whether the firewall or icmp_echo_ignore_all blocks the pings that fast takeover needs",
			"fast takeover does not work, so a failover takes the full VRRP timeout",
			(*patient).filterPings},
		{"service-filter",
			"Whether the firewall blocks client packets to the virtual servers, including packets after the SYN",
			"clients cannot reach the service although its real servers are up",
			(*patient).filterServices},
		{"answer-filter",
			"Whether the firewall blocks replies that the director forwards from NAT real servers",
			"replies do not reach the clients",
			(*patient).filterAnswers},
		{"check-filter",
			"Whether the firewall blocks outgoing health checks",
			"healthy real servers are taken out of service",
			(*patient).filterChecks},
		{"bfd-filter",
			"Whether the firewall blocks BFD, UDP port 3784 or 4784",
			"the BFD neighbour is considered down",
			(*patient).filterBFD},
	}
}

// group is where the adverts of an instance go.
func group(c *config.Config, i *config.Instance) netip.Addr {
	g := c.Global.McastGroup4.V
	if i.Family.V == 6 {
		g = c.Global.McastGroup6.V
	}
	if i.McastDstIP.Set {
		g = i.McastDstIP.V
	}
	if !g.IsValid() {
		g = netip.MustParseAddr(map[bool]string{false: "224.0.0.18", true: "ff02::12"}[i.Family.V == 6])
	}
	return g
}

func (p *patient) filterVRRP() {
	if p.Config == nil {
		dev := p.Default
		for _, hook := range []firewall.Hook{firewall.Input, firewall.Output} {
			p.passes(Critical, firewall.Packet{Hook: hook, In: dev, Out: dev, Proto: vrrpProto,
				Dst: netip.MustParseAddr("224.0.0.18")}, "VRRP adverts")
		}
		return
	}
	for _, i := range p.Config.Instances {
		dev, to, proto := i.Interface.V, []netip.Addr{group(p.Config, i)}, vrrpProto
		if i.AuthType.V == "AH" {
			proto = vrrp.ProtocolAH
		}
		if len(i.UnicastPeers) > 0 {
			to = nil
			for _, u := range i.UnicastPeers {
				to = append(to, u.Addr)
				p.passes(Critical, firewall.Packet{Hook: firewall.Input, In: dev, Src: u.Addr,
					Dst:   p.own(dev, u.Addr),
					Proto: proto}, fmt.Sprintf("incoming VRRP adverts from %s on %s", u.Addr, dev))
			}
		} else {
			p.filterMulticast(i, firewall.Packet{Hook: firewall.Input, In: dev, Dst: to[0], Proto: proto})
		}
		for _, a := range to {
			p.passes(Critical, firewall.Packet{Hook: firewall.Output, Out: dev, Dst: a, Proto: proto},
				"outgoing VRRP adverts on "+dev)
		}
	}
}

// filterMulticast checks incoming adverts from anywhere, and then from each director, because a rule may
// drop or admit only some sources.
func (p *patient) filterMulticast(i *config.Instance, k firewall.Packet) {
	var sources []netip.Addr
	for _, o := range p.Peers {
		sendsFromOwn := i.Family.V != 6 && !i.McastSrcIP.Set
		if sendsFromOwn && o.Addr.Is4() && !p.own(k.In, o.Addr).IsUnspecified() {
			sources = append(sources, o.Addr)
		}
	}
	fate := p.follow(k)
	if len(sources) > 0 {
		_, fate = splitAllowLists(fate)
	}
	p.reportFate(Critical, k, fate, "incoming VRRP adverts on "+k.In, "")
	for _, k.Src = range sources {
		p.passes(Critical, k, fmt.Sprintf("incoming VRRP adverts from %s on %s", k.Src, k.In))
	}
}

// own is an address of an interface that another one can reach; invalid: there is none.
func (p *patient) own(dev string, of netip.Addr) netip.Addr {
	for _, a := range p.Interfaces[dev].Addrs {
		if a.Contains(of) {
			return a.Addr()
		}
	}
	if of.Is6() {
		return netip.IPv6Unspecified()
	}
	return netip.IPv4Unspecified()
}

// ephemeralPort stands for any port from which the kernel may connect.
const ephemeralPort = 50179

func (p *patient) filterCluster() {
	port, dst := defaultPort, netip.IPv4Unspecified()
	if p.Self.IsValid() {
		port, dst = int(p.Self.Port()), p.Self.Addr()
	} else if p.Config != nil {
		return // it runs without a cluster
	}
	what := fmt.Sprintf("connections from other directors to TCP port %d", port)
	in := firewall.Packet{Hook: firewall.Input, In: p.devOf(dst), Dst: dst, Proto: tcp, DPort: port,
		Flags: "syn"}
	if len(p.Peers) == 0 {
		p.passes(Warning, in, what)
	}
	for _, o := range p.Peers {
		in.Src = o.Addr
		p.passes(Critical, in, what)
		p.passes(Critical, firewall.Packet{Hook: firewall.Output, Out: in.In, Src: dst, Dst: o.Addr,
			Proto: tcp, DPort: port,
			Flags: "syn"}, fmt.Sprintf("outgoing connections to other directors on TCP port %d", port))
		// A stateless firewall also needs rules for the replies.
		reply := firewall.Packet{Hook: firewall.Input, In: in.In, Src: o.Addr, Dst: dst, Proto: tcp,
			SPort: port, DPort: ephemeralPort, Flags: "synack", State: "established"}
		p.passes(Critical, reply, fmt.Sprintf("replies from TCP port %d of %s", port, o.Addr))
		reply.Hook, reply.In, reply.Out, reply.Src, reply.Dst = firewall.Output, "", in.In, dst, o.Addr
		p.passes(Critical, reply, fmt.Sprintf("replies from TCP port %d to other directors", port))
	}
}

// filterPings checks both directions: this director probes the owner, and is probed as owner.
func (p *patient) filterPings() {
	if p.Config == nil || len(p.Peers) == 0 {
		return
	}
	for _, i := range p.Config.Instances {
		if p.Config.Timing(i).DeadInterval == 0 {
			continue
		}
		dev, six := i.Interface.V, i.Family.V == 6
		proto, own, ignore := icmp, netip.IPv4Unspecified(), ignorePings4
		if six {
			proto, own, ignore = icmpv6, netip.IPv6Unspecified(), ignorePings6
		}
		if p.sysctl(ignore) == 1 {
			name := strings.ReplaceAll(ignore, "/", ".")
			p.add(Warning, setSysctl(name+"=0"), "%s is 1, but vrrp_instance %s needs pings for fast "+
				"takeover", name, i.Name)
		}
		for _, peer := range p.Peers {
			from, to := netip.Addr{}, own // a peer's address is known only on the cluster's own segment
			if peer.Addr.Is6() == six && p.towards(peer.Addr) == dev {
				from, to = peer.Addr, p.own(dev, peer.Addr)
			}
			for _, m := range [][2]string{{"echo-request", "new"}, {"echo-reply", "established"}} {
				what := fmt.Sprintf("ICMP %s on %s (vrrp_instance %s)", m[0], dev, i.Name)
				p.passes(Warning, firewall.Packet{Hook: firewall.Input, In: dev, Src: from, Dst: to, Proto: proto,
					ICMP: m[0], State: m[1]}, "incoming "+what)
				p.passes(Warning, firewall.Packet{Hook: firewall.Output, Out: dev, Src: to, Dst: from, Proto: proto,
					ICMP: m[0], State: m[1]}, "outgoing "+what)
			}
		}
	}
}

// devOf is the interface with an address, or that of the default route.
func (p *patient) devOf(a netip.Addr) string {
	for _, name := range p.names() {
		for _, x := range p.Interfaces[name].Addrs {
			if x.Addr() == a {
				return name
			}
		}
	}
	return p.exit(a.Is6())
}

// services are the virtual_servers with an address, each with the interface of its clients.
func (p *patient) services(each func(v *config.VirtualServer, dev string)) {
	if p.Config == nil {
		return
	}
	home := map[netip.Addr]string{}
	p.ingress(func(a netip.Addr, dev string) { home[a] = dev })
	for _, v := range p.Config.VirtualServers {
		if v.Addr.Set {
			p.vip = v.Addr.V
			each(v, cmp.Or(home[v.Addr.V], p.devOf(v.Addr.V)))
		}
	}
	p.vip = netip.Addr{}
}

// filteredServices is services for the checks whose findings name their TCP service.
func (p *patient) filteredServices(each func(v *config.VirtualServer, dev string)) {
	p.services(func(v *config.VirtualServer, dev string) {
		if protocols[v.Protocol.V] == tcp {
			p.service = netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V))
		}
		each(v, dev)
		p.service = netip.AddrPort{}
	})
}

var protocols = map[string]int{"TCP": tcp, "UDP": udp, "SCTP": 132}

func (p *patient) filterServices() {
	p.filterLocalPorts()
	second := "new" // to connection tracking, for answers take another way
	if p.sysctl("net/netfilter/nf_conntrack_tcp_loose") == 0 {
		second = "invalid"
	}
	p.filteredServices(func(v *config.VirtualServer, dev string) {
		k := firewall.Packet{Hook: firewall.Input, In: dev, Dst: v.Addr.V, Proto: protocols[v.Protocol.V],
			DPort: v.Port.V,
			Flags: "syn"}
		what := fmt.Sprintf("client packets to %s %s", strings.ToLower(v.Protocol.V),
			netip.AddrPortFrom(v.Addr.V, uint16(v.Port.V)))
		fate := p.admitsClients(Critical, k, what, "")
		oneWay := slices.ContainsFunc(v.RealServers,
			func(r *config.RealServer) bool { return r.LBKind.V != "NAT" })
		reachesIPVS := len(fate.Drops) == 0 && !fate.Translated
		if k.Proto == tcp && oneWay && reachesIPVS {
			k.Flags, k.State = "ack", second
			p.admitsClients(Critical, k, what+" after the SYN", "with DR or TUN, replies bypass this "+
				"director, so its firewall never sees the full handshake and does not treat the connection "+
				"as established")
		}
	})
}

func (p *patient) filterAnswers() {
	state := "invalid" // connection tracking has not seen the question leave
	if p.sysctl("net/ipv4/vs/conntrack") == 1 {
		state = "established"
	}
	p.filteredServices(func(v *config.VirtualServer, dev string) {
		for _, r := range v.RealServers {
			if r.LBKind.V == "NAT" && p.devOf(r.Addr.V) != "lo" {
				client := remoteClient(r.Addr.V)
				p.passes(Critical, firewall.Packet{Hook: firewall.Forward, In: p.towards(r.Addr.V), Out: dev,
					Src: r.Addr.V,
					Dst: client, Proto: protocols[v.Protocol.V], SPort: r.Port.V, Flags: "synack",
					State: state},
					"replies from real server "+netip.AddrPortFrom(r.Addr.V, uint16(r.Port.V)).String())
			}
		}
	})
}

// towards is the interface by which packets to an address leave.
func (p *patient) towards(a netip.Addr) string {
	for _, name := range p.names() {
		for _, x := range p.Interfaces[name].Addrs {
			if x.Contains(a) && x.Bits() < a.BitLen() {
				return name
			}
		}
	}
	return p.exit(a.Is6())
}

func (p *patient) filterChecks() {
	p.services(func(v *config.VirtualServer, _ string) {
		for _, r := range v.RealServers {
			for _, k := range r.Checks {
				if to := k.For(r.Addr.V).Target(); to.IsValid() {
					p.passes(Critical, firewall.Packet{Hook: firewall.Output, Out: p.towards(to.Addr()),
						Dst: to.Addr(), Proto: tcp,
						DPort: int(to.Port()), Flags: "syn"}, "health checks of "+to.String())
				}
			}
		}
	})
}

func (p *patient) filterBFD() {
	if p.Config == nil {
		return
	}
	for _, b := range p.Config.BFDs {
		p.passesBFD(b.Neighbor.V, b.Multihop.V)
	}
	for _, n := range p.bgp().Neighbors {
		if n.BFD.V {
			p.passesBFD(n.Addr, n.Multihop.Set)
		}
	}
}

func (p *patient) passesBFD(neighbor netip.Addr, multihop bool) {
	dev, port := p.towards(neighbor), bfd.Port
	if multihop {
		port = bfd.MultihopPort
	}
	p.passes(Warning, firewall.Packet{Hook: firewall.Input, In: dev, Src: neighbor,
		Dst:   p.own(dev, neighbor),
		Proto: udp, DPort: port}, fmt.Sprintf("BFD packets from %s", neighbor))
	p.passes(Warning, firewall.Packet{Hook: firewall.Output, Out: dev, Dst: neighbor, Proto: udp,
		DPort: port},
		fmt.Sprintf("BFD packets to %s", neighbor))
}
