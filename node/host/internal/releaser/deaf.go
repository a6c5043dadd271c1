package releaser

import (
	"net/netip"

	"quorate/config"
	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/internal/nft"
)

// virtualMACs has the virtual MAC address of each IPv6 VIP with drain_connections that has one. See
// nft.Deafen.
type virtualMACs map[netip.Addr]stranded.MAC

func virtualMACsOf(site stranded.Site, c *config.Config) virtualMACs {
	macs, interfaces := virtualMACs{}, node.VirtualInterfaces(c)
	for _, v := range site.Drained() {
		for _, i := range interfaces {
			isIts := i.Instance == v.Instance && i.Parent == v.Link && i.IPv6 == v.Addr.Is6()
			if isIts && i.IPv6 && i.IPVLAN == "" {
				macs[v.Addr] = i.MAC
			}
		}
	}
	return macs
}

// deafen keeps the rule for each of those VIPs that is not on this host. An owner does without, because the
// rule costs every packet.
func (r *Releaser) deafen() {
	for a, mac := range r.deaf {
		if r.virtualMACs[a] != mac || r.links[a] != nil {
			delete(r.deaf, a)
			r.inOrder(func() { _ = nft.Undeafen(a) }) // it is harmless if it stays
		}
	}
	for a, mac := range r.virtualMACs {
		if _, is := r.deaf[a]; !is && r.links != nil && r.links[a] == nil {
			r.deaf[a] = mac
			r.inOrder(func() { r.remarks.failed(deafening, nft.Deafen(a, mac)) })
		}
	}
}
