package firewall

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// destination is where a DNAT or redirect rule sends a packet.
type destination struct {
	redirect bool       // to the primary address of the incoming interface
	addr     netip.Addr // invalid: unchanged
	port     int        // 0: unchanged
	unknown  bool       // a map or a range chooses it
}

// nowhere is the hook of a packet whose destination is unknown. No chain can be said to see it.
const nowhere Hook = "nowhere"

// apply returns a packet as the chains after the translation see it.
func (d destination) apply(p Packet, addrs map[string][]netip.Prefix) Packet {
	p.translated = true
	if d.port > 0 {
		p.DPort = d.port
	}
	switch {
	case d.unknown:
		p.Hook = nowhere
	case d.redirect:
		at := slices.IndexFunc(addrs[p.In], func(a netip.Prefix) bool {
			return a.Addr().Is6() == p.Dst.Is6() && !a.Addr().IsLinkLocalUnicast()
		})
		if at >= 0 {
			p.Dst = addrs[p.In][at].Addr()
		}
	case d.addr.IsValid() && d.addr != p.Dst:
		p.Dst = d.addr
		p.Hook, p.Out = wayTo(d.addr, addrs)
	}
	return p
}

// wayTo returns the hook for packets to an address, and their outgoing interface if it is on a link.
func wayTo(to netip.Addr, addrs map[string][]netip.Prefix) (hook Hook, out string) {
	if to.IsLoopback() {
		return Input, ""
	}
	if addrs == nil {
		return nowhere, ""
	}
	longest := -1
	for _, dev := range slices.Sorted(maps.Keys(addrs)) {
		for _, a := range addrs[dev] {
			if a.Addr() == to {
				return Input, ""
			}
			if a.Contains(to) && a.Bits() > longest {
				out, longest = dev, a.Bits()
			}
		}
	}
	return Forward, out
}

// nftDestination reads the argument of a dnat or redirect statement.
func nftDestination(kind string, arg any) destination {
	o, _ := arg.(object)
	port, isNumber := o["port"].(float64)
	addr, err := netip.ParseAddr(word(o["addr"]))
	oddPort, oddAddr := o["port"] != nil && !isNumber, o["addr"] != nil && err != nil
	return destination{redirect: kind == "redirect", addr: addr, port: int(port), unknown: oddPort || oddAddr}
}

// iptablesDestination reads the options of a DNAT, REDIRECT or NETMAP target.
func iptablesDestination(target string, options []string) destination {
	d := destination{redirect: target == "REDIRECT", unknown: target == "NETMAP"}
	at := max(slices.Index(options, "--to-destination"), slices.Index(options, "--to-ports"))
	if at < 0 || at+1 == len(options) {
		return d
	}
	to := options[at+1]
	if both, err := netip.ParseAddrPort(to); err == nil {
		d.addr, d.port = both.Addr(), int(both.Port())
	} else if addr, err := netip.ParseAddr(to); err == nil {
		d.addr = addr
	} else if port, err := strconv.Atoi(strings.TrimPrefix(to, ":")); err == nil {
		d.port = port
	} else {
		d.unknown = true
	}
	return d
}
