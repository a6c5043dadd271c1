package kernel

import (
	"maps"
	"net/netip"
	"slices"

	"quorate/sim/wire"
)

// KnownHosts returns the gateway on a card, and then the addresses of its IPv4 neighbour entries.
func (k *Kernel) KnownHosts(n *NIC) (hosts []netip.Addr) {
	if n.Base.Contains(k.gateway) {
		hosts = append(hosts, k.gateway)
	}
	for _, a := range slices.SortedFunc(maps.Keys(n.neigh), netip.Addr.Compare) {
		if a.Is4() && a != k.gateway && !k.Local(a) {
			hosts = append(hosts, a)
		}
	}
	return hosts
}

// Solicit sends an ARP request past the neighbour table, and calls answered if a reply arrives before the
// next one.
func (k *Kernel) Solicit(n *NIC, a netip.Addr, answered func()) {
	n.solicited, n.answered = a, answered
	to := wire.Broadcast
	if e := n.neigh[a]; e != nil && e.valid() {
		to = e.mac
	}
	k.Transmit(n, k.net.build.ARP(to, n.MAC,
		wire.ARP{Op: wire.ARPRequest, SenderMAC: n.MAC, SenderIP: n.Base.Addr(), TargetIP: a}))
}
