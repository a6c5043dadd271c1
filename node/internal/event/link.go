package event

import "net/netip"

// LinkWord describes the state of an interface.
func LinkWord(l Link) string {
	switch {
	case !l.Exists:
		return "does not exist"
	case !l.Up:
		return "is down"
	}
	return "is up"
}

// Link reports the state of an interface, at once and on every change. Exists is false for a configured
// interface that is missing.
type Link struct {
	Name   string
	Exists bool
	Up     bool // administratively up and with carrier
	MAC    [6]byte
	Addrs  []netip.Prefix // IPv4 addresses in the kernel's order, primary first
	// IPv6 addresses that are not tentative, in the kernel's order
	Addrs6 []netip.Prefix
	Trying bool // a link-local address is still tentative
	// Lacks lists the Watch.Sources that no interface of this host has.
	Lacks []netip.Addr
	// Masters are the bridges and bonds that it is a port of, nearest first. They receive its frames.
	Masters []string
	// Deleted lists the addresses whose deletion the kernel has reported since the last event. They may be
	// back, and no event may have listed them: a VIP can be added and deleted between two readings.
	Deleted []netip.Prefix
}

// Watch asks for Link events about an interface, now and on every change.
type Watch struct {
	Interface string
	// Sources are the unicast_src_ip and mcast_src_ip of its instances. They may be on another interface,
	// such as lo.
	Sources []netip.Addr
}

// VMAC is a macvlan or ipvlan interface that carries an instance's VIPs.
type VMAC struct {
	Name     string
	Parent   string
	MAC      [6]byte
	IPv6     bool   // an interface for IPv4 must not even have a link-local address
	Group    string // link group, if any
	Instance string
	IPVLAN   string       // the mode of an ipvlan, which has its parent's MAC address; empty for a macvlan
	Addr     netip.Prefix // a permanent address, if valid
	// Drains says that the host may keep a VIP on lo for drain_connections.
	Drains bool `json:",omitempty"`
}

// VMACs lists all virtual interfaces that the host is to have, in a fixed order. The driver keeps those
// that are already correct, and removes its others after all earlier actions.
type VMACs struct{ List []VMAC }

func (Link) event()   {}
func (Watch) action() {}
func (VMACs) action() {}
