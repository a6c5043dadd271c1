package rtnetlink

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// linkReader is the part of a netlink.Handle that finds masters.
type linkReader interface {
	LinkByIndex(index int) (netlink.Link, error)
	LinkList() ([]netlink.Link, error)
}

// masterOf returns the master of an interface. ok is false if it has none, or that was just deleted.
func masterOf(h linkReader, l netlink.Link) (master netlink.Link, ok bool, err error) {
	if l.Attrs().MasterIndex == 0 {
		return nil, false, nil
	}
	master, err = h.LinkByIndex(l.Attrs().MasterIndex)
	if errors.As(err, new(netlink.LinkNotFoundError)) || errors.Is(err, unix.ENODEV) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, fmt.Errorf("master of interface %s: %w", l.Attrs().Name, err)
	}
	return master, true, nil
}

// maxNesting is the kernel's limit for stacked interfaces.
const maxNesting = 8

// mastersOf returns the bridges and bonds that receive an interface's frames, nearest first, or else
// the index of its VRF.
func mastersOf(h linkReader, l netlink.Link) (names []string, vrf int, err error) {
	for len(names) < maxNesting {
		master, ok, err := masterOf(h, l)
		if !ok {
			return names, 0, err
		}
		switch master.Type() {
		case "vrf":
			if len(names) == 0 {
				vrf = master.Attrs().Index
			}
			return names, vrf, nil
		case "openvswitch":
			bridges, err := ovsBridges(h, l)
			return append(names, bridges...), 0, err
		}
		names, l = append(names, master.Attrs().Name), master
	}
	return names, 0, nil
}

// ovsBridges returns the Open vSwitch interfaces that stand in for a port. The kernel has one master
// for the ports of all bridges, so they are recognized by the port's MAC address, which they take over.
func ovsBridges(h linkReader, port netlink.Link) (names []string, err error) {
	list, err := h.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // a notification follows an interruption
		return nil, fmt.Errorf("bridge of interface %s: %w", port.Attrs().Name, err)
	}
	for _, l := range list {
		if a := l.Attrs(); l.Type() == "openvswitch" && a.Index != port.Attrs().Index &&
			bytes.Equal(a.HardwareAddr, port.Attrs().HardwareAddr) {
			names = append(names, a.Name)
		}
	}
	slices.Sort(names)
	return names, nil
}

// followVRF puts a virtual interface into the VRF of its parent, or takes it out of one that the
// parent has left. It reports whether it did: the kernel then drops the interface's IPv6 addresses.
func followVRF(l, parent netlink.Link) (moved bool, err error) {
	if l.Attrs().MasterIndex == parent.Attrs().MasterIndex {
		return false, nil
	}
	h := &netlink.Handle{}
	bridges, is, err := mastersOf(h, l)
	if err != nil || len(bridges) > 0 { // an administrator added it on purpose
		return false, err
	}
	_, want, err := mastersOf(h, parent)
	if err != nil || is == want {
		return false, err
	}
	if err := h.LinkSetMasterByIndex(l, want); err != nil {
		return false, fmt.Errorf("cannot follow %s into its VRF: %w", parent.Attrs().Name, err)
	}
	return true, nil
}

// VRFGateway returns the IPv4 default gateway of an interface in a VRF, or the zero Addr.
func VRFGateway(dev string) (gateway netip.Addr) {
	l, err := netlink.LinkByName(dev)
	if err != nil {
		return gateway
	}
	if _, vrf, _ := mastersOf(&netlink.Handle{}, l); vrf == 0 {
		return gateway
	}
	// A VRF may have a full routing table, so ask for a reserved address instead of reading it.
	routes, err := netlink.RouteGetWithOptions(net.IPv4(240, 0, 0, 1),
		&netlink.RouteGetOptions{OifIndex: l.Attrs().Index})
	if err == nil && len(routes) > 0 {
		gateway, _ = netip.AddrFromSlice(routes[0].Gw)
	}
	return gateway.Unmap()
}
