package keptaddr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/node/host/internal/nft"
)

// loopbackIndex is that of lo in every network namespace.
const loopbackIndex = 1

func loopback() netlink.Link {
	return &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: loopbackIndex, Name: "lo"}}
}

// Is reports whether an entry of the kernel's list is a kept address.
func Is(entry netlink.Addr) bool {
	ones, bits := entry.Mask.Size()
	return entry.LinkIndex == loopbackIndex && ones == bits && entry.Flags&unix.IFA_F_PERMANENT == 0
}

// List returns the remaining lifetime of each kept address.
func List() map[netip.Addr]time.Duration {
	kept := map[netip.Addr]time.Duration{}
	entries, _ := netlink.AddrList(loopback(), netlink.FAMILY_ALL) // an interrupted dump has most entries
	for _, entry := range entries {
		if a, valid := netip.AddrFromSlice(entry.IP); valid && Is(entry) {
			kept[a.Unmap()] = time.Duration(entry.ValidLft) * time.Second
		}
	}
	return kept
}

// Without removes the kept addresses from those of lo.
func Without(list []netip.Prefix) []netip.Prefix {
	mayBeKept := func(p netip.Prefix) bool { return p.IsSingleIP() && !p.Addr().IsLoopback() }
	if !slices.ContainsFunc(list, mayBeKept) {
		return list
	}
	permanent := map[netip.Addr]bool{} // a kept address may have gone since the list was read
	entries, err := netlink.AddrList(loopback(), netlink.FAMILY_ALL)
	for _, entry := range entries {
		a, _ := netip.AddrFromSlice(entry.IP)
		permanent[a.Unmap()] = permanent[a.Unmap()] || !Is(entry)
	}
	return slices.DeleteFunc(list, func(p netip.Prefix) bool {
		return err == nil && mayBeKept(p) && !permanent[p.Addr()]
	})
}

func entryOf(a netip.Addr) *netlink.Addr {
	return &netlink.Addr{IPNet: &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())},
		Scope: unix.RT_SCOPE_HOST}
}

// ErrNotSilent means that an address is not kept, because the host would use it in ARP.
var ErrNotSilent = errors.New("cannot keep the VIP out of ARP")

// outlasts is how much longer than an address its rule must last. The kernel removes an address up to two seconds
// late, and Add leaves a lifetime that is up to two seconds too long.
const outlasts = 5 * time.Second

// Silence installs or repairs the rule for an address that will be kept for a lifetime. If that fails, it
// removes the address.
func Silence(a netip.Addr, lifetime time.Duration) error {
	if a.Is6() || nft.SilentFor(a) >= lifetime+outlasts {
		return nil
	}
	if err := nft.SilenceARP(a, lifetime+2*outlasts); err != nil {
		return errors.Join(fmt.Errorf("%w: %w", ErrNotSilent, err), removeAddress(a))
	}
	return nil
}

// Add keeps an address for a lifetime. The host never chooses it as the source of a
// connection to another host.
func Add(a netip.Addr, lifetime time.Duration) error {
	if err := Silence(a, lifetime); err != nil {
		return err
	}
	if err := addAddress(a, lifetime); err != nil {
		return errors.Join(err, Remove(a))
	}
	return nil
}

func addAddress(a netip.Addr, lifetime time.Duration) error {
	entry := entryOf(a)
	entry.ValidLft, entry.PreferedLft = int(lifetime.Round(time.Second).Seconds()), 0
	if a.Is6() {
		entry.Flags = unix.IFA_F_NODAD | unix.IFA_F_NOPREFIXROUTE
	}
	left, isKept := List()[a]
	if !isKept {
		err := netlink.AddrAdd(loopback(), entry)
		if err == nil {
			awaitRoute(a)
			return nil
		}
		if left, isKept = List()[a]; !isKept { // another worker may have been faster; a permanent address stays
			return fmt.Errorf("cannot add %v to lo: %w", a, err)
		}
	}
	if (left - lifetime).Abs() <= 2*time.Second {
		return nil
	}
	if err := netlink.AddrReplace(loopback(), entry); err != nil {
		return fmt.Errorf("cannot set the lifetime of %v on lo: %w", a, err)
	}
	return nil
}

// awaitRoute waits a moment for the local route of an IPv6 address, which the kernel adds in the background.
func awaitRoute(a netip.Addr) {
	const limit, pause = 20 * time.Millisecond, 100 * time.Microsecond
	onLoopback := &netlink.RouteGetOptions{OifIndex: loopbackIndex, FIBMatch: true}
	for end := time.Now().Add(limit); a.Is6() && time.Now().Before(end); time.Sleep(pause) {
		routes, _ := netlink.RouteGetWithOptions(a.AsSlice(), onLoopback) // it fails without a route
		if len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL && routes[0].LinkIndex == loopbackIndex {
			return
		}
	}
}

// Remove deletes a kept address, and then its rule. It leaves any other address.
func Remove(a netip.Addr) error {
	err := removeAddress(a)
	if err == nil && slices.Contains(nft.SilencedVIPs(), a) {
		err = nft.UnsilenceARP(a)
		nft.RemoveIdleWatch()
	}
	return err
}

// RemoveAll removes the IPv4 addresses that this daemon keeps, and their rules.
func RemoveAll() {
	for _, a := range nft.SilencedVIPs() {
		_ = Remove(a) // both expire
	}
}

// RemoveIdleRules removes the rules whose address has expired, and those from a saved ruleset.
func RemoveIdleRules() {
	for _, a := range nft.SilencedVIPs() {
		if _, isKept := List()[a]; !isKept {
			_ = nft.UnsilenceARP(a) // the next call tries again
		}
	}
	nft.RemoveIdleWatch()
}

func removeAddress(a netip.Addr) error {
	if _, isKept := List()[a]; !isKept {
		return nil
	}
	if err := netlink.AddrDel(loopback(), entryOf(a)); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("cannot remove %v from lo: %w", a, err)
	}
	return nil
}
