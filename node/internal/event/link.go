package event

import (
	"net/netip"
	"slices"
)

// LinkWord says how an interface is.
func LinkWord(l Link) string {
	switch {
	case !l.Exists:
		return "does not exist"
	case !l.Up:
		return "is down"
	}
	return "is up"
}

// Link tells what the host knows of one interface, now and on every change. An interface
// that is configured but does not exist is reported with Exists false.
type Link struct {
	Name   string
	Exists bool
	Up     bool // administratively up and with carrier
	MAC    [6]byte
	Addrs  []netip.Prefix // IPv4 addresses in the kernel's order, primary first
	// IPv6 addresses that can be used, in the kernel's order; none that is still tentative
	Addrs6 []netip.Prefix
	Trying bool // a link-local one is tentative still: it can be used in a second or two
	// Lacks are those of Watch.Sources that no interface of this host has.
	Lacks []netip.Addr
}

// All addresses of both families.
func (l Link) All() []netip.Prefix { return slices.Concat(l.Addrs, l.Addrs6) }

// Watch asks for Link events about an interface, now and on every change.
type Watch struct {
	Interface string
	// Sources are unicast_src_ip and mcast_src_ip of instances there. They may be on another
	// interface, lo for instance.
	Sources []netip.Addr
}

// VMAC is a virtual interface: a macvlan that has the virtual addresses of an instance and its
// virtual Ethernet address.
type VMAC struct {
	Name     string
	Parent   string // the interface it is made on
	MAC      [6]byte
	IPv6     bool   // it carries IPv6 addresses; one for IPv4 must not even have a link-local one
	Group    string // link group, empty: none
	Instance string
	IPVLAN   string       // mode of an ipvlan, which has the Ethernet address of its parent; empty: a macvlan
	Addr     netip.Prefix // an address that it has all the time, not valid: none
}

// VMACs says which virtual interfaces the host is to have from now on, in a fixed order. One that
// is there already, and as it should be, is kept; those of ours that are not in the list go, after
// everything that was to be done before.
type VMACs struct{ List []VMAC }

func (Link) event()   {}
func (Watch) action() {}
func (VMACs) action() {}
