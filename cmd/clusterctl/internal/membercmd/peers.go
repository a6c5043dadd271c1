package membercmd

import (
	"net"
	"net/netip"
	"slices"

	"quorate/api/health"
	"quorate/cluster"
	"quorate/cmd/clusterctl/internal/reloadcmd"
	"quorate/config"
)

// While only some routers of a VRRP group are members, the others need "peer" lines: the directors would otherwise
// ignore their adverts, or report them as foreign.

// peerBlock returns a cluster block with a peer line for each address, or "".
func peerBlock(addrs []netip.Addr) (text string) {
	for _, a := range addrs {
		text += "    peer " + a.WithZone("").String() + "\n"
	}
	if text == "" {
		return ""
	}
	return "cluster {\n" + text + "}\n"
}

// peerEdits adds the routers that are no members as peers, and removes the peers that are this host.
func peerEdits(now reloadcmd.Cluster, self string, routers []netip.Addr) []config.FileEdit {
	return []config.FileEdit{{From: peerBlock(ownPeers(now, self))}, {To: peerBlock(nonMembers(now.Status, routers))}}
}

// nonMembers returns the routers whose addresses no member is known to have.
func nonMembers(st *health.Status, routers []netip.Addr) []netip.Addr {
	known := hostAddresses()
	for _, n := range st.Nodes {
		known = append(known, addressesOf(n)...)
	}
	return slices.DeleteFunc(slices.Clone(routers), func(a netip.Addr) bool { return slices.Contains(known, a) })
}

// hasUnknownAddresses reports whether a director may send adverts from addresses that it has not published to this
// host yet. A new member can have quorum before that.
func hasUnknownAddresses(n health.NodeLine) bool {
	mayAdvertise := len(n.Instances) > 0 || n.State == "unreachable"
	return !n.Witness && mayAdvertise && len(n.Sources) == 0
}

// ownPeers returns the peers that are addresses of this host.
func ownPeers(now reloadcmd.Cluster, self string) []netip.Addr {
	cfg, _ := config.Parse(now.Active.Main, config.Files(now.Active.Files), config.Options{ConfigID: self, Outline: true})
	own := hostAddresses()
	return slices.DeleteFunc(slices.Clone(cfg.Cluster.Peers), func(a netip.Addr) bool { return !slices.Contains(own, a) })
}

// addressesOf returns a member's address, and those from which it sends adverts.
func addressesOf(n health.NodeLine) []netip.Addr {
	address, _ := netip.ParseAddrPort(n.Address)
	return append(slices.Clone(n.Sources), address.Addr())
}

// listedAsUnicastPeer returns the addresses of a member to which the other directors send unicast adverts.
func listedAsUnicastPeer(g cluster.Generation, st *health.Status, name string) (listed []string) {
	at := slices.IndexFunc(st.Nodes, func(n health.NodeLine) bool { return n.Name == name })
	if at < 0 {
		return nil
	}
	for _, n := range st.Nodes {
		if n.Name == name || n.Witness {
			continue
		}
		cfg, _ := config.Parse(g.Main, config.Files(g.Files), config.Options{ConfigID: n.Name, Outline: true})
		for _, in := range cfg.Instances {
			for _, p := range in.UnicastPeers {
				if slices.Contains(addressesOf(st.Nodes[at]), p.Addr) {
					listed = append(listed, p.Addr.String())
				}
			}
		}
	}
	slices.Sort(listed)
	return slices.Compact(listed)
}

func hostAddresses() (list []netip.Addr) {
	addrs, _ := net.InterfaceAddrs() // without them a peer line stays, which costs only fast takeover
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			list = append(list, p.Addr())
		}
	}
	return list
}
