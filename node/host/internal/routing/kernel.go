package routing

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/config"
	"quorate/node/announce"
)

const (
	// protocol marks our routes, so that a deletion cannot hit another program's.
	protocol = 113
	loopback = 1 // the interface index of lo in every namespace
)

// kernelRoute is a host route on lo. In the local table, it makes the host accept a VIP's packets. Unlike an
// address, it is never chosen as a source address or redistributed as a connected network.
type kernelRoute struct {
	VIP    netip.Addr `json:"vip"`
	Table  int        `json:"table"`
	Metric uint32     `json:"metric"`
}

// kernelRoutes lists the routes of an Apply, the local ones first.
func kernelRoutes(b *config.BGP, a announce.Apply) (list []kernelRoute) {
	for _, vip := range a.Local { // metric 0 would collide with the route of an address
		list = append(list, kernelRoute{vip, unix.RT_TABLE_LOCAL, 1})
	}
	if b != nil && b.KernelTable.Set {
		for _, r := range a.Routes {
			list = append(list, kernelRoute{r.VIP, b.KernelTable.V, r.MED})
		}
	}
	return list
}

func (r kernelRoute) message() *netlink.Route {
	bits := r.VIP.BitLen()
	m := &netlink.Route{Dst: &net.IPNet{IP: r.VIP.AsSlice(), Mask: net.CIDRMask(bits, bits)}, LinkIndex: loopback,
		Table: r.Table, Priority: int(r.Metric), Protocol: protocol, Scope: netlink.SCOPE_LINK}
	if r.Table == unix.RT_TABLE_LOCAL {
		m.Type, m.Scope = unix.RTN_LOCAL, netlink.SCOPE_HOST
	}
	return m
}

// add creates the route unless it exists. That is cheaper than listing the table of a host with a full feed.
func (r kernelRoute) add(h *netlink.Handle) error {
	if err := h.RouteAdd(r.message()); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("cannot add the route for VIP %v on lo to table %d: %w", r.VIP, r.Table, err)
	}
	return nil
}

func (r kernelRoute) remove(h *netlink.Handle) error {
	if err := h.RouteDel(r.message()); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("cannot delete the route for VIP %v from table %d: %w", r.VIP, r.Table, err)
	}
	return nil
}
