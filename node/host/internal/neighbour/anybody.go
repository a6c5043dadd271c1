package neighbour

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/isolation"
)

const (
	// answerWait is longer than the pause between two requests, because a late answer still counts.
	answerWait = 500 * time.Millisecond
	// maxKnown limits the hosts that take turns, so that a gateway is soon asked again.
	maxKnown = 8
)

// Caller performs isolation.Ask. It is safe for concurrent use, and the zero value is ready.
type Caller struct {
	witnesses sync.Map // by interface
}

// witness has answered last. It is asked by unicast, which bothers no other host.
type witness struct {
	addr netip.Addr
	mac  [6]byte
}

// Link is the interface to ask on.
type Link struct {
	net.Interface
	// Own are its addresses without the VIPs. A request updates the receiver's cache, so it must not come
	// from a VIP.
	Own   []netip.Prefix
	IsVIP func(netip.Addr) bool
}

// Ask returns the host that has answered. It returns true without a host if it cannot ask on that interface.
func (c *Caller) Ask(l Link, a isolation.Ask) (host netip.Addr, answered bool) {
	if host = a.Addr; !host.IsValid() {
		link, err := netlink.LinkByIndex(l.Index)
		if err != nil || len(link.Attrs().HardwareAddr) != 6 || link.Attrs().RawFlags&unix.IFF_NOARP != 0 {
			return host, true
		}
		known, static := knownHosts(link, l.IsVIP)
		if static || len(known) == 0 {
			return host, static
		}
		host = known[a.Turn%len(known)]
	}
	q := Question{Link: &l.Interface, From: l.sourceFor(host), To: host, MACs: [][6]byte{{}},
		Timeout: answerWait}
	if !q.From.IsValid() {
		return host, false
	}
	if last, _ := c.witnesses.LoadAndDelete(a.Interface); last != nil && last.(witness).addr == host {
		q.MACs[0] = last.(witness).mac
	}
	senders, err := Solicit(q)
	if err != nil {
		return netip.Addr{}, true
	}
	for _, mac := range senders {
		c.witnesses.Store(a.Interface, witness{host, [6]byte(mac)})
	}
	return host, len(senders) > 0
}

// knownHosts returns the gateways on a link, and then its neighbours, the last confirmed first. Those of the
// link's macvlans count too. static says that a gateway has a permanent entry, as on networks without ARP.
func knownHosts(link netlink.Link, isVIP func(netip.Addr) bool) (hosts []netip.Addr, static bool) {
	add := func(ip net.IP) {
		a, _ := netip.AddrFromSlice(ip)
		a = a.Unmap()
		usable := (a.IsGlobalUnicast() || a.IsLinkLocalUnicast()) && !isVIP(a)
		if usable && len(hosts) < maxKnown && !slices.Contains(hosts, a) {
			hosts = append(hosts, a)
		}
	}
	// After an error, the other hosts take the turn.
	index := link.Attrs().Index
	routes, _ := netlink.RouteListFiltered(netlink.FAMILY_ALL,
		&netlink.Route{LinkIndex: index, Table: unix.RT_TABLE_UNSPEC},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	for _, r := range routes {
		add(r.Gw)
	}
	static = slices.ContainsFunc(hosts, func(a netip.Addr) bool { return Cached(index, a).Static })
	onLink := map[int]bool{index: true}
	links, _ := netlink.LinkList()
	for _, l := range links {
		if l.Attrs().ParentIndex == index && (l.Type() == "macvlan" || l.Type() == "ipvlan") {
			onLink[l.Attrs().Index] = true
		}
	}
	entries, _ := netlink.NeighList(0, netlink.FAMILY_ALL)
	slices.SortStableFunc(entries,
		func(a, b netlink.Neigh) int { return cmp.Compare(a.Confirmed, b.Confirmed) })
	for _, n := range entries {
		if onLink[n.LinkIndex] && n.State&netlink.NUD_NOARP == 0 {
			add(n.IP)
		}
	}
	return hosts, static
}

// sourceFor returns an address of the host's family, if possible in its subnet.
func (l Link) sourceFor(host netip.Addr) (from netip.Addr) {
	for _, p := range l.Own {
		if p.Contains(host) {
			return p.Addr()
		}
		if !from.IsValid() && p.Addr().Is4() == host.Is4() {
			from = p.Addr()
		}
	}
	return from
}
