package doctor

import (
	"fmt"
	"net/netip"

	"quorate/config"
	"quorate/node"
	"quorate/node/doctor/firewall"
)

// ConntrackSysctl makes IPVS connections subject to the NAT rules of the firewall when it is 1.
const ConntrackSysctl = "net/ipv4/vs/conntrack"

// SourceNAT is a virtual server whose connections the firewall rewrites with SNAT or masquerading.
// The mapping exists only in one director's connection tracking table, which is not shared, so these
// connections break when the VIP moves.
type SourceNAT struct {
	Service string     `json:"service"`      // see config.VirtualServer.Short
	VIP     netip.Addr `json:"vip,omitzero"` // not set for a firewall mark or a group
	Rule    string     `json:"rule"`
	// Certain is false if the rule also tests something unknown, such as a packet mark.
	Certain bool `json:"certain"`
}

// String describes the consequence and its cause.
func (n SourceNAT) String() string {
	verb := "may break"
	if n.Certain {
		verb = "break"
	}
	return fmt.Sprintf("connections to %s %s when the VIP moves, because of source NAT (%s)", n.Service, verb, n.Rule)
}

func sourceNATCheck() Check {
	return Check{"source-nat",
		"Whether an SNAT or masquerade rule applies to IPVS connections (only if net.ipv4.vs.conntrack=1)",
		"connection sync does not carry NAT mappings, so clients must reconnect after every failover or drain",
		(*patient).checkSourceNAT}
}

// checkSourceNAT warns only where connections are expected to survive a move.
func (p *patient) checkSourceNAT() {
	for _, n := range p.sourceNAT() {
		harm := Remark
		unshared, _ := node.NoFlows(p.Config, len(p.Peers)+1)
		if n.Certain && (unshared == "" || p.Config.SyncDaemon() != nil) {
			harm = Warning
		}
		p.add(harm, "", "%v", n).Note = "remove the source NAT rule. Then route the real servers' replies " +
			"through the directors, or use lvs_method DR. If broken connections are acceptable, set " +
			"cluster { flows off } instead"
	}
}

// FindSourceNAT lists the virtual servers that are subject to source NAT. Of the facts it needs
// ConntrackSysctl, the interfaces, the default routes and the firewall.
func FindSourceNAT(c *config.Config, f Facts) ([]SourceNAT, error) {
	rules, err := firewall.Parse(f.Firewall)
	if err != nil {
		return nil, err
	}
	p := patient{Case: Case{Config: c}, Facts: f, rules: rules}
	return p.sourceNAT(), nil
}

func (p *patient) sourceNAT() (list []SourceNAT) {
	if p.Config == nil || p.sysctl(ConntrackSysctl) != 1 {
		return nil
	}
	for _, v := range p.Config.VirtualServers {
		if rule, ok := p.sourceNATRule(v); ok {
			where := rule.Rule
			if rule.Program == "nft" {
				where = fmt.Sprintf("%s in chain %q of nftables table %q", rule.Rule, rule.Chain,
					rule.Family+" "+rule.Table)
			}
			list = append(list, SourceNAT{Service: v.Short(), VIP: v.Addr.V, Rule: where, Certain: rule.Certain})
		}
	}
	return list
}

// sourceNATRule tests the packets that IPVS sends to the real servers for a client on another
// network. Rules for local networks, such as those of containers, therefore do not match.
func (p *patient) sourceNATRule(v *config.VirtualServer) (found firewall.SourceNAT, ok bool) {
	for _, r := range v.RealServers {
		if r.LBKind.V == "TUN" || p.devOf(r.Addr.V) == "lo" { // the client's packet is not forwarded as it is
			continue
		}
		k := firewall.Packet{Out: p.towards(r.Addr.V), Src: remoteClient(r.Addr.V), Dst: v.Addr.V,
			Proto: protocols[v.Protocol.V], DPort: v.Port.V, Flags: "syn", State: "new",
			IPVS: &firewall.IPVS{Addr: v.Addr.V, Port: v.Port.V, Method: "GATE"}}
		if r.LBKind.V == "NAT" {
			k.Dst, k.DPort, k.IPVS.Method = r.Addr.V, r.Port.V, "MASQ"
		}
		if rule, matches := p.rules.SourceNAT(k); rule.Certain {
			return rule, true
		} else if matches {
			found, ok = rule, true
		}
	}
	return found, ok
}

// remoteClient is a documentation address in the address family of a.
func remoteClient(a netip.Addr) netip.Addr {
	if a.Is6() {
		return netip.MustParseAddr("2001:db8::1")
	}
	return netip.MustParseAddr("198.51.100.1")
}
