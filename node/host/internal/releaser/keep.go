package releaser

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"quorate/internal/rules/stranded"
	"quorate/node/host/internal/conntable"
	"quorate/node/host/internal/keptaddr"
	"quorate/node/host/rtnetlink"
)

// keep performs stranded.Keep. It looks at the ARP settings each time, because another program may reset
// them.
func (r *Releaser) keep(a stranded.Keep) {
	vip := a.VIP.Addr
	networks, _ := rtnetlink.Networks() // the next beat looks again
	isSilent := func() bool { return len(keptaddr.Missing(vip, a.VIP.Link, networks)) == 0 }
	if !isSilent() {
		silence(a.VIP.Link)
	}
	if !isSilent() {
		_ = keptaddr.Remove(vip) // Unkeep tries again
		r.step(stranded.NotKeeping{VIP: vip, Cause: stranded.NotSilent})
		return
	}
	err := keptaddr.Add(vip, a.For+stranded.KeepMargin)
	if err == nil {
		err = anyRoute(vip, a.Clients)
	}
	if err != nil {
		r.host.Log.Warn("cannot finish the connections to a VIP that has moved", "instance", a.VIP.Instance,
			"vip", vip, "error", err)
		r.step(stranded.NotKeeping{VIP: vip, Cause: stranded.NotKept})
	}
}

// silence repairs the settings of the VIP's own interface, for which the vrrp worker would need some
// seconds. The caller looks at the result.
func silence(link string) {
	_ = rtnetlink.Setting{Path: keptaddr.Sysctl(link, "arp_announce"), Value: "2"}.Set()
	if !keptaddr.Ignores(link) {
		_ = rtnetlink.Setting{Path: keptaddr.Sysctl(link, "arp_ignore"), Value: "1"}.Set() // as use_vmac needs it
	}
}

// anyRoute returns an error if there are clients, and the host has no route to any of them.
func anyRoute(vip netip.Addr, clients []netip.Addr) (err error) {
	isUnreachable := func(client netip.Addr) bool {
		_, err = netlink.RouteGetWithOptions(client.AsSlice(), &netlink.RouteGetOptions{SrcAddr: vip.AsSlice()})
		return errors.Is(err, unix.ENETUNREACH) || errors.Is(err, unix.EHOSTUNREACH)
	}
	if len(clients) == 0 || slices.ContainsFunc(clients, func(c netip.Addr) bool { return !isUnreachable(c) }) {
		return nil
	}
	return fmt.Errorf("no route to its clients, such as %v: %w", clients[0], err)
}

// unkeep closes the connections while the address is still there, so that their resets can leave.
func (r *Releaser) unkeep(a stranded.Unkeep, targets *conntable.Targets) {
	remove := func() { r.remarks.failed(unkeeping, keptaddr.Remove(a.VIP.Addr)) }
	if !a.Closes {
		remove()
		return
	}
	r.closing.Go(func() {
		r.close(stranded.Services{a.VIP.Addr: a.VIP}, targets)
		remove()
	})
}
