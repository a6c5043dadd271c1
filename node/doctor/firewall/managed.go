package firewall

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
)

// manager names the program that writes a chain and would overwrite a direct change, or returns "".
func (s *Ruleset) manager(c *chain) string {
	if c.table == "firewalld" {
		return c.table
	}
	// ufw writes only iptables' built-in chains, and its rules may not get past a native one.
	if c.hasNativeRule() || c.name != strings.ToUpper(c.hook) {
		return ""
	}
	if slices.ContainsFunc(s.chains, func(o *chain) bool {
		ofUFW := strings.HasPrefix(o.name, "ufw-") || strings.HasPrefix(o.name, "ufw6-")
		return ofUFW && o.backend == c.backend && o.family == c.family && o.table == c.table
	}) {
		return "ufw"
	}
	return ""
}

// allowInvalid makes connection tracking accept a packet. firewalld and ufw drop invalid packets before
// they look at any rule of the user.
func allowInvalid(p Packet) (command, last string) {
	setting := "net.netfilter.nf_conntrack_tcp_loose=1"
	if p.Hook == Forward {
		setting = "net.ipv4.vs.conntrack=1"
	}
	return "sysctl -w " + shellescape.Quote(setting), "to make the setting permanent, add it to a file in /etc/sysctl.d"
}

func (d Drop) allowInFirewalld(p Packet) (command, last string) {
	if p.Hook != Input {
		return "", "allow these packets in a firewalld policy; firewall-cmd --list-all-policies shows them"
	}
	scope, explicit := d.firewalldScope(p)
	if explicit { // such rules come before the open ports
		return "", "remove the rich rule or ICMP block; firewall-cmd " + scope + "--list-all shows it"
	}
	what := "--add-protocol=" + nameOf(p.Proto)
	if p.DPort > 0 {
		what = fmt.Sprintf("--add-port=%d/%s", p.DPort, nameOf(p.Proto))
	}
	// --reload would discard other programs' runtime rules, and --runtime-to-permanent would save them.
	return "firewall-cmd " + scope + what + " && firewall-cmd --permanent " + scope + what, ""
}

// firewalldScope returns the option of firewall-cmd that selects the zone or policy of a drop. explicit
// is set if a rule of the user drops the packet before the open ports are considered.
func (d Drop) firewalldScope(p Packet) (option string, explicit bool) {
	name, named := strings.CutPrefix(d.firewalldChain(), zoneChainPrefix)
	if !named && p.In == "" {
		return "", false
	}
	if !named { // an empty zone is the default one
		return fmt.Sprintf(`--zone="$(firewall-cmd --get-zone-of-interface=%s 2>/dev/null)" `,
			shellescape.Quote(p.In)), false
	}
	for _, stage := range []string{"_pre", "_deny", "_post"} {
		if short, found := strings.CutSuffix(name, stage); found {
			name, explicit = short, stage != "_post"
			break
		}
	}
	if policy, found := strings.CutPrefix(name, policyPrefix); found {
		return "--policy=" + shellescape.Quote(policy) + " ", explicit
	}
	return "--zone=" + shellescape.Quote(name) + " ", explicit
}

// firewalld names the input chain of a zone filter_IN_ZONE, and that of a policy filter_IN_policy_NAME.
const (
	zoneChainPrefix = "filter_IN_"
	policyPrefix    = "policy_"
)

// firewalldChain returns the chain whose name tells the zone or policy of a drop. Since firewalld 2.0, a
// dispatch chain calls a zone and then rejects the packets that the zone has not accepted. That chain is
// filter_INPUT_POLICIES, or filter_IN_ZONE_to_HOST since 2.5.
func (d Drop) firewalldChain() string {
	dispatches := d.at == "filter_INPUT_POLICIES" || strings.HasSuffix(d.at, "_to_HOST")
	if !dispatches || d.by == nil {
		return d.at
	}
	last := d.at
	for i := range d.by.chain.rules {
		r := &d.by.chain.rules[i]
		if r == d.by {
			break
		}
		name, named := strings.CutPrefix(r.target, zoneChainPrefix)
		if named && !strings.HasPrefix(name, policyPrefix) {
			last = r.target
		}
	}
	return last
}

func (d Drop) allowInUFW(p Packet) (command, last string) {
	const byFile = " in /etc/ufw/before.rules or before6.rules, then run ufw reload"
	proto := nameOf(p.Proto)
	direction := map[Hook]string{Input: "in", Output: "out"}[p.Hook]
	switch {
	case p.ICMP != "": // its command line has neither ICMP nor SCTP
		return "", "accept ICMP " + p.ICMP + byFile
	case proto == "sctp", p.Hook == Forward && !p.translated:
		return "", "accept these packets" + byFile
	case strings.Contains(d.at, "-user-"): // a new rule would come after it
		return "", "find the rule with ufw status numbered, and remove it with ufw delete NUMBER"
	case p.Hook == Forward:
		return fmt.Sprintf("ufw route allow proto %s to %s port %d", proto, p.Dst, p.DPort), ""
	case p.DPort > 0:
		return fmt.Sprintf("ufw allow %s %d/%s", direction, p.DPort, proto), ""
	}
	if proto == "vrrp" {
		last = "if ufw is older than 0.36.2, accept protocol 112" + byFile
	}
	return fmt.Sprintf("ufw allow %s proto %s to any", direction, proto), last
}
