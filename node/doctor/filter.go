package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"quorate/config"
	"quorate/node/doctor/firewall"
)

// follow takes a packet through the firewall, except for clusterd's own tables.
func (p *patient) follow(k firewall.Packet) firewall.Fate {
	k.State = cmp.Or(k.State, "new")
	fate := p.rules.Follow(k, p.ownAddresses())
	fate.Drops = slices.DeleteFunc(fate.Drops, func(d firewall.Drop) bool { return p.isOurs(d.Table) })
	fate.Doubts = slices.DeleteFunc(fate.Doubts, func(d firewall.Doubt) bool { return p.isOurs(d.Drop.Table) })
	return fate
}

// ownAddresses returns the addresses of each interface while this director owns all VIPs.
func (p *patient) ownAddresses() map[string][]netip.Prefix {
	if p.addresses != nil {
		return p.addresses
	}
	p.addresses = map[string][]netip.Prefix{}
	for name, i := range p.Interfaces {
		p.addresses[name] = slices.Clone(i.Addrs)
	}
	p.vips(func(a netip.Addr, dev string, _ *config.Instance) {
		p.addresses[dev] = append(p.addresses[dev], netip.PrefixFrom(a, a.BitLen()))
	})
	return p.addresses
}

// isOurs says whether a table is clusterd's own: it refuses what no owner here answers for.
func (p *patient) isOurs(table string) bool {
	return strings.HasPrefix(table, "quorate") || p.Config != nil && table == p.Config.Global.Nftables.V
}

// passes reports every chain that drops a packet, and every rule that leaves this in doubt.
func (p *patient) passes(h Harm, k firewall.Packet, what string) {
	p.reportFate(h, k, p.follow(k), what, "")
}

// reportFate is passes for a packet that has been followed. why replaces that of the check, unless it is "".
func (p *patient) reportFate(h Harm, k firewall.Packet, fate firewall.Fate, what, why string) {
	for _, d := range fate.Drops {
		fix, last := d.Allow(k)
		f := p.add(h, fix, "the firewall drops %s: %s", what, place(d))
		f.Why, f.Note = cmp.Or(why, f.Why), last
	}
	for _, d := range fate.Doubts {
		rule := place(d.Rule)
		if !slices.ContainsFunc(p.unjudged, func(line string) bool { return strings.HasSuffix(line, rule) }) {
			p.unjudged = append(p.unjudged,
				fmt.Sprintf("whether the firewall passes %s: that depends on a rule in %s", what, rule))
		}
	}
}

// admitsClients is passes for the first packet of any client. A port that is open only to some sources
// gets at most a warning, because the allow-list may be intended.
func (p *patient) admitsClients(h Harm, k firewall.Packet, what, why string) firewall.Fate {
	fate := p.follow(k)
	lists, rest := splitAllowLists(fate)
	p.reportFate(h, k, rest, what, why)
	if h == Critical {
		h = Warning
	}
	for _, d := range lists {
		fix, last := d.Drop.Allow(k)
		f := p.add(h, fix, "the firewall drops %s, except from some sources: %s", what, place(d.Drop))
		f.Why = "other clients cannot connect, even if the directors' probes succeed"
		f.Note = strings.TrimSuffix("do nothing if the allow-list has all clients; "+last, "; ")
	}
	return fate
}

// splitAllowLists takes the doubts that depend only on the remote address out of a fate.
func splitAllowLists(fate firewall.Fate) (lists []firewall.Doubt, rest firewall.Fate) {
	rest = fate
	rest.Doubts = nil
	for _, d := range fate.Doubts {
		if d.AllowList {
			lists = append(lists, d)
		} else {
			rest.Doubts = append(rest.Doubts, d)
		}
	}
	return lists, rest
}

// place names a chain and its rule.
func place(d firewall.Drop) string {
	if d.Program == "nft" {
		return fmt.Sprintf("chain %q of nftables table %q (%s)", d.Chain, d.Family+" "+d.Table, d.Rule)
	}
	return fmt.Sprintf("chain %q of %s table %q (%s)", d.Chain, d.Program, d.Table, d.Rule)
}

// clientSYN is the first packet of a TCP client.
func clientSYN(dev string, to netip.AddrPort) firewall.Packet {
	return firewall.Packet{Hook: firewall.Input, In: dev, Dst: to.Addr(), Proto: tcp, DPort: int(to.Port()),
		Flags: "syn"}
}
