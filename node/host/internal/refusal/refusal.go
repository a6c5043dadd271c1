package refusal

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"quorate/internal/rules/clients"
	"quorate/internal/rules/pathcheck"
	"quorate/node/doctor"
	"quorate/node/doctor/firewall"
)

// host is a firewall with its surroundings.
type host struct {
	rules    *firewall.Ruleset
	addrs    map[string][]netip.Prefix
	dev      func(vip netip.Addr) string
	local    []netip.AddrPort // see pathcheck.Examine
	ownTable string
}

// Find returns Examined.Restricted and Examined.Admissions. ownTable is the name that the file gives clusterd's table.
func Find(f doctor.Facts, a pathcheck.Examine, ownTable string) (restricted []netip.AddrPort, list []pathcheck.Admission) {
	rules, err := firewall.Parse(f.Firewall)
	if err != nil {
		return nil, nil
	}
	h := host{rules, map[string][]netip.Prefix{}, a.Dev, a.Local, ownTable}
	for name, i := range f.Interfaces {
		h.addrs[name] = i.Addrs
	}
	for _, t := range a.Screened {
		if h.refuses(netip.Addr{}, t) != "" {
			restricted = append(restricted, t)
		}
	}
	for _, c := range a.Clients {
		by := h.refuses(c.Addr, c.Service)
		banned := by != "" && h.refuses(clients.Beside(c.Addr), c.Service) == ""
		if !h.has(c.Addr) {
			list = append(list, pathcheck.Admission{Client: c, RefusedBy: by, Alone: banned})
		}
	}
	return restricted, list
}

func (h host) has(a netip.Addr) bool {
	for _, list := range h.addrs {
		if slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return true
		}
	}
	return false
}

// refuses returns the chain that drops a client's SYN or a local program's answer, or "". The zero address is
// one that no rule names.
func (h host) refuses(from netip.Addr, to netip.AddrPort) string {
	fate := h.rules.Follow(firewall.Packet{Hook: firewall.Input, In: h.dev(to.Addr()), Src: from, Dst: to.Addr(),
		Proto: unix.IPPROTO_TCP, DPort: int(to.Port()), Flags: "syn", State: "new"}, h.addrs)
	if slices.Contains(h.local, to) && !fate.Translated {
		reply := h.rules.Follow(firewall.Packet{Hook: firewall.Output, Out: h.dev(to.Addr()), Src: to.Addr(), Dst: from,
			Proto: unix.IPPROTO_TCP, SPort: int(to.Port()), Flags: "synack", State: "established"}, h.addrs)
		fate.Drops, fate.Doubts = append(fate.Drops, reply.Drops...), append(fate.Doubts, reply.Doubts...)
	}
	for _, d := range fate.Doubts {
		if d.AllowList {
			fate.Drops = append(fate.Drops, d.Drop)
		}
	}
	for _, d := range fate.Drops {
		if !strings.HasPrefix(d.Table, "quorate") && d.Table != h.ownTable { // those drop only while it is a backup
			return fmt.Sprintf("chain %q of %s table %q", d.Chain, d.Program, d.Table) // the rule may have the address
		}
	}
	return ""
}
