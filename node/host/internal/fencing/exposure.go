package fencing

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node/host/internal/listeners"
	"quorate/node/host/internal/nft"
)

// managementPorts are those of clusterd, and of programs that administer or monitor a host: SSH, DHCP, rpcbind, NTP,
// SNMP, BGP, BFD, mDNS, LLMNR, NRPE, node_exporter and Zabbix. They listen on all addresses, but no client uses a VIP
// for them.
var managementPorts = []uint16{22, 68, 111, 123, 161, 179, 546, 3784, 4784, 5353, 5355, 5666, 8377, 9100, 9377, 10050}

// firstEphemeralPort is Linux's default. A UDP socket from here on belongs to a client, such as a resolver.
const firstEphemeralPort = 32768

// narrowAfter is for how long the whole fence outlasts its reason, so that a service's restart changes nothing.
const narrowAfter = time.Minute

// balancer is what the configuration says about the use of the VIPs.
type balancer struct {
	is bool // there is a virtual_server
	// whole is why the configuration needs the whole fence nevertheless, or "".
	whole  string
	probed []uint16 // the ports of vip_probe lines
}

func balancerOf(c *config.Config, leased bool) balancer {
	b := balancer{is: len(c.VirtualServers) > 0}
	for _, p := range c.Cluster.Probes {
		b.probed = append(b.probed, p.V.Port())
	}
	switch {
	case leased:
		b.whole = "the cluster uses leases"
	case slices.ContainsFunc(c.Instances, hasVirtualMAC): // any reply would draw that address back to this switch port
		b.whole = "an instance has a virtual MAC address"
	}
	return b
}

func hasVirtualMAC(i *config.Instance) bool {
	return i.UseVMAC != nil || i.VMACAddr.V || slices.ContainsFunc(i.Addresses(), func(a config.Address) bool { return a.UseVMAC })
}

// exposure is the last reason for which a balancer needs the whole fence.
type exposure struct {
	why    string
	seenAt time.Duration
	logged string
}

// note takes the result of request.exposure, and reports whether the fence must change.
func (e *exposure) note(now time.Duration, why string) (changed bool) {
	was := e.why
	if why != "" || now-e.seenAt >= narrowAfter {
		e.why, e.seenAt = why, now
	}
	return (was == "") != (e.why == "")
}

// logScope says which fence a balancer's VIPs have, if that has changed.
func (f *Fencer) logScope(spec *nft.FenceSpec) {
	why := cmp.Or(f.balancer.whole, f.exposed.why)
	text := "the fence also drops client packets, which slows down forwarding, because " + why
	if why == "" {
		text = "the fence stops only ARP and neighbour discovery, because the VIPs serve only IPVS"
	}
	if !f.balancer.is {
		f.exposed.logged = ""
	} else if len(spec.VIPs) > 0 && text != f.exposed.logged {
		f.exposed.logged = text
		f.host.Log.Info(text)
	}
}

// exposure returns why the host needs the whole fence, or "". It does not ask if the configuration decides.
func (r request) exposure() string {
	if r.spec == nil || !r.balancer.is || r.balancer.whole != "" || len(r.spec.VIPs) == 0 {
		return ""
	}
	return r.balancer.exposure(readUses(nftables.ChainHookPrerouting), r.spec.VIPs)
}

// Unsynced returns a function that examines the host. Its result says, by instance, why a move of the VIPs may break
// connections in spite of connection sync, which carries neither sockets nor NAT mappings.
func Unsynced(c *config.Config, instances []*config.Instance) func() map[string]string {
	b, vips := balancerOf(c, false), map[string][]netip.Addr{}
	for _, i := range instances {
		for _, a := range i.Addresses() {
			vips[i.Name] = append(vips[i.Name], a.Prefix.Addr())
		}
	}
	return func() map[string]string {
		found, u := map[string]string{}, readUses(nftables.ChainHookPrerouting, nftables.ChainHookPostrouting)
		for name, addrs := range vips {
			if why := b.exposure(u, addrs); why != "" {
				found[name] = why
			}
		}
		return found
	}
}

// uses are the things on a host, other than IPVS, that can receive packets for a VIP.
type uses struct {
	anyVIP  string // a reason that applies to all VIPs
	sockets []listeners.Socket
}

// readUses reads the NAT rules of some hooks, and the listening sockets.
func readUses(hooks ...*nftables.ChainHook) uses {
	if hasLegacyNAT("ip", unix.AF_INET, unix.IPPROTO_IP) || hasLegacyNAT("ip6", unix.AF_INET6, unix.IPPROTO_IPV6) {
		return uses{anyVIP: "iptables-legacy has NAT rules"}
	}
	switch table, err := nft.NATTable(hooks...); {
	case err != nil:
		return uses{anyVIP: "the NAT rules cannot be read: " + err.Error()}
	case table != "":
		return uses{anyVIP: "the nftables table " + table + " has NAT rules"}
	}
	sockets, err := listeners.List()
	if err != nil {
		return uses{anyVIP: "clusterd " + err.Error()}
	}
	return uses{sockets: sockets}
}

// exposure returns why packets for the VIPs may reach something other than IPVS, or "" if they cannot.
func (b balancer) exposure(u uses, vips []netip.Addr) (why string) {
	for _, s := range u.sockets {
		if b.serves(s, vips) {
			return fmt.Sprintf("a program listens on %v", s)
		}
	}
	return u.anyVIP
}

// serves reports whether a socket may have clients that use one of the VIPs.
func (b balancer) serves(s listeners.Socket, vips []netip.Addr) bool {
	if s.Transparent { // TPROXY can lead any packet to it
		return true
	}
	if !s.Addr().IsUnspecified() {
		return slices.ContainsFunc(vips, func(vip netip.Addr) bool { return vip.WithZone("") == s.Addr() })
	}
	isClient := s.UDP && s.Port() >= firstEphemeralPort
	manages := slices.Contains(managementPorts, s.Port()) && !slices.Contains(b.probed, s.Port())
	return !s.OnLoopback && !isClient && !manages
}
