package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"quorate/node"
	"quorate/node/doctor/firewall"
)

// OnRealServers are the checks of a host behind the directors.
func OnRealServers() []Check {
	return []Check{
		{"server-arp",
			"Whether ARP is suppressed for the VIP: net.ipv4.conf.*.arp_ignore and arp_announce",
			"clients bypass the directors and reach only this server",
			(*patient).serverARP},
		{"server-address",
			"Whether the VIP is configured on lo or a tunnel interface, as a /32 or /128",
			"the server does not accept the packets that the directors forward",
			(*patient).serverAddress},
		{"server-route",
			"Whether a default route carries the replies from the VIP, in the main table or through a " +
				"routing rule",
			"clients behind a router get no reply, although health checks succeed",
			(*patient).serverRoute},
		{"server-tunnel",
			"Whether rp_filter and the TCP segment size (MSS) are suitable for a tunnel",
			"client packets that are sent through the tunnel are dropped",
			(*patient).serverTunnel},
		{"server-filter",
			"Whether the real server's firewall blocks client packets to the VIP's port, or tunnel " +
				"packets from the directors",
			"clients that are sent to this server get no reply",
			(*patient).serverFilter},
		{"server-listens",
			"Whether a program listens on the VIP and the service's port",
			"health checks may succeed on the server's own address while clients are refused",
			(*patient).serverListens},
	}
}

// setup is the command that prepares a real server.
func (s Served) setup() string {
	cmd := "clusterctl realserver setup --vip " + shellescape.Quote(s.VIP.String())
	if s.Tunnel {
		cmd += " --tunnel"
	}
	return cmd
}

const setupNote = "add --boot to repeat the setup at every boot"

func (s Served) device() string {
	switch {
	case !s.Tunnel:
		return "lo"
	case s.VIP.Is6():
		return "ip6tnl0"
	}
	return "tunl0"
}

func (p *patient) serverARP() {
	for _, s := range p.Serves {
		if s.VIP.Is6() || !p.has(s.VIP) {
			continue // no host answers a neighbour solicitation for an address of another interface
		}
		for _, dev := range p.names() {
			if dev == "lo" || dev == s.device() || !p.Interfaces[dev].Up {
				continue
			}
			if i, a := p.perInterface(dev, "arp_ignore"), p.perInterface(dev, "arp_announce"); i < 1 ||
				a < 2 {
				p.add(Critical, s.setup(), "%s answers ARP for %s (arp_ignore is %d and arp_announce is %d)", dev,
					s.VIP, i, a).Note = setupNote
			}
		}
	}
}

func (p *patient) serverAddress() {
	for _, s := range p.Serves {
		there := false
		for _, dev := range p.names() {
			for _, x := range p.Interfaces[dev].Addrs {
				if x.Addr() != s.VIP {
					continue
				}
				quiet := dev == "lo" || dev == s.device()
				there = there || quiet
				del := "ip addr del " + shellescape.Quote(x.String()) + " dev " + shellescape.Quote(dev)
				switch {
				case !quiet:
					p.add(Critical, del+" && "+s.setup(), "%s is on interface %s, so this real server "+
						"answers ARP for the VIP", s.VIP,
						dev).Why =
						"clients bypass the directors and reach only this server"
				case x.Bits() != s.VIP.BitLen():
					p.add(Critical, del+" && "+s.setup(), "the VIP's netmask on %s covers the whole subnet %s", dev,
						x.Masked()).Why =
						"this host treats every address in that subnet as its own"
				}
			}
		}
		if !there {
			p.add(Critical, s.setup(), "VIP %s is missing from %s", s.VIP, s.device()).Note = setupNote
		} else if dev := s.device(); !p.Interfaces[dev].Up {
			p.add(Critical, "ip link set "+shellescape.Quote(dev)+" up", "%s is down", dev)
		}
	}
}

// serverRoute only warns, because the clients may all be on the server's subnets. The facts have only the
// main table's default route, so the finding names its VIP, for which clusterctl looks at the other routes.
func (p *patient) serverRoute() {
	for _, s := range p.Serves {
		if dev := p.exit(s.VIP.Is6()); dev != "" && dev != "lo" { // IPv6 puts an unreachable route on lo
			continue
		}
		command := "ip route replace default via GATEWAY"
		if s.VIP.Is6() {
			command = "ip -6 route replace default via GATEWAY dev INTERFACE"
		}
		f := p.add(Warning, "", "this host has no default route for replies from %s", s.VIP)
		f.VIP = s.VIP
		f.Note = "do nothing if all clients are on this host's subnets or behind its static routes; " +
			"otherwise restore the route in the network configuration, or run " + command
	}
}

// tunnelMSS is what fits into a tunnel over Ethernet: 20 bytes less than without.
const tunnelMSS = 1440

func (p *patient) serverTunnel() {
	for _, s := range p.Serves {
		dev := s.device()
		if _, is := p.Interfaces[dev]; !s.Tunnel || !is || s.VIP.Is6() {
			continue
		}
		if p.perInterface(dev, "rp_filter") == 1 {
			p.add(Critical, setSysctl("net.ipv4.conf."+dev+".rp_filter=2"), "rp_filter is strict on %s", dev)
		}
		if out := p.Interfaces[p.Default]; out.MTU <= 1500 && (p.MSS == 0 || p.MSS > tunnelMSS) {
			fix := fmt.Sprintf("ip route change $(ip -4 route show default | head -1 | "+
				"sed 's/ advmss [0-9]*//') advmss %d", tunnelMSS)
			f := p.add(Warning, fix, "this host advertises a TCP MSS that is too large for the tunnel")
			f.Why = "full-size client packets do not fit into the tunnel and are dropped"
			f.Note = "make the route's advmss setting permanent, or raise the MTU between the directors " +
				"and this host to 1520"
		}
	}
}

func (p *patient) serverFilter() {
	for _, s := range p.Serves {
		in := p.exit(s.VIP.Is6())
		if s.Tunnel {
			p.passes(Critical, firewall.Packet{Hook: firewall.Input, In: in, Dst: p.own(in, s.VIP),
				Proto: map[bool]int{false: 4, true: 41}[s.VIP.Is6()]},
				"tunnel packets")
			in = s.device()
		}
		if s.Port > 0 {
			to := netip.AddrPortFrom(s.VIP, uint16(s.Port))
			if p.admitsClients(Critical, clientSYN(in, to), "client packets to "+to.String(), "").Translated {
				p.redirected = append(p.redirected, to)
			}
		}
	}
}

func (p *patient) serverListens() {
	for _, s := range p.Serves {
		redirected := slices.Contains(p.redirected, netip.AddrPortFrom(s.VIP, uint16(s.Port)))
		if s.Port == 0 || p.Listening == nil || redirected {
			continue
		}
		var elsewhere []string
		if slices.ContainsFunc(p.Listening, func(l netip.AddrPort) bool {
			if int(l.Port()) != s.Port {
				return false
			}
			elsewhere = append(elsewhere, l.String())
			return acceptsFor(l, s.VIP)
		}) {
			continue
		}
		at := "nothing listens on port %d"
		note := "start the service"
		if len(elsewhere) > 0 {
			at = "port %d has a listener on " + strings.ReplaceAll(node.Abridge(elsewhere), "%", "") + ", but not on the VIP"
			note = fmt.Sprintf("make the service listen on 0.0.0.0, or also on %s", s.VIP)
		}
		p.add(Critical, "", at, s.Port).Note = note
	}
}
