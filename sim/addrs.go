package sim

import (
	"fmt"
	"net/netip"
	"strings"

	"quorate/sim/scenario"
)

// cardName is what a card of Options.Ifaces is called on a host: "eth0/d2:ens3" is ens3 on d2 and
// eth0 elsewhere.
func cardName(text, host string) string {
	names := strings.Split(text, "/")
	for _, n := range names[1:] {
		if own, ok := strings.CutPrefix(n, host+":"); ok {
			return own
		}
	}
	return names[0]
}

// address gives a card of a host the addresses that Options.Addrs has for it.
func (n *nic) address(host string, addrs []string) {
	for _, text := range addrs {
		own, ok := strings.CutPrefix(text, host+"/"+n.name+"/")
		a, err := netip.ParseAddr(own)
		switch {
		case !ok || err != nil: // checkAddrs says so
		case n.base.Contains(a):
			n.base = netip.PrefixFrom(a, n.base.Bits())
		case n.six.Contains(a):
			n.six = netip.PrefixFrom(a, n.six.Bits())
		case a.Is4():
			n.more = append(n.more, netip.PrefixFrom(a, 24))
		default:
			n.more = append(n.more, netip.PrefixFrom(a, 64))
		}
	}
}

// checkAddrs reports an entry of Options.Addrs that no card has taken, and an address that two
// hosts have.
func (w *World) checkAddrs() error {
	for _, text := range w.opt.Addrs {
		word := strings.Split(text, "/")
		if len(word) != 3 {
			return fmt.Errorf("addrs %q: expected HOST/INTERFACE/ADDRESS, such as d1/eth0/10.0.0.7", text)
		}
		a, err := scenario.ParseAddr(word[2])
		if err != nil {
			return fmt.Errorf("addrs %q: %w", text, err)
		}
		h := w.Host(word[0])
		if h == nil || h.nic(word[1]) == nil || !h.nic(word[1]).has(a) {
			return fmt.Errorf("addrs %q: there is no host %s with an interface %s", text, word[0], word[1])
		}
	}
	owner := map[netip.Addr]string{}
	for _, h := range w.hosts {
		for _, n := range h.nics {
			for _, p := range n.own() {
				if other := owner[p.Addr()]; other != "" && other != h.Name {
					return fmt.Errorf("%s and %s both have the address %v", other, h.Name, p.Addr())
				}
				owner[p.Addr()] = h.Name
			}
		}
	}
	return nil
}

// near lists the addresses that other hosts have on a card's segment and that no net of the card
// has.
func (w *World) near(h *Host, n *nic) (list []netip.Prefix) {
	for _, other := range w.hosts {
		if other == h {
			continue
		}
		for _, p := range other.nics[n.index()].more {
			if !n.source(p.Addr()).IsValid() {
				list = append(list, netip.PrefixFrom(p.Addr(), p.Addr().BitLen()))
			}
		}
	}
	return list
}
