package releaser

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"quorate/internal/rules/stranded"
	"quorate/node"
	"quorate/node/host/frame"
	"quorate/node/host/internal/neigh"
	"quorate/node/host/rtnetlink"
)

// linksOf returns an interface for each of some addresses that this host has. It prefers one on a network.
func linksOf(vips []netip.Addr) map[netip.Addr]netlink.Link {
	links := map[netip.Addr]netlink.Link{}
	addrs, _ := netlink.AddrList(nil, netlink.FAMILY_ALL) // an interrupted dump has most entries
	for _, entry := range addrs {
		a, _ := netip.AddrFromSlice(entry.IP)
		if a = a.Unmap(); !slices.Contains(vips, a) || links[a] != nil && macOf(links[a]) != (stranded.MAC{}) {
			continue
		}
		if link, err := netlink.LinkByIndex(entry.LinkIndex); err == nil {
			links[a] = link
		}
	}
	return links
}

func macOf(l netlink.Link) (mac stranded.MAC) {
	if l != nil {
		copy(mac[:], l.Attrs().HardwareAddr)
	}
	return mac
}

// hasNewMAC reports whether the MAC address of one of some links has changed, as a bond's can.
func hasNewMAC(links map[netip.Addr]netlink.Link) bool {
	asked := map[int]bool{}
	for _, was := range links {
		if index := was.Attrs().Index; !asked[index] {
			asked[index] = true
			if now, err := netlink.LinkByIndex(index); err == nil && macOf(now) != macOf(was) {
				return true
			}
		}
	}
	return false
}

// isAway reports whether this host certainly lacks an address.
func isAway(vip netip.Addr) bool {
	all, err := rtnetlink.Networks()
	for _, prefixes := range all {
		if slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr() == vip }) {
			return false
		}
	}
	return err == nil
}

func presentOf(vips []netip.Addr) stranded.Present {
	present, links := stranded.Present{}, linksOf(vips)
	for _, a := range vips {
		present[a] = macOf(links[a])
	}
	return present
}

// seek performs stranded.Seek. A link without Ethernet yields no claim.
func seek(vips []netip.Addr) stranded.Sought {
	var (
		mu       sync.Mutex
		claims   []stranded.Claim
		sender   neigh.Sender
		targets  []neigh.Target
		wanted   atomic.Pointer[map[netip.Addr]bool]
		monitors = map[int]*frame.Monitor{}
		set      = map[netip.Addr]bool{}
	)
	for _, a := range vips {
		set[a] = true
	}
	wanted.Store(&set)
	hear := func(ev any) {
		if c, is := ev.(node.Claimed); is {
			mu.Lock()
			defer mu.Unlock()
			claims = append(claims, stranded.Claim{VIP: c.Addr, MAC: c.MAC})
		}
	}
	for a, link := range linksOf(vips) {
		if link.Type() == "macvlan" { // the former owner has the same virtual MAC address
			if parent, err := netlink.LinkByIndex(link.Attrs().ParentIndex); err == nil {
				link = parent
			}
		}
		name, index, mac := link.Attrs().Name, link.Attrs().Index, macOf(link)
		if mac == (stranded.MAC{}) {
			continue
		}
		if monitors[index] == nil {
			m, err := frame.OpenMonitor(name, index, mac, &wanted, hear)
			if err != nil {
				continue
			}
			monitors[index] = m
		}
		targets = append(targets, neigh.Target{Key: neigh.Address{Dev: name, Addr: a}, Index: index, MAC: mac})
	}
	for range stranded.SeekProbes {
		for _, t := range targets {
			_ = sender.Probe(t)
		}
		time.Sleep(stranded.SeekWait / stranded.SeekProbes)
	}
	go func() { // closing a packet socket takes an RCU grace period
		sender.Close()
		for _, m := range monitors {
			_ = m.Close()
		}
	}()
	mu.Lock()
	defer mu.Unlock()
	return stranded.Sought{VIPs: vips, Claims: slices.Clone(claims)}
}
