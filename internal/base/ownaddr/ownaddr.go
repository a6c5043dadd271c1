package ownaddr

import (
	"cmp"
	"math/bits"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Chooser lists the host's addresses at most once, and only if it needs them.
type Chooser struct {
	IsVIP func(netip.Addr) bool
	all   []address
}

type address struct {
	netip.Prefix
	link      int
	tentative bool
	vipTraits int // signs that it is temporary, or another program's VIP
}

// Source returns the source address for packets to a neighbor. That is the kernel's choice, unless it is a
// VIP for which the host has a substitute.
func (c *Chooser) Source(neighbor netip.Addr) (netip.Addr, error) {
	source, err := kernelSource(neighbor)
	if err != nil || !c.IsVIP(source.WithZone("")) {
		return source, err
	}
	if err := c.list(); err != nil {
		return netip.Addr{}, err
	}
	return c.substitute(source, neighbor), nil
}

// kernelSource returns the kernel's choice of a source address.
func kernelSource(to netip.Addr) (netip.Addr, error) {
	const anyPort = 9
	probe, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, anyPort))) // sends nothing
	if err != nil {
		return netip.Addr{}, err
	}
	return probe.LocalAddr().(*net.UDPAddr).AddrPort().Addr(), probe.Close()
}

// substitute returns the address that the kernel would choose without the VIPs, or else vip.
func (c *Chooser) substitute(vip, neighbor netip.Addr) netip.Addr {
	chosen := c.find(vip)
	list := c.usable(func(a address) bool {
		if chosen.Contains(neighbor) { // on any interface, because a VIP may be on a macvlan
			return a.Contains(neighbor) || a.link == chosen.link && a.Addr().Is4() == vip.Is4() && chosen.Contains(a.Addr())
		}
		return a.Contains(vip) || a.link == chosen.link && a.Addr().Is4() == vip.Is4()
	})
	if len(list) == 0 {
		return vip
	}
	return slices.MinFunc(list, func(a, b address) int {
		return cmp.Compare(b.sharedBits(neighbor), a.sharedBits(neighbor))
	}).Addr()
}

// OtherFamily returns the addresses of the other family on the interface that has local, best first.
func (c *Chooser) OtherFamily(local netip.Addr) (own []netip.Addr, err error) {
	if err := c.list(); err != nil {
		return nil, err
	}
	link := c.find(local.WithZone("")).link
	for _, a := range c.usable(func(a address) bool { return a.link == link && a.Addr().Is4() != local.Is4() }) {
		own = append(own, a.Addr())
	}
	return own, nil
}

// find returns the zero value if the host lacks the address.
func (c *Chooser) find(addr netip.Addr) address {
	if i := slices.IndexFunc(c.all, func(a address) bool { return a.Addr() == addr }); i >= 0 {
		return c.all[i]
	}
	return address{}
}

// usable returns the matching addresses that can stand for this host, best first.
func (c *Chooser) usable(match func(address) bool) (list []address) {
	for _, a := range c.all {
		addr := a.Addr()
		if (addr.IsGlobalUnicast() || addr.Is4() && addr.IsLinkLocalUnicast()) && !a.tentative && match(a) &&
			!c.IsVIP(addr) {
			list = append(list, a)
		}
	}
	return list
}

// sharedBits is the length of the common prefix, up to that of the subnet (RFC 6724, 2.2).
func (a address) sharedBits(other netip.Addr) (n int) {
	theirs := other.AsSlice()
	for i, b := range a.Addr().AsSlice() {
		if n += bits.LeadingZeros8(b ^ theirs[i]); b != theirs[i] {
			break
		}
	}
	return min(n, a.Bits())
}

func (c *Chooser) list() (err error) {
	if c.all != nil {
		return nil
	}
	var all []netlink.Addr
	for range 5 { // an address change interrupts the dump
		if all, err = netlink.AddrList(nil, netlink.FAMILY_ALL); err == nil {
			break
		}
	}
	if err != nil {
		return err
	}
	for _, a := range all {
		addr, _ := netip.AddrFromSlice(a.IP)
		ones, _ := a.Mask.Size()
		own := address{netip.PrefixFrom(addr.Unmap(), ones), a.LinkIndex, a.Flags&unix.IFA_F_TENTATIVE != 0, 0}
		own.vipTraits = bits.OnesCount(uint(a.Flags & (unix.IFA_F_SECONDARY | unix.IFA_F_DEPRECATED | unix.IFA_F_NODAD)))
		if own.IsSingleIP() || addr.IsLinkLocalUnicast() {
			own.vipTraits++
		}
		c.all = append(c.all, own)
	}
	slices.SortStableFunc(c.all, func(a, b address) int { return cmp.Compare(a.vipTraits, b.vipTraits) })
	return nil
}
