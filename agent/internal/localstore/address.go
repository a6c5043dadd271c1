package localstore

import (
	"errors"
	"net"
	"net/netip"
	"slices"

	"quorate/cluster"
)

// ErrClone is why a clone keeps its store closed.
var ErrClone = errors.New("this host is a clone of another member")

// announced returns the address that the store is to put into the member list.
//
// Every release refuses an address that the list has for another member, so directors that have swapped addresses would
// wait for each other for ever. The comparison is textual. Another spelling of the same address therefore frees the old
// one, and is dialled like the usual spelling.
func (mgr *Manager) announced() string {
	id := mgr.self.ID()
	isTaken := slices.ContainsFunc(mgr.self.Members(),
		func(m cluster.Member) bool { return m.ID != id.ID && m.Address == id.Address })
	a, err := netip.ParseAddrPort(id.Address)
	if !isTaken || err != nil {
		return id.Address
	}
	if a.Addr().Is4() {
		return netip.AddrPortFrom(netip.AddrFrom16(a.Addr().As16()), a.Port()).String()
	}
	_, port, _ := net.SplitHostPort(id.Address)
	return net.JoinHostPort(a.Addr().StringExpanded(), port)
}

// Review reopens the store if it must announce another address, and closes it on a clone.
func (mgr *Manager) Review() {
	mgr.mu.Lock()
	isOpen, address := mgr.store != nil, mgr.address
	mgr.mu.Unlock()
	if isOpen && (mgr.self.IsClone() || address != mgr.announced()) {
		mgr.Reopen()
	}
}
