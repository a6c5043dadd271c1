package tickle

import (
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// hopsLife is how long routes and neighbours are remembered. It is shorter than the pause between two tickles.
const hopsLife = 300 * time.Millisecond

// hops finds the link-layer addresses that lead to clients.
type hops struct {
	handle *netlink.Handle
	since  time.Time
	routes map[[2]netip.Addr]hop
	macs   map[hop]net.HardwareAddr
}

// hop is a neighbour. It is zero if a client is on this host, or has no route.
type hop struct {
	index int
	addr  netip.Addr
}

func newHops() (*hops, error) {
	handle, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	return &hops{handle: handle}, nil
}

func (h *hops) find(vip, client netip.Addr) (index int, mac net.HardwareAddr, known bool) {
	if time.Since(h.since) > hopsLife {
		h.refresh()
	}
	next, routed := h.routes[[2]netip.Addr{vip, client}]
	if !routed {
		next = h.route(vip, client)
		h.routes[[2]netip.Addr{vip, client}] = next
	}
	mac, listed := h.macs[next]
	if !listed && next != (hop{}) { // the kernel resolves it for the next attempt
		h.macs[next] = nil
		_ = h.handle.NeighSet(&netlink.Neigh{LinkIndex: next.index, IP: next.addr.AsSlice(), Flags: unix.NTF_USE})
	}
	return next.index, mac, mac != nil
}

func (h *hops) refresh() {
	h.since, h.routes, h.macs = time.Now(), map[[2]netip.Addr]hop{}, map[hop]net.HardwareAddr{}
	list, _ := h.handle.NeighList(0, netlink.FAMILY_ALL) // an interrupted dump has most entries
	for _, n := range list {
		if a, valid := netip.AddrFromSlice(n.IP); valid && len(n.HardwareAddr) == 6 {
			h.macs[hop{n.LinkIndex, a.Unmap()}] = n.HardwareAddr
		}
	}
}

func (h *hops) route(vip, client netip.Addr) hop {
	routes, err := h.handle.RouteGetWithOptions(client.AsSlice(), &netlink.RouteGetOptions{SrcAddr: vip.AsSlice()})
	if err != nil { // the source is not an address of this host
		routes, err = h.handle.RouteGet(client.AsSlice())
	}
	if err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_UNICAST {
		return hop{}
	}
	gateway := routes[0].Gw
	if via, is := routes[0].Via.(*netlink.Via); is {
		gateway = via.Addr
	}
	if a, valid := netip.AddrFromSlice(gateway); valid {
		return hop{routes[0].LinkIndex, a.Unmap()}
	}
	return hop{routes[0].LinkIndex, client}
}
